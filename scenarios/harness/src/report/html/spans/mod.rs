//! Joins the events of a trace into the intervals that a report draws: faults, the states of protocols, and the
//! operations of clients.

pub(crate) mod cuts;
pub(crate) mod injected;

use std::collections::BTreeMap;

use stormglass_checker::Sort;

use self::cuts::CutLinks;
use self::injected::{add_ends_of_notes, injected_partitions};
use super::trace::EventDetail;
use super::words::{clock_fault, cut, disk_fault, first_word};
use super::{EventKind, Trace};
use crate::report::with_aliases;
use crate::story::context::evidence::for_reports::LEADER;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SpanKind {
    /// A node that is down, paused or has a wrong clock; links that are cut; a fault of a disk.
    Fault,
    /// A state that a protocol reported.
    State,
    /// An operation of a client.
    Operation,
    /// The moment at which a node's program ended by itself.
    Exit,
}

/// How a fault makes a node unreachable. The report ranks and draws such faults specially.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutageKind {
    /// The node has crashed or lost its power.
    Down,
    CutOff,
}

/// The beginning of a note about a fault that has no event of its own.
pub(super) const FAULT_NOTE: &str = "fault: ";

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpanEnd {
    Returned,
    /// It had no effect, and is not in the history that is checked.
    Failed,
    Unknown,
}

/// Something that lasts from one event to another, or to the end of the run.
pub(super) struct Span {
    pub(super) kind: SpanKind,
    pub(super) outage: Option<OutageKind>,
    pub(super) node: usize,
    pub(super) first: usize,
    pub(super) last: Option<usize>,
    /// A predicate for the node, such as `is paused`; for operations, the operation with its result.
    pub(super) text: String,
    /// A short label for the diagram.
    pub(super) label: String,
    /// The client of an operation, and how the operation ended.
    pub(super) client: Option<u64>,
    pub(super) outcome: SpanEnd,
    /// Whether it is a state in which the node leads.
    pub(super) is_leader: bool,
    /// The lane in which it is drawn. States with different names have different lanes.
    pub(super) lane: usize,
}

impl Span {
    /// Creates a span without an end.
    pub(super) fn new(kind: SpanKind, node: usize, first: usize, text: String, label: &str) -> Span {
        Span {
            kind,
            outage: None,
            node,
            first,
            last: None,
            text,
            label: label.to_owned(),
            client: None,
            outcome: SpanEnd::Unknown,
            is_leader: false,
            lane: 0,
        }
    }

    pub(super) fn is_fault(&self) -> bool {
        self.kind == SpanKind::Fault
    }

    pub(super) fn is_operation(&self) -> bool {
        self.kind == SpanKind::Operation
    }

    /// Returns the event that has ended an operation, unless its outcome is unknown.
    pub(super) fn known_end(&self) -> Option<usize> {
        if self.outcome == SpanEnd::Unknown { None } else { self.last }
    }

    /// Returns the event at which a list shows it: the end of an operation with a known outcome, or else the start.
    pub(super) fn listed_at(&self) -> usize {
        self.known_end().unwrap_or(self.first)
    }
}

/// Returns all spans of a run, in the order in which they began.
pub(super) fn spans(trace: &Trace<'_>) -> Vec<Span> {
    let partitions = injected_partitions(trace);
    let mut reader = SpanReader { trace, spans: Vec::new(), open: BTreeMap::new(), state_names: Vec::new() };
    let mut cuts = CutLinks::default();
    for (index, event) in trace.events.iter().enumerate() {
        match event.kind {
            EventKind::Node => reader.node(index),
            EventKind::Clock => reader.clock(index),
            EventKind::Disk => reader.disk(index),
            EventKind::Note => reader.note(index),
            EventKind::State => reader.state(index),
            EventKind::Client => reader.operation(index),
            EventKind::Link if !partitions.events.contains(&index) => cuts.record(trace, index),
            _ => {}
        }
    }
    let mut spans = reader.spans;
    add_ends_of_notes(trace, &mut spans);
    spans.extend(partitions.spans);
    spans.extend(cuts.spans(trace));
    spans.order_by_key(|span| span.first);
    spans
}

