//! The promises of the system: one function per property, over the events that an observer sees.

mod history;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use stormglass_base::probe::{self, ensure};

use crate::message::{Call, Request};

pub use history::{Budget, Checkable, Verdict, checkable, linearizable};

/// The observer of this system. An operation in its history is a call, whatever number of copies was sent.
pub type Probe = stormglass_base::probe::Probe<Ghost>;

/// A safety property of this system.
pub type Property = stormglass_base::probe::Property<Ghost>;

/// An end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// The end that opened the connection.
    Client,
    /// The end that accepted it.
    Server,
}

impl Side {
    /// Returns the other end.
    pub fn other(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }
}

/// One observed event. `side` is the end at which it happened.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields of all variants are explained above or by their names")]
pub enum Observation {
    /// A server started, without any connection.
    Started,
    /// The server opened a connection for a `Connect`.
    Accepted { connection: u64, request: u64 },
    /// The server forgot a connection.
    Ended { connection: u64 },
    /// A program wrote a message.
    Written { connection: u64, side: Side, message: Bytes },
    /// A message was sent, for the first time or again.
    Sent { connection: u64, side: Side, number: u64, window: u64 },
    /// A message arrived and was kept for the reader, now or before.
    Kept { connection: u64, side: Side, number: u64 },
    /// An acknowledgement arrived at the end that sent the message.
    Acknowledged { connection: u64, side: Side, number: u64 },
    /// A program read a message.
    Read { connection: u64, side: Side, message: Bytes },
    /// A program closed the connection without an error.
    Closed { connection: u64, side: Side },
    /// The server executed a call that changes a counter.
    Executed { client: u64, number: u64 },
    /// A client received the reply to its call.
    Answered(Call),
}

/// Everything observed so far, indexed for the properties.
#[derive(Debug, Default)]
pub struct Ghost {
    /// The open connection of each request.
    open: BTreeMap<u64, u64>,
    ends: BTreeMap<(u64, Side), End>,
    executed: BTreeSet<(u64, u64)>,
    counts: Counts,
}

/// One end of a connection.
#[derive(Debug, Default)]
struct End {
    written: Vec<Bytes>,
    /// The number of messages that were read here.
    read: usize,
    /// The numbers of the messages that were kept here.
    kept: BTreeSet<u64>,
    /// The numbers of the messages from here that were acknowledged.
    acknowledged: BTreeSet<u64>,
    /// All messages up to this number were acknowledged.
    acknowledged_to: u64,
}

/// How often some events have occurred.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// Messages that were kept for a reader, each counted once.
    pub kept: u64,
    /// Messages that arrived again.
    pub copies: u64,
    /// Calls that were executed again.
    pub executed_again: u64,
}

/// All safety properties that are checked during a run.
pub const ALL: [(&str, Property); 5] = [
    ("T1 read_as_written", read_as_written),
    ("T2 within_window", within_window),
    ("T3 one_connection", one_connection),
    ("T4 closed_after_delivery", closed_after_delivery),
    ("T5 acknowledged_is_kept", acknowledged_is_kept),
];

/// T1: each end reads the messages that the other one has written, in their order.
pub fn read_as_written(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { connection, side, message } = seen else { return Ok(()) };
    let index = past.end(*connection, *side).map_or(0, |end| end.read);
    let written = past.end(*connection, side.other()).and_then(|end| end.written.get(index));
    ensure(written == Some(message), || {
        let number = index + 1;
        format!(
            "message {number} of {connection:x} was written as {written:?}, and read as {message:?} by the {side:?}"
        )
    })
}

/// T2: the number of a message is less than the window beyond the oldest one that was not acknowledged.
pub fn within_window(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Sent { connection, side, number, window } = seen else { return Ok(()) };
    let to = past.end(*connection, *side).map_or(0, |end| end.acknowledged_to);
    ensure(*number <= to + window, || {
        format!(
            "the {side:?} sent message {number} with a window of {window}, when {} was not acknowledged",
            to + 1
        )
    })
}

/// T3: the copies of a `Connect` open no second connection.
pub fn one_connection(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Accepted { connection, request } = seen else { return Ok(()) };
    ensure(!past.open.contains_key(request), || {
        format!("request {request:x} opened {connection:x} while {:x} was still open", past.open[request])
    })
}

/// T4: when a connection is closed without an error, the other end has all messages.
pub fn closed_after_delivery(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Closed { connection, side } = seen else { return Ok(()) };
    let written = past.end(*connection, *side).map_or(0, |end| end.written.len());
    let kept = past.end(*connection, side.other()).map_or(0, |end| end.kept.len());
    ensure(written == kept, || format!("the {side:?} wrote {written} messages, but {kept} arrived"))
}

/// T5: an acknowledged message is kept for the reader.
pub fn acknowledged_is_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Acknowledged { connection, side, number } = seen else { return Ok(()) };
    let is_kept = past.end(*connection, side.other()).is_some_and(|end| end.kept.contains(number));
    ensure(is_kept, || format!("message {number} of the {side:?} was acknowledged, but not stored"))
}

