//! Describes in a sentence the random decision that made a failure likely, from the events that it caused.

use std::time::Duration;

use serde_json::Value;
use stormglass_sim::CrashPoint;
use stormglass_sim::chance::{Decision, DecisionKind, StreamName};

use crate::support::event_text::event;
use crate::support::{FaultName, Kind, RandomStream, span, value_text};

/// The events of a run, by their numbers.
pub(super) struct NumberedEvents {
    /// The first one has the number 1.
    events: Vec<Value>,
    /// The operations of clients, notes, states and logs.
    remarks: Vec<Value>,
}

impl NumberedEvents {
    pub(super) fn read(lines: &str) -> Self {
        let lines = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let (remarks, events) = lines.partition(|line| line["id"].is_null());
        Self { events, remarks }
    }

    /// Returns the time of the event with this number, in nanoseconds.
    pub(super) fn at(&self, id: u64) -> Option<u64> {
        self.events.get(usize::try_from(id.checked_sub(1)?).ok()?)?["at"].as_u64()
    }

    /// Returns the events that another event caused, in order.
    fn effects(&self, cause: u64) -> impl Iterator<Item = &Value> {
        self.after(cause).iter().filter(move |event| event["cause"].as_u64() == Some(cause))
    }

    fn after(&self, id: u64) -> &[Value] {
        let from = usize::try_from(id).unwrap_or(usize::MAX).min(self.events.len());
        &self.events[from..]
    }
}

/// Describes a decision, without a full stop at the end. Its field `calm` is the value that causes no fault, and
/// `index` is its position in its random stream. `all` has all decisions of the run.
pub(super) fn sentence(decision: &Decision, all: &[Decision], trace: &NumberedEvents) -> String {
    let Decision { stream, kind, value, calm, index, .. } = decision;
    let happened = if value == calm { "did not happen" } else { "happened" };
    let took_part = if value == calm { "was left out" } else { "took part" };
    let is_select = decision.decision_kind() == Some(DecisionKind::SelectBranch);
    match RandomStream::from(stream.as_str()) {
        RandomStream::Happens(fault) => format!("a {} {happened}", weather_fault(fault, decision, trace)),
        RandomStream::Timing(fault) => {
            format!("the fault plan chose when, where or for how long a {} strikes", fault.noun)
        }
        RandomStream::Kind(fault) => {
            format!("the fault plan chose whether and how often a {} strikes", fault.noun)
        }
        RandomStream::Weather(property) => format!("the fault plan chose its {property}"),
        RandomStream::Clients => format!("client number {} {took_part}", index + 1),
        RandomStream::Servers => format!("extra server number {} {took_part}", index + 1),
        RandomStream::Setting(name) => format!("the story chose its setting `{name}`"),
        RandomStream::Step(name) => format!("operation {index} of `{name}` {happened}"),
        RandomStream::StoryFault(name) => format!("fault {index} of `{name}` {happened}"),
        RandomStream::Lie { from, to } if value == calm => format!("{from} told {to} the truth"),
        RandomStream::Lie { from, to } => format!("{from} lied to {to}"),
        RandomStream::Switches(thread) if value == calm => format!("the thread {thread} was not preempted"),
        RandomStream::Switches(thread) => format!("the thread {thread} was preempted"),
        RandomStream::Other(StreamName::Link { from, to }) => {
            let message = message(decision, all, trace, from, to);
            format!("{message} from {from} to {to} {}", link_fault(decision))
        }
        RandomStream::Other(StreamName::Schedule) => schedule_choice(decision, trace),
        RandomStream::Other(StreamName::Random(node)) if is_select => {
            format!("a `select!` on {node} tried its branch {} first", value + 1)
        }
        RandomStream::Other(StreamName::Random(node)) => {
            format!("{node} made a random choice{}", what_followed(decision, trace))
        }
        RandomStream::Other(StreamName::Disk(node)) => format!("on the disk of {node} {}", on_disk(decision)),
        RandomStream::Other(StreamName::Tcp { .. }) => {
            let extent = if value == calm { "all its bytes" } else { "only a part of its bytes" };
            format!("a read or write on `{stream}` passed {extent}")
        }
        RandomStream::Other(StreamName::Buggify { .. }) => {
            let [calm_text, text] =
                if kind == "active" { ["was not enabled", "was enabled"] } else { ["did not fire", "fired"] };
            format!("`{stream}` {}", if value == calm { calm_text } else { text })
        }
        RandomStream::Other(StreamName::Named(_)) => {
            format!("the story made its choice of `{stream}`{}", what_followed(decision, trace))
        }
    }
}