/// What a span is about. A node has at most one open span per subject.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum SpanSubject {
    Downtime,
    Pause,
    Drift,
    Offset,
    Freeze,
    State(String),
    /// The client and the number of its operation.
    Operation(u64, u64),
}

/// The state of [`spans`] while it passes over the events. Its methods take the index of an event.
struct SpanReader<'a, 'b> {
    trace: &'b Trace<'a>,
    spans: Vec<Span>,
    /// The index in `spans` of each span that has not ended, by node and subject.
    open: BTreeMap<(usize, SpanSubject), usize>,
    /// The names of states, in the order of their lanes.
    state_names: Vec<String>,
}

impl SpanReader<'_, '_> {
    /// Opens a span, which ends the node's previous one with this subject.
    fn begin(&mut self, index: usize, subject: SpanSubject, text: String, label: &str) -> &mut Span {
        let node = self.trace.events[index].node;
        let kind = match subject {
            SpanSubject::State(_) => SpanKind::State,
            SpanSubject::Operation(..) => SpanKind::Operation,
            _ => SpanKind::Fault,
        };
        self.end(index, subject.clone());
        self.open.insert((node, subject), self.spans.len());
        self.spans.push(Span::new(kind, node, index, text, label));
        self.spans.last_mut().expect("it was added")
    }

    /// Ends the node's open span with this subject, if it has one.
    fn end(&mut self, index: usize, subject: SpanSubject) -> Option<&mut Span> {
        let span = &mut self.spans[self.open.remove(&(self.trace.events[index].node, subject))?];
        span.last = Some(index);
        Some(span)
    }

    /// Adds a fault without a duration.
    fn moment(&mut self, index: usize, text: String, label: &str) {
        let moment = Span::new(SpanKind::Fault, self.trace.events[index].node, index, text, label);
        self.spans.push(Span { last: Some(index), ..moment });
    }

    fn node(&mut self, index: usize) {
        match &*self.trace.detail(index).what {
            "start" | "restart" => _ = self.end(index, SpanSubject::Downtime),
            "resume" => _ = self.end(index, SpanSubject::Pause),
            "pause" => _ = self.begin(index, SpanSubject::Pause, "is paused".into(), "paused"),
            "terminate" => self.moment(index, "is asked to end".into(), "asked to end"),
            "wipe" => self.moment(index, "loses its disk".into(), "lost its disk"),
            "exit" => {
                self.end(index, SpanSubject::State(LEADER.to_owned()));
                let exit =
                    Span::new(SpanKind::Exit, self.trace.events[index].node, index, "exits".into(), "");
                self.spans.push(Span { last: Some(index), ..exit });
            }
            what @ ("crash" | "power off") => self.go_down(index, what == "power off"),
            other => self.moment(index, other.to_owned(), other),
        }
    }

    fn go_down(&mut self, index: usize, is_power_loss: bool) {
        let text = if is_power_loss { "loses power" } else { "crashes" };
        let node = self.trace.events[index].node;
        // A crash point stops the process first, and cuts the power in the same instant. That is one fault.
        if let Some(crash) = self.open.get(&(node, SpanSubject::Downtime)).map(|span| &mut self.spans[*span])
            && self.trace.at(crash.first) == self.trace.at(index)
        {
            if is_power_loss {
                crash.text = text.into();
                crash.first = index;
            }
            return;
        }
        // A node's states and its pause end with its process.
        self.open.retain(|(owner, subject), span| {
            let ends = *owner == node && matches!(subject, SpanSubject::State(_) | SpanSubject::Pause);
            if ends {
                self.spans[*span].last = Some(index);
            }
            !ends
        });
        self.begin(index, SpanSubject::Downtime, text.into(), "down").outage = Some(OutageKind::Down);
    }

    fn note(&mut self, index: usize) {
        if let Some(fault) = self.trace.detail(index).message.strip_prefix(FAULT_NOTE) {
            // The node takes the place of the pronoun in "it runs the command compact".
            let mut text =
                fault.strip_prefix("it ").map_or_else(|| format!("has a fault: {fault}"), str::to_owned);
            // The fault of a client concerns the operation that it has called last.
            let node = self.trace.events[index].node;
            let latest = self.spans.iter().rfind(|span| span.node == node && span.is_operation());
            if let Some(operation) = latest.filter(|span| span.last.is_none()) {
                text += &format!(", during {}", cut(&operation.text, 80));
            }
            self.moment(index, text, "fault");
        }
    }