impl Ghost {
    /// Returns how often some events have occurred.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn end(&self, connection: u64, side: Side) -> Option<&End> {
        self.ends.get(&(connection, side))
    }

    fn end_mut(&mut self, connection: u64, side: Side) -> &mut End {
        self.ends.entry((connection, side)).or_default()
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Call;
    type Outcome = i64;

    const PROPERTIES: &'static [(&'static str, Property)] = &ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started => self.open.clear(),
            Observation::Accepted { connection, request } => drop(self.open.insert(request, connection)),
            Observation::Ended { connection } => self.open.retain(|_, open| *open != connection),
            Observation::Written { connection, side, message } => {
                self.end_mut(connection, side).written.push(message);
            }
            Observation::Kept { connection, side, number } => {
                let is_copy = !self.end_mut(connection, side).kept.insert(number);
                self.counts.copies += u64::from(is_copy);
                self.counts.kept += u64::from(!is_copy);
            }
            Observation::Acknowledged { connection, side, number } => {
                let end = self.end_mut(connection, side);
                end.acknowledged.insert(number);
                while end.acknowledged.remove(&(end.acknowledged_to + 1)) {
                    end.acknowledged_to += 1;
                }
            }
            Observation::Read { connection, side, .. } => self.end_mut(connection, side).read += 1,
            Observation::Executed { client, number } => {
                self.counts.executed_again += u64::from(!self.executed.insert((client, number)));
            }
            Observation::Sent { .. } | Observation::Closed { .. } | Observation::Answered(_) => {}
        }
    }

    fn returned(call: &Call, _: &i64) -> Observation {
        Observation::Answered(call.clone())
    }

    fn describe(call: &Call, total: Option<&i64>) -> String {
        history::describe(call, total)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::bugs::Bug;

    const CLIENT: Side = Side::Client;
    const SERVER: Side = Side::Server;

    /// Returns the property that the last observation violates.
    fn violated(seen: impl IntoIterator<Item = Observation>) -> Option<&'static str> {
        let probe = Probe::new(|| Duration::ZERO);
        for seen in seen {
            assert_eq!(probe.violation(), None, "violated too early");
            probe.observe(|| seen);
        }
        probe.violation().map(|(_, violation)| violation.clause)
    }

    fn written(message: &'static str) -> Observation {
        Observation::Written { connection: 1, side: CLIENT, message: message.into() }
    }

    fn read(message: &'static str) -> Observation {
        Observation::Read { connection: 1, side: SERVER, message: message.into() }
    }

    fn kept(number: u64) -> Observation {
        Observation::Kept { connection: 1, side: SERVER, number }
    }

    fn acknowledged(number: u64) -> Observation {
        Observation::Acknowledged { connection: 1, side: CLIENT, number }
    }

    fn sent(number: u64) -> Observation {
        Observation::Sent { connection: 1, side: CLIENT, number, window: 2 }
    }

    #[test]
    fn read_as_written() {
        assert_eq!(violated([written("a"), written("b"), read("a"), read("b")]), None);
        let clause = Some("T1 read_as_written");
        assert_eq!(violated([written("a"), written("b"), read("b")]), clause);
        assert_eq!(violated([written("a"), read("a"), read("a")]), clause);
    }

    #[test]
    fn within_window() {
        assert_eq!(violated([sent(2), kept(1), acknowledged(1), sent(3)]), None);
        assert_eq!(violated([kept(2), acknowledged(2), sent(3)]), Some("T2 within_window"));
    }

    #[test]
    fn one_connection() {
        let accepted = |connection| Observation::Accepted { connection, request: 7 };
        for end in [Observation::Ended { connection: 1 }, Observation::Started] {
            assert_eq!(violated([accepted(1), end, accepted(2)]), None);
        }
        assert_eq!(violated([accepted(1), accepted(2)]), Some("T3 one_connection"));
    }

    #[test]
    fn closed_after_delivery() {
        let closed = || Observation::Closed { connection: 1, side: CLIENT };
        assert_eq!(violated([written("a"), kept(1), closed()]), None);
        assert_eq!(violated([written("a"), closed()]), Some("T4 closed_after_delivery"));
    }

    #[test]
    fn acknowledged_is_kept() {
        assert_eq!(violated([kept(1), acknowledged(1)]), None);
        assert_eq!(violated([kept(1), acknowledged(2)]), Some("T5 acknowledged_is_kept"));
    }

    #[test]
    fn every_bug_is_found_by_its_name() {
        for &bug in Bug::ALL {
            let is_property = |clause: &str| ALL.iter().any(|(name, _)| *name == clause);
            assert!(!bug.clause().starts_with('T') || is_property(bug.clause()), "{bug}");
            assert_eq!(bug.name().parse(), Ok(bug));
        }
    }
}
