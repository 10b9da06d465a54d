//! `kafka`, as Maelstrom runs it: logs by key, in which a send gives a message an offset, and a poll returns the
//! next messages of the assigned keys. Offsets may have gaps.
//!
//! ```text
//! [[:send "k" 7]]  ends as  [[:send "k" [3 7]]]             message 7 has offset 3
//! [[:poll]]        ends as  [[:poll {"k" [[3 7] [5 8]]}]]
//! ```
//!
//! A poll may say where it starts: `[[:poll "k" 3]]` reads the log `k` from offset 3.
//! An operation may have several sends or polls.
//!
//! This file compares all clients' views of a log; `order` follows each client.

mod actions;
mod order;

use super::kind::Kind;
use super::operation::Element;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use actions::{Action, ClientAction, Record};
use std::collections::BTreeMap;

/// All that is known of one key.
#[derive(Default)]
struct Log<'a> {
    /// The messages at each offset, with the first operation that showed them there.
    offsets: BTreeMap<i64, BTreeMap<&'a Element, Entry<'a>>>,
    messages: BTreeMap<&'a Element, Message<'a>>,
}

#[derive(Default)]
struct Message<'a> {
    sends: Vec<Entry<'a>>,
    /// The poll that returned it first.
    poll: Option<Entry<'a>>,
    /// Its offsets, with the first operation that showed each.
    offsets: BTreeMap<i64, Entry<'a>>,
}

impl<'a> Log<'a> {
    fn insert(&mut self, entry: Entry<'a>, record: &'a Record) -> &mut Message<'a> {
        let message = self.messages.entry(&record.message).or_default();
        if let Some(offset) = record.offset {
            self.offsets.entry(offset).or_default().entry(&record.message).or_insert(entry);
            message.offsets.entry(offset).or_insert(entry);
        }
        message
    }
}

pub(super) fn check(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let actions = actions::of(entries)?;
    let mut logs: BTreeMap<&Element, Log<'_>> = BTreeMap::new();
    for ClientAction { entry, action } in &actions {
        match action {
            Action::Send { key, record } => {
                run.count("acknowledged", usize::from(entry.is_ok()));
                logs.entry(key).or_default().insert(*entry, record).sends.push(*entry);
            }
            Action::Poll { key, records, .. } => {
                run.count("polled", records.len());
                for record in records {
                    let message = logs.entry(key).or_default().insert(*entry, record);
                    if message.poll.is_none_or(|poll| entry.end() < poll.end()) {
                        message.poll = Some(*entry);
                    }
                }
            }
            Action::Assign { .. } => {}
        }
    }
    if logs.values().all(|log| log.offsets.is_empty()) {
        run.undecided("no message was acknowledged or polled");
    }
    for (key, log) in &logs {
        run.key = Some((*key).clone());
        inconsistent_offsets(run, log);
        let polled = log
            .messages
            .values()
            .filter_map(|message| Some((*message.offsets.keys().next()?, message.poll?)));
        let farthest = polled.max_by_key(|(offset, _)| *offset);
        for (value, message) in &log.messages {
            duplicated(run, value, message);
            match message.poll {
                Some(poll) => polled_message(run, value, message, poll),
                None => missing(run, value, message, farthest),
            }
        }
    }
    order::check(run, &actions, &logs);
    Ok(())
}

fn inconsistent_offsets(run: &mut Run<'_>, log: &Log<'_>) {
    for (offset, messages) in &log.offsets {
        let mut messages = messages.iter();
        let (Some((one, &first)), Some((other, &second))) = (messages.next(), messages.next()) else {
            continue;
        };
        run.found(Kind::InconsistentOffsets, offset.to_string(), |run| {
            let sentence = format!(
                "offset {offset} has {one} for {}, and {other} for {}",
                run.name(first),
                run.name(second)
            );
            Case::new(&[first, second], sentence)
        });
    }
}

fn duplicated(run: &mut Run<'_>, value: &Element, message: &Message<'_>) {
    let sent = message.sends.iter().filter(|send| !send.has_failed()).count();
    let mut offsets = message.offsets.iter();
    let (Some((one, &first)), Some((other, &second))) = (offsets.next(), offsets.nth(sent.max(1) - 1)) else {
        return;
    };
    run.found(Kind::Duplicated, value.text(), |run| {
        let sentence = format!(
            "message {value} has offset {one} for {}, and {other} for {}",
            run.name(first),
            run.name(second)
        );
        Case::new(&[first, second], sentence)
    });
}

/// Checks that a send explains a message that was polled.
fn polled_message(run: &mut Run<'_>, value: &Element, message: &Message<'_>, poll: Entry<'_>) {
    let mut earlier = message.sends.iter().copied().filter(|send| send.call <= poll.end());
    match earlier.clone().next() {
        None => run.found(Kind::Unexpected, value.text(), |run| {
            Case::new(&[poll], format!("{} returned {value}, which no client had sent", run.name(poll)))
        }),
        Some(send) if earlier.all(|send| send.has_failed()) => {
            run.found(Kind::AbortedRead, value.text(), |run| {
                Case::new(
                    &[send, poll],
                    format!("{} returned {value}, although {} failed", run.name(poll), run.name(send)),
                )
            })
        }
        Some(_) => {}
    }
}

/// Records a message that no poll returned, if it was acknowledged. `farthest` is the greatest offset that was
/// polled.
fn missing(run: &mut Run<'_>, value: &Element, message: &Message<'_>, farthest: Option<(i64, Entry<'_>)>) {
    let Some((offset, &send)) = message.offsets.last_key_value() else { return };
    let acknowledged = |run: &Run<'_>| {
        format!("{} put message {value} at offset {offset}, and no poll returned it", run.name(send))
    };
    match farthest.filter(|(farthest, _)| farthest >= offset) {
        Some((farthest, poll)) => run.found(Kind::Lost, value.text(), |run| {
            Case::new(
                &[send, poll],
                format!("{}, although {} reached offset {farthest}", acknowledged(run), run.name(poll)),
            )
        }),
        None => run.found(Kind::Unseen, value.text(), |run| {
            Case::new(&[send], format!("{} or a later one", acknowledged(run)))
        }),
    }
}