    fn clock(&mut self, index: usize) {
        let what = self.trace.detail(index).what;
        let subject = match first_word(&what) {
            "Drift" => Some(SpanSubject::Drift),
            "Offset" => Some(SpanSubject::Offset),
            "Freeze" | "Thaw" => Some(SpanSubject::Freeze),
            _ => None,
        };
        // `clock_fault` returns `None` for an event that ends a fault.
        match (subject, clock_fault(&what)) {
            (Some(subject), Some((text, label))) => _ = self.begin(index, subject, text, label),
            (Some(subject), None) => _ = self.end(index, subject),
            (None, Some((text, label))) => self.moment(index, text, label),
            (None, None) => {}
        }
    }

    fn disk(&mut self, index: usize) {
        let line = self.trace.line(index);
        if !line.contains("\"fault\"") {
            return;
        }
        let line: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        if let Some(fault) = line["fault"].as_str() {
            let path = line["path"].as_str().unwrap_or_default();
            self.moment(index, disk_fault(fault, path), "disk fault");
        }
    }

    fn state(&mut self, index: usize) {
        let EventDetail { name, value, .. } = self.trace.detail(index);
        let subject = SpanSubject::State(name.to_string());
        if value.is_empty() {
            self.end(index, subject);
            return;
        }
        let lane = self.state_names.iter().position(|other| *other == name).unwrap_or(self.state_names.len());
        if lane == self.state_names.len() {
            self.state_names.push(name.into_owned());
        }
        let span = self.begin(index, subject, value.to_string(), &value);
        span.lane = lane;
        span.is_leader = first_word(&value) == LEADER;
    }

    fn operation(&mut self, index: usize) {
        let EventDetail { client, number, what, message, .. } = self.trace.detail(index);
        // A client without numbers has one operation at a time.
        let subject = SpanSubject::Operation(client, number.unwrap_or(0));
        if what == "call" {
            self.begin(index, subject, with_aliases(&message), "").client = Some(client);
        } else if (what == "return" || what == "fail")
            && let Some(span) = self.end(index, subject)
        {
            span.text = with_aliases(&message);
            span.outcome = if what == "fail" { SpanEnd::Failed } else { SpanEnd::Returned };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_with_a_power_loss_is_one_fault() {
        let text = r#"{"id":1,"at":5,"node":"a","event":"node","what":"crash"}
{"id":2,"at":5,"node":"a","event":"node","what":"power off"}"#;
        let spans = spans(&Trace::read(text).unwrap());
        assert_eq!(spans.iter().map(|span| &*span.text).collect::<Vec<_>>(), ["loses power"]);
    }

    #[test]
    fn faults_states_and_operations_have_an_end() {
        let text = r#"{"id":1,"at":0,"node":"a","event":"node","what":"start"}
{"at":1,"node":"a","event":"state","name":"role","value":"leader"}
{"id":2,"at":2,"node":"a","event":"node","what":"pause"}
{"id":3,"at":3,"node":"a","event":"node","what":"resume"}
{"at":4,"node":"c","event":"client","client":9,"number":3,"what":"call","message":"read x"}
{"id":4,"at":5,"node":"a","event":"node","what":"crash"}
{"at":6,"node":"c","event":"client","client":9,"number":3,"what":"return","message":"read x = 1"}
{"id":5,"at":7,"node":"a","event":"clock","what":"Drift(160000)"}
{"id":6,"at":8,"node":"a","event":"link","what":"cut","to":"c"}
{"id":7,"at":9,"node":"a","event":"link","what":"mend","to":"c"}"#;
        let trace = Trace::read(text).unwrap();
        let spans = spans(&trace);
        let spans: Vec<_> = spans.iter().map(|span| (&*span.text, span.first, span.last)).collect();
        assert_eq!(
            spans,
            [
                ("leader", 1, Some(5)),
                ("is paused", 2, Some(3)),
                ("read x = 1", 4, Some(6)),
                ("crashes", 5, None),
                ("has a clock that runs 16 % too fast", 7, None),
                ("cannot reach c", 8, Some(9)),
            ]
        );
    }
}