/// Says what the step that drew a random number did next. Only the program knows what the number itself means.
fn what_followed(decision: &Decision, trace: &NumberedEvents) -> String {
    let text = |line: &Value, field: &str| {
        line[field].as_str().map(|text| value_text::payload(text, 80)).unwrap_or_default()
    };
    let remarks = || trace.remarks.iter().filter(|line| line["cause"].as_u64() == Some(decision.cause));
    let lines = || trace.effects(decision.cause).chain(remarks());
    let of = |event: &str| lines().filter(|line| line["event"] == event).collect::<Vec<_>>();
    let start = trace.at(decision.cause).unwrap_or(0);
    let started: Vec<String> =
        of("node").iter().filter(|line| line["what"] == "start").map(|line| text(line, "node")).collect();
    if let Some(call) = of("client").iter().find(|line| line["what"] == "call") {
        format!(", and began the operation {}", text(call, "message"))
    } else if !started.is_empty() {
        format!(", and started {}", value_text::cut(&started.join(", "), 80))
    } else if let Some(fault) = ["node", "link", "clock"].into_iter().flat_map(of).next() {
        format!(", followed by {}", event(fault))
    } else if let Some(send) = of("send").first() {
        format!(", and sent {} to {}", text(send, "kind"), text(send, "to"))
    } else if let Some(at) = of("timer").first().and_then(|timer| timer["at"].as_u64()) {
        format!(", and waited for {}", span(Duration::from_nanos(at.saturating_sub(start))))
    } else {
        String::new()
    }
}

fn on_disk(decision: &Decision) -> String {
    let Decision { kind, value, calm, .. } = decision;
    match kind.strip_suffix(" latency") {
        Some(operation) => format!("a {operation} took {}", span(Duration::from_nanos(*value))),
        None if kind == "power loss" => {
            // The value is the disk model's choice of which unsynced changes survive.
            let kept = match value {
                0 => "all",
                1..=3 => "none",
                _ => "only some",
            };
            format!("a power loss left {kept} of the unsynced changes")
        }
        None if is_disk_event(decision) => {
            format!("a {kind} {}", if value == calm { "did not happen" } else { "happened" })
        }
        None => format!("the extent of a fault was chosen: {kind}"),
    }
}

/// Returns whether a disk's decision is a yes/no event rather than an amount.
fn is_disk_event(decision: &Decision) -> bool {
    matches!(decision.decision_kind(), Some(DecisionKind::DiskFault(_)))
        || (decision.value <= 1 && !decision.kind.contains("latency"))
}

/// Describes a fault of the weather, with its node if the trace names it.
fn weather_fault(fault: FaultName, decision: &Decision, trace: &NumberedEvents) -> String {
    let crashes = [Kind::Crashes.name(), CrashPoint::Synced.into(), CrashPoint::Replying.into()];
    let event = match fault {
        _ if crashes.contains(&fault) => "crash",
        _ if fault == Kind::PowerLosses.name() => "power off",
        _ if fault == Kind::Pauses.name() => "pause",
        _ => return fault.noun.to_owned(),
    };
    let is_it = |line: &&Value| line["event"] == "node" && line["what"] == event;
    let line = trace.effects(decision.cause).find(is_it);
    let Some(node) = line.and_then(|line| line["node"].as_str()) else { return fault.noun.to_owned() };
    // Put the node in the middle of a long name: "crash of db1 right after an fsync".
    match fault.noun.split_once(" right ") {
        Some((noun, place)) => format!("{noun} of {node} right {place}"),
        None => format!("{} of {node}", fault.noun),
    }
}

fn schedule_choice(decision: &Decision, trace: &NumberedEvents) -> String {
    let next = trace.after(decision.cause).iter().find(|event| event["event"] == "run");
    let task = next.map_or_else(
        || "a task".to_owned(),
        |run| format!("task {} of {}", run["task"], run["node"].as_str().unwrap_or_default()),
    );
    match decision.value {
        0 => format!("{task} ran first, as it was first in the queue"),
        1 => format!("{task} ran before the one that was first in the queue"),
        many => format!("{task} ran before {many} that had been ready for longer"),
    }
}

