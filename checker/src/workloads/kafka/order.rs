//! The order in which each client sends and polls the messages of a key.

use super::Log;
use super::steps::{Action, Step, requested_offset};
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

pub(super) fn check<'a>(run: &mut Run<'_>, steps: &'a [Step<'a>], logs: &BTreeMap<&Element, Log<'_>>) {
    let mut clients: BTreeMap<u64, Client<'_>> = BTreeMap::new();
    for Step { entry, action } in steps {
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
            Action::Poll { key, records } => {
                run.key = Some(key.clone());
                if let Some(last) = polled.get_mut(key).filter(|_| records.is_empty()) {
                    last.is_idle = true;
                }
                for next in records.iter().filter_map(|record| record.offset).map(at) {
                    match polled.insert(key, next) {
                        Some(last) => next_poll(run, &logs[key], last, next),
                        None => first_poll(run, &logs[key], next),
                    }
                }
            }
        }
    }
    run.key = None;
}

/// Checks that a poll begins at the offset that it has asked for. What a final one lacks counts as lost instead.
fn first_poll(run: &mut Run<'_>, log: &Log<'_>, Position { entry, offset, .. }: Position<'_>) {
    let Some(from) = requested_offset(entry).filter(|from| *from < offset && !entry.is_final) else { return };
    if let Some((skipped, _)) = log.offsets.range(from..offset).next() {
        run.found(Kind::PollSkip, format!("[{from} {offset}]"), |run| {
            let name = run.name(entry);
            Case::new(
                &[entry],
                format!("{name} from {from} begins at {offset}, and so skipped the message at {skipped}"),
            )
        });
    }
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
