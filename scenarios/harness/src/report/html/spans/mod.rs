//! Joins the events of a trace into the intervals that a report draws: faults, the states of protocols, and the
//! operations of clients.

pub(crate) mod cuts;
pub(crate) mod injected;

use std::collections::BTreeMap;

use stormglass_checker::Sort;

use self::cuts::CutLinks;
use self::injected::InjectedSpans;
use super::trace::EventDetail;
use super::words::{clock_fault, disk_fault, first_word};
use super::{EventKind, Trace};
use crate::outcome::RunResult;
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
#[derive(Debug)]
pub(super) struct Span {
    pub(super) what: SpanKind,
    pub(super) outage: Option<OutageKind>,
    pub(super) node: usize,
    pub(super) first: usize,
    pub(super) last: Option<usize>,
    /// A predicate for the node, such as `is paused`; for operations, the operation with its result.
    pub(super) text: String,
    /// A short label for the diagram.
    pub(super) short: String,
    /// The client and the number of an operation.
    pub(super) client: Option<(u64, u64)>,
    pub(super) answer: SpanEnd,
    /// Whether it is a state in which the node leads.
    pub(super) is_leader: bool,
    /// The lane in which it is drawn. States with different names have different lanes.
    pub(super) lane: usize,
}

impl Span {
    /// Creates a span without an end.
    pub(super) fn new(what: SpanKind, node: usize, first: usize, text: String, short: &str) -> Span {
        Span {
            what,
            outage: None,
            node,
            first,
            last: None,
            text,
            short: short.to_owned(),
            client: None,
            answer: SpanEnd::Unknown,
            is_leader: false,
            lane: 0,
        }
    }
}

/// Returns all spans of a run, in the order in which they began.
pub(super) fn spans(trace: &Trace<'_>, outcome: Option<&RunResult>) -> Vec<Span> {
    let record = InjectedSpans::of(outcome);
    let recorded = record.partitions(trace);
    let mut reader = SpanReader { trace, spans: Vec::new(), open: BTreeMap::new(), names: Vec::new() };
    let mut cuts = CutLinks::default();
    for (index, event) in trace.events.iter().enumerate() {
        match event.kind {
            EventKind::Node => reader.node(index),
            EventKind::Clock => reader.clock(index),
            EventKind::Disk => reader.disk(index),
            EventKind::Note => reader.note(index),
            EventKind::State => reader.state(index),
            EventKind::Client => reader.operation(index),
            EventKind::Link if !recorded.events.contains(&index) => {
                let detail = trace.detail(index);
                cuts.change(trace, index, trace.node(&detail.to).unwrap_or(0), &detail.what);
            }
            _ => {}
        }
    }
    let mut spans = reader.spans;
    record.add_ends(trace, &mut spans);
    spans.extend(recorded.spans);
    spans.extend(cuts.spans(trace));
    spans.order_by_key(|span| span.first);
    spans
}

/// The subject of a span. A node has at most one open span per subject.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum SpanSubject {
    /// The time for which a node is down.
    Life,
    Pause,
    Drift,
    Offset,
    Freeze,
    State(String),
    /// The client and the number of its operation.
    Operation(u64, u64),
}

struct SpanReader<'a, 'b> {
    trace: &'b Trace<'a>,
    spans: Vec<Span>,
    open: BTreeMap<(usize, SpanSubject), usize>,
    /// The names of states, in the order of their lanes.
    names: Vec<String>,
}

impl SpanReader<'_, '_> {
    fn begin(&mut self, what: SpanKind, index: usize, topic: SpanSubject, text: String, short: &str) {
        let node = self.trace.events[index].node;
        self.end(index, &topic);
        let outage = (topic == SpanSubject::Life).then_some(OutageKind::Down);
        self.open.insert((node, topic), self.spans.len());
        self.spans.push(Span { outage, ..Span::new(what, node, index, text, short) });
    }

    fn end(&mut self, index: usize, topic: &SpanSubject) {
        if let Some(span) = self.open.remove(&(self.trace.events[index].node, topic.clone())) {
            self.spans[span].last = Some(index);
        }
    }

    /// Adds a fault without a duration.
    fn moment(&mut self, index: usize, text: String, short: &str) {
        let node = self.trace.events[index].node;
        let moment = Span::new(SpanKind::Fault, node, index, text, short);
        self.spans.push(Span { last: Some(index), ..moment });
    }