/// Describes the message that a link decided about. If a step sends several messages to one node, the link
/// decides about them in order.
fn message(decision: &Decision, all: &[Decision], trace: &NumberedEvents, from: &str, to: &str) -> String {
    let key = |decision: &Decision| (decision.stream.clone(), decision.kind.clone(), decision.cause);
    let same_step = all.iter().filter(|other| key(other) == key(decision));
    let position = same_step.take_while(|other| other.index != decision.index).count();
    let sent = trace.effects(decision.cause).filter(|event| event["event"] == "send");
    let sent = sent.filter(|event| event["node"] == from && event["to"] == to).nth(position);
    match sent.and_then(|event| Some((event["kind"].as_str()?, !event["reply"].is_null()))) {
        Some((kind, true)) => format!("the reply to {kind}"),
        Some((kind, false)) => format!("the message {kind}"),
        None => "a message".into(),
    }
}

/// Describes what a link did to a message.
fn link_fault(decision: &Decision) -> String {
    let Decision { kind, value, calm, .. } = decision;
    let participle = match decision.decision_kind() {
        Some(DecisionKind::Loss) => "lost",
        Some(DecisionKind::Duplicate) => "duplicated",
        Some(DecisionKind::Reorder) => "reordered",
        Some(DecisionKind::Corrupt) => "corrupted",
        Some(DecisionKind::Latency) => {
            let (took, min) = (span(Duration::from_nanos(*value)), span(Duration::from_nanos(*calm)));
            return if value == calm {
                format!("took {took}, the minimum")
            } else {
                format!("took {took}; the minimum is {min}")
            };
        }
        Some(DecisionKind::CorruptedBit) => return format!("had its bit {value} flipped"),
        _ => return format!("had {value} for its {kind}"),
    };
    format!("was {}{participle}", if value == calm { "not " } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decision(stream: &str, index: u64, kind: &str, value: u64) -> Decision {
        Decision { stream: stream.into(), index, kind: kind.into(), value, calm: 0, cause: 1 }
    }

    #[test]
    fn decisions_are_described_with_their_events() {
        let trace = NumberedEvents::read(
            r#"{"id":1,"at":5,"node":"a","event":"run","task":0}
{"id":2,"at":5,"node":"a","event":"send","cause":1,"to":"b","kind":"Put"}
{"id":3,"at":5,"node":"a","event":"send","cause":1,"to":"b","kind":"Get","reply":"yes"}
{"at":5,"node":"a","event":"log","cause":1}
{"id":4,"at":6,"node":"b","event":"node","cause":1,"what":"crash"}
{"id":5,"at":6,"node":"b","event":"run","cause":4,"task":3}
{"at":6,"node":"b","event":"client","cause":5,"what":"call","message":"put x"}"#,
        );
        assert_eq!((trace.at(4), trace.at(0), trace.at(9)), (Some(6), None, None));
        let links: Vec<Decision> = (0..2).map(|n| decision("a>b/link", n, "loss", n)).collect();
        let text = |decision: &Decision| sentence(decision, &links, &trace);
        assert_eq!(text(&links[0]), "the message Put from a to b was not lost");
        assert_eq!(text(&links[1]), "the reply to Get from a to b was lost");
        assert_eq!(
            text(&decision("a>b/link", 0, "latency", 2_000_000)),
            "the message Put from a to b took 2 ms; the minimum is 0 ns"
        );
        assert!(text(&decision("a>b/link", 0, "latency", 0)).ends_with("took 0 ns, the minimum"));
        assert_eq!(text(&decision("weather/crashes/happens", 0, "happens", 1)), "a crash of b happened");
        assert_eq!(
            text(&decision("world/schedule", 0, "task", 2)),
            "task 3 of b ran before 2 that had been ready for longer"
        );
        assert_eq!(text(&decision("story/c1", 4, "happens", 0)), "operation 4 of `c1` did not happen");
        assert_eq!(text(&decision("a/disk", 4, "sync error", 1)), "on the disk of a a sync error happened");
        assert_eq!(text(&decision("a/rand", 4, "u64", 17)), "a made a random choice, followed by crash of b");
        assert_eq!(text(&decision("weather/loss", 0, "chance", 1)), "the fault plan chose its loss");
        assert!(
            text(&decision("weather/crashes/when", 4, "below", 17)).ends_with("for how long a crash strikes")
        );
        let later = Decision { cause: 5, ..decision("coin", 4, "below", 17) };
        assert_eq!(text(&later), "the story made its choice of `coin`, and began the operation put x");
        assert_eq!(
            text(&decision("a/disk", 0, "sync latency", 3_000_000)),
            "on the disk of a a sync took 3 ms"
        );
    }
}
