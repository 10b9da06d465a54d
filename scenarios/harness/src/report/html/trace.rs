//! Parses a trace into events, keeping only the fields that an HTML report needs.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rustc_hash::FxHashMap;
use serde::Deserialize;

use crate::faults::log::TracedFault;
use crate::story::context::evidence::for_reports::{ANSWERED_BY, FAILING_STACK};
use crate::support::LogLine;

/// A kind of event: the values of `event`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum EventKind {
    Spawn,
    /// One poll of a task.
    Run,
    Exit,
    Timer,
    Send,
    Deliver,
    Drop,
    /// A change in the life of a node, such as a start, a pause or a crash.
    Node,
    Clock,
    Link,
    Disk,
    /// The call or the end of an operation.
    Client,
    Property,
    Finding,
    /// The checker's evidence for a violated history.
    Order,
    State,
    /// A state named `progress`, which changes too often for reports. Only `--logs` shows it.
    Progress,
    /// The state [`FAILING_STACK`], which holds the stack of a failing thread.
    Stack,
    /// The state [`ANSWERED_BY`], in which a client notes the server that answered it.
    Answerer,
    Log,
    /// A printed line that holds an assertion as JSON. Only `--logs` shows it.
    SdkMessage,
    Syscall,
    Note,
    Error,
    /// What a task of a stalled run waits for.
    Wait,
    /// A preemption, or the place at which a thread continues.
    Thread,
    /// A result of the search for a value in messages and files.
    Found,
    /// The record of an injected fault.
    Fault,
    #[serde(other)]
    Other,
}

impl EventKind {
    /// Tells apart the states and log lines that reports treat specially.
    fn refined(self, line: &str) -> Self {
        let detail = || serde_json::from_str::<EventDetail<'_>>(line).unwrap_or_default();
        match self {
            Self::State => match &*detail().name {
                "progress" => Self::Progress,
                FAILING_STACK => Self::Stack,
                ANSWERED_BY => Self::Answerer,
                _ => self,
            },
            Self::Log if LogLine::is_sdk_message(detail().message.as_bytes()) => Self::SdkMessage,
            _ => self,
        }
    }
}

/// The fields that are parsed for every line. `cause` and `sent` are ids of earlier events, or 0.
#[derive(Deserialize)]
struct EventHeader<'a> {
    #[serde(default)]
    id: u64,
    at: u64,
    #[serde(borrow)]
    node: Cow<'a, str>,
    event: EventKind,
    #[serde(default)]
    cause: u64,
    #[serde(default)]
    sent: u64,
    #[serde(default)]
    task: u64,
}

#[derive(Deserialize)]
struct FaultLine {
    fault: TracedFault,
}

/// The fields that only some events have.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct EventDetail<'a> {
    #[serde(borrow)]
    pub(super) to: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) from: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) kind: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) payload: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) text: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) reply: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) why: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) what: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) message: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) name: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) value: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) op: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) path: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) error: Cow<'a, str>,
    #[serde(borrow)]
    pub(super) level: Cow<'a, str>,
    /// For a finding, the id of the send of the message that its node has read last.
    pub(super) read: Option<u64>,
    pub(super) offset: u64,
    pub(super) len: u64,
    pub(super) from_port: u64,
    pub(super) to_port: u64,
    pub(super) seq: Option<u64>,
    pub(super) client: u64,
    pub(super) number: Option<u64>,
    pub(super) bytes: u64,
    pub(super) thread: Option<serde_json::Value>,
}

impl EventDetail<'_> {
    /// Returns the error with which a program has ended, as one line.
    pub(super) fn exit_reason(&self) -> String {
        let lines = self.message.lines().filter(|line| !LogLine::is_sdk_message(line.as_bytes()));
        super::words::join_lines(&lines.collect::<Vec<_>>().join("\n"))
    }

    /// Returns a line of a log, after its level unless that is the usual one.
    pub(super) fn logged(&self) -> String {
        match &*self.level {
            "" | "INFO" => self.message.to_string(),
            level => format!("{level} {}", self.message),
        }
    }
}

pub(super) struct TraceEvent {
    /// Its number in the trace; 0 for lines that are not events.
    pub(super) id: u64,
    /// Virtual time, in nanoseconds.
    pub(super) at: u64,
    pub(super) node: usize,
    pub(super) kind: EventKind,
    pub(super) task: u64,
    /// The index of the event that caused it; for a delivery, the send.
    pub(super) cause: Option<usize>,
    /// The bytes of its line in the trace's text.
    line: Range<usize>,
}

/// A `found` line of the trace, about the value over which a history's operations disagree. Either the preceding
/// message contains that value, or its presence in a file has changed.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ValueMatch {
    /// The index of the preceding event.
    #[serde(skip)]
    pub(super) event: usize,
    #[serde(skip)]
    pub(super) node: usize,
    /// The inode of the file, or `None` for a message.
    pub(super) inode: Option<u64>,
    pub(super) path: String,
    /// Whether the file has the value now; whether its bytes are synced; whether its directory entry is durable too.
    #[serde(deserialize_with = "flag")]
    pub(super) readable: bool,
    #[serde(deserialize_with = "flag")]
    pub(super) synced: bool,
    #[serde(deserialize_with = "flag")]
    pub(super) durable: bool,
    /// Whether the file is deleted, but still open.
    #[serde(deserialize_with = "flag")]
    pub(super) unlinked: bool,
    pub(super) copies: u64,
}

/// Reads a flag, which a trace writes as 0 or 1.
fn flag<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Ok(u8::deserialize(deserializer)? != 0)
}