    fn node(&mut self, index: usize) {
        let detail = self.trace.detail(index);
        let down = match &*detail.what {
            "start" | "restart" => return self.end(index, &SpanSubject::Life),
            "resume" => return self.end(index, &SpanSubject::Pause),
            "pause" => {
                return self.begin(SpanKind::Fault, index, SpanSubject::Pause, "is paused".into(), "paused");
            }
            "terminate" => return self.moment(index, "is asked to end".into(), "asked to end"),
            "wipe" => return self.moment(index, "loses its disk".into(), "lost its disk"),
            "exit" => {
                self.end(index, &SpanSubject::State(LEADER.to_owned()));
                let exit =
                    Span::new(SpanKind::Exit, self.trace.events[index].node, index, "exits".into(), "");
                return self.spans.push(Span { last: Some(index), ..exit });
            }
            "crash" => "crashes",
            "power off" => "loses power",
            other => return self.moment(index, other.to_owned(), other),
        };
        // A node's states and operations end with its process.
        let node = self.trace.events[index].node;
        let spans = &mut self.spans;
        // A crash point stops the process first, and cuts the power in the same instant. That is one fault.
        if let Some(crash) = self.open.get(&(node, SpanSubject::Life)).map(|span| &mut spans[*span])
            && self.trace.events[crash.first].at == self.trace.events[index].at
        {
            if detail.what == "power off" {
                crash.text = down.into();
                crash.first = index;
            }
            return;
        }
        self.open.retain(|(of, topic), span| {
            let ends = *of == node && matches!(topic, SpanSubject::State(_) | SpanSubject::Pause);
            if ends {
                spans[*span].last = Some(index);
            }
            !ends
        });
        self.begin(SpanKind::Fault, index, SpanSubject::Life, down.into(), "down");
    }

    fn note(&mut self, index: usize) {
        if let Some(fault) = self.trace.detail(index).message.strip_prefix(FAULT_NOTE) {
            // The node takes the place of the pronoun in "it runs the command compact".
            let text =
                fault.strip_prefix("it ").map_or_else(|| format!("has a fault: {fault}"), str::to_owned);
            self.moment(index, text, "fault");
        }
    }

    fn clock(&mut self, index: usize) {
        let what = self.trace.detail(index).what;
        // `clock_fault` returns `None` for an event that ends a fault.
        let Some((text, short)) = clock_fault(&what) else {
            let topic = match first_word(&what) {
                "Drift" => SpanSubject::Drift,
                "Offset" => SpanSubject::Offset,
                _ => SpanSubject::Freeze,
            };
            return self.end(index, &topic);
        };
        match first_word(&what) {
            "Drift" => self.begin(SpanKind::Fault, index, SpanSubject::Drift, text, short),
            "Offset" => self.begin(SpanKind::Fault, index, SpanSubject::Offset, text, short),
            "Freeze" => self.begin(SpanKind::Fault, index, SpanSubject::Freeze, text, short),
            _ => self.moment(index, text, short),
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
        let topic = SpanSubject::State(name.clone().into_owned());
        if value.is_empty() {
            return self.end(index, &topic);
        }
        let lane = self.names.iter().position(|known| *known == name).unwrap_or_else(|| {
            self.names.push(name.into_owned());
            self.names.len() - 1
        });
        self.begin(SpanKind::State, index, topic, value.clone().into_owned(), &value);
        let span = self.spans.last_mut().expect("it was added");
        (span.lane, span.is_leader) = (lane, first_word(&value) == LEADER);
    }

    fn operation(&mut self, index: usize) {
        let EventDetail { client, number, what, message, .. } = self.trace.detail(index);
        // A client without numbers has one operation at a time.
        let key = (client, number.unwrap_or(0));
        let topic = SpanSubject::Operation(key.0, key.1);
        if what == "return" || what == "fail" {
            let node = self.trace.events[index].node;
            if let Some(span) = self.open.get(&(node, topic.clone())) {
                self.spans[*span].text = with_aliases(&message);
                self.spans[*span].answer = if what == "fail" { SpanEnd::Failed } else { SpanEnd::Returned };
            }
            self.end(index, &topic);
        } else if what == "call" {
            self.begin(SpanKind::Operation, index, topic, with_aliases(&message), "");
            self.spans.last_mut().expect("it was added").client = Some(key);
        }
    }
}

impl Span {
    /// Returns the event that has ended an operation, unless its outcome is unknown.
    pub(super) fn known_end(&self) -> Option<usize> {
        if self.answer == SpanEnd::Unknown { None } else { self.last }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_with_a_power_loss_is_one_fault() {
        let text = r#"{"id":1,"at":5,"node":"a","event":"node","what":"crash"}
{"id":2,"at":5,"node":"a","event":"node","what":"power off"}"#;
        let spans = spans(&Trace::read(text).unwrap(), None);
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
        let spans = spans(&trace, None);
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
