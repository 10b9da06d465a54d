//! The order in which each client sends and polls the messages of a key.

use super::Log;
use super::actions::{Action, ClientAction};
use crate::workloads::kind::Kind;
use crate::workloads::operation::Element;
use crate::workloads::run::{Case, Entry, Run};
use std::collections::BTreeMap;

/// Where a client last was in a log.
#[derive(Clone, Copy)]
struct Position<'a> {
    entry: Entry<'a>,
    offset: i64,
    /// Whether a poll has since returned an empty list for the key. Jepsen then forgets the position.
    is_idle: bool,
}

#[derive(Default)]
struct Client<'a> {
    sent: BTreeMap<&'a Element, Position<'a>>,
    polled: BTreeMap<&'a Element, Position<'a>>,
}

pub(super) fn check<'a>(
    run: &mut Run<'_>,
    actions: &'a [ClientAction<'a>],
    logs: &BTreeMap<&Element, Log<'_>>,
) {
    let mut clients: BTreeMap<u64, Client<'_>> = BTreeMap::new();
    for (index, ClientAction { entry, action }) in actions.iter().enumerate() {
        let Client { sent, polled } = clients.entry(entry.client).or_default();
        let at = |offset| Position { entry: *entry, offset, is_idle: false };
        match action {
            Action::Assign { keys } => {
                sent.retain(|key, _| keys.contains(*key));
                polled.retain(|key, _| keys.contains(*key));
            }
            Action::Send { key, record } if !entry.has_failed() => {
                // Only a poll shows the offset of a send whose outcome is unknown.
                let shown = || logs[key].messages[&record.message].offsets.keys().next_back().copied();
                let Some(next) = record.offset.or_else(shown).map(at) else { continue };
                run.key = Some(key.clone());
                let last = if entry.is_ok() { sent.insert(key, next) } else { sent.get(key).copied() };
                if let Some(last) = last.filter(|last| last.offset >= next.offset) {
                    moved(run, Kind::NonmonotonicSend, last, next, "");
                }
            }
            Action::Send { .. } => {}
            Action::Poll { key, from, records } => {
                run.key = Some(key.clone());
                // A poll that names its offset does not depend on the earlier ones.
                if from.is_some() {
                    polled.remove(key);
                }
                if let Some(last) = polled.get_mut(key).filter(|_| records.is_empty()) {
                    last.is_idle = true;
                }
                for next in records.iter().filter_map(|record| record.offset).map(at) {
                    if let Some(last) = polled.insert(key, next) {
                        next_poll(run, &logs[key], last, next);
                    } else if let Some(from) = *from {
                        let is_polled_later =
                            |offset| has_polled(&actions[index..], entry.client, key, offset);
                        first_message(run, &logs[key], from, next, &is_polled_later);
                    }
                }
            }
        }
    }
    run.key = None;
}

fn has_polled(actions: &[ClientAction<'_>], client: u64, log: &Element, offset: i64) -> bool {
    actions.iter().filter(|it| it.entry.client == client).any(|it| match &it.action {
        Action::Poll { key, records, .. } => key == log && records.iter().any(|it| it.offset == Some(offset)),
        _ => false,
    })
}

/// Checks that a poll begins with the first message at or after the offset `from`.
fn first_message(
    run: &mut Run<'_>,
    log: &Log<'_>,
    from: i64,
    first: Position<'_>,
    is_polled_later: &dyn Fn(i64) -> bool,
) {
    let Position { entry, offset, .. } = first;
    let (kind, effect) = if offset < from {
        (Kind::NonmonotonicPoll, "repeated a message".to_owned())
    } else {
        let Some((&skipped, messages)) = log.offsets.range(from..offset).next() else { return };
        let stays_missing = entry.is_final && from == 0 && !is_polled_later(skipped);
        // The comparison of all final polls with the acknowledged sends tells a loss from a lagging replica.
        if stays_missing && messages.keys().flat_map(|it| &log.messages[it].sends).any(|send| send.is_ok()) {
            return;
        }
        (if stays_missing { Kind::Lost } else { Kind::PollSkip }, format!("skipped the message at {skipped}"))
    };
    run.found(kind, format!("[{from} {offset}]"), |run| {
        Case::new(&[entry], format!("{} from {from} begins at {offset}, and so {effect}", run.name(entry)))
    });
}

/// Checks that `next` is the message after `last`.
fn next_poll(run: &mut Run<'_>, log: &Log<'_>, last: Position<'_>, next: Position<'_>) {
    let or_idle = |kind| if last.is_idle { Kind::JumpAfterEmptyPoll } else { kind };
    if next.offset <= last.offset {
        moved(run, or_idle(Kind::NonmonotonicPoll), last, next, "");
    } else if let Some((skipped, _)) = log.offsets.range(last.offset + 1..next.offset).next() {
        moved(
            run,
            or_idle(Kind::PollSkip),
            last,
            next,
            &format!(", and so skipped the message at {skipped}"),
        );
    }
}

fn moved(run: &mut Run<'_>, kind: Kind, last: Position<'_>, next: Position<'_>, so: &str) {
    run.found(kind, format!("[{} {}]", last.offset, next.offset), |run| {
        let earlier = match last.entry.index == next.entry.index {
            true => String::new(),
            false => format!(" of {}", run.name(last.entry)),
        };
        let sentence =
            format!("{} has offset {} after {}{earlier}{so}", run.name(next.entry), next.offset, last.offset);
        Case::new(&[last.entry, next.entry], sentence)
    });
}