/// A parsed trace. The report refers to events and nodes by their indices in `events` and `nodes`.
pub(super) struct Trace<'a> {
    text: &'a str,
    pub(super) events: Vec<TraceEvent>,
    /// The `found` lines. They are not in `events`, so that a run compares equal to one that searched for no value.
    pub(super) value_matches: Vec<ValueMatch>,
    /// The records of the injected faults, which are no events either.
    pub(super) faults: Vec<TracedFault>,
    /// The names of the nodes, in the order in which they appear.
    pub(super) nodes: Vec<String>,
}

/// The test itself appears in a trace as a node, with this index and this name.
pub(super) const TEST_NODE: usize = 0;
const WORLD: &str = "world";

impl<'a> Trace<'a> {
    /// Parses a trace. The error names the invalid line.
    pub(super) fn read(text: &'a str) -> Result<Trace<'a>, String> {
        let mut trace = Trace {
            text,
            events: Vec::new(),
            value_matches: Vec::new(),
            faults: Vec::new(),
            nodes: vec![WORLD.into()],
        };
        let mut by_id: FxHashMap<u64, usize> = FxHashMap::default();
        let mut nodes = BTreeMap::from([(WORLD.to_owned(), TEST_NODE)]);
        let mut start = 0;
        for (number, line) in text.split_inclusive('\n').enumerate() {
            let bytes = start..start + line.len();
            start = bytes.end;
            if line.trim().is_empty() {
                continue;
            }
            let head: EventHeader<'_> =
                serde_json::from_str(line).map_err(|error| format!("line {}: {error}", number + 1))?;
            let node = nodes.get(&*head.node).copied().unwrap_or_else(|| {
                trace.nodes.push(head.node.clone().into_owned());
                nodes.insert(head.node.into_owned(), trace.nodes.len() - 1);
                trace.nodes.len() - 1
            });
            let index = trace.events.len();
            if head.event == EventKind::Found {
                let value_match = serde_json::from_str(line).unwrap_or_default();
                trace.value_matches.push(ValueMatch { event: index.saturating_sub(1), node, ..value_match });
                continue;
            }
            if head.event == EventKind::Fault {
                let FaultLine { fault } =
                    serde_json::from_str(line).map_err(|it| format!("line {}: {it}", number + 1))?;
                trace.faults.push(fault);
                continue;
            }
            // Causes can only refer to earlier events, so even a corrupt trace has no cycles.
            let cause_id = if head.sent != 0 { head.sent } else { head.cause };
            let cause = by_id.get(&cause_id).copied();
            if head.id != 0 {
                by_id.insert(head.id, index);
            }
            let kind = head.event.refined(line);
            let EventHeader { id, at, task, .. } = head;
            trace.events.push(TraceEvent { id, at, node, kind, task, cause, line: bytes });
        }
        if trace.events.is_empty() {
            return Err("it has no events".into());
        }
        Ok(trace)
    }

    pub(super) fn line(&self, index: usize) -> &'a str {
        &self.text[self.events[index].line.clone()]
    }

    /// Returns the virtual time of an event, in nanoseconds.
    pub(super) fn at(&self, index: usize) -> u64 {
        self.events[index].at
    }

    pub(super) fn end_time(&self) -> u64 {
        self.events.last().map_or(0, |event| event.at)
    }

    /// Returns the nodes that call operations.
    pub(super) fn client_nodes(&self) -> BTreeSet<usize> {
        self.of_kind(EventKind::Client).map(|(_, event)| event.node).collect()
    }

    /// Returns the other fields of an event. Fields of an unexpected type count as absent.
    pub(super) fn detail(&self, index: usize) -> EventDetail<'a> {
        serde_json::from_str(self.line(index)).unwrap_or_default()
    }

    /// Returns the events of one kind, with their indices.
    pub(super) fn of_kind(&self, kind: EventKind) -> impl Iterator<Item = (usize, &TraceEvent)> {
        self.events.iter().enumerate().filter(move |(_, event)| event.kind == kind)
    }

    pub(super) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == name)
    }

    /// Returns the name of a node in a sentence.
    pub(super) fn name_of(&self, node: usize) -> &str {
        if node == TEST_NODE { "the test" } else { &self.nodes[node] }
    }

    /// Returns the number of events, without other lines.
    pub(super) fn count(&self) -> usize {
        self.events.iter().filter(|event| event.id != 0).count()
    }

    /// Returns the events that led to this one, the latest first, without itself.
    pub(super) fn causes(&self, index: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.events[index].cause, |index| self.events[*index].cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_is_read_with_its_causes() {
        let text = r#"{"id":1,"at":5,"node":"a","event":"send","cause":9,"to":"b","kind":"Put \"x\"","bytes":3}
{"at":5,"node":"b","event":"news","cause":1}

{"id":2,"at":7,"node":"b","event":"deliver","sent":1,"from":"a","client":"three"}"#;
        let trace = Trace::read(text).unwrap();
        let causes: Vec<_> = trace.events.iter().map(|event| event.cause).collect();
        assert_eq!(causes, [None, Some(0), Some(0)], "a cause that comes later is none");
        assert_eq!((trace.nodes.len(), trace.events[1].kind), (3, EventKind::Other));
        assert_eq!((&*trace.detail(0).kind, trace.detail(0).bytes), ("Put \"x\"", 3));
        assert_eq!(&*trace.detail(2).from, "", "a client is a number");
        assert_eq!(Trace::read("{}\n").err().unwrap().split(':').next(), Some("line 1"));
        assert!(Trace::read("\n").is_err());
    }
}
