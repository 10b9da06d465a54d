//! Describes the first event in which two runs of one seed differ, and the random decisions behind it.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::Value;
use stormglass_sim::chance::Decision;

use crate::report;
use crate::support::printable;

const MAX_SHOWN_DECISIONS: usize = 3;

pub(super) struct TracedRun {
    pub(super) trace: String,
    pub(super) decisions: Vec<Decision>,
}

/// What one of the runs did at the first difference.
#[derive(Debug, Serialize, PartialEq)]
pub(super) struct DiffSide {
    /// The event, unless the run had ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    event: Option<Value>,
    /// The event as a sentence.
    words: String,
    /// The node, the task and the line of code that started the task.
    place: String,
    /// The random decisions that were made in the simulator step that caused the event.
    drawn: Vec<Decision>,
}

/// The first event that differs.
#[derive(Debug, Serialize, PartialEq)]
pub(super) struct TraceDiff {
    /// Line number in both traces, from 1.
    line: usize,
    first: DiffSide,
    second: DiffSide,
    /// The first decision that differs, if any does.
    #[serde(skip_serializing_if = "Option::is_none")]
    decision: Option<DecisionDiff>,
}

#[derive(Debug, Serialize, PartialEq)]
pub(super) struct DecisionDiff {
    /// Number of equal decisions before it.
    same: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    first: Option<Decision>,
    #[serde(skip_serializing_if = "Option::is_none")]
    second: Option<Decision>,
}

/// The output of `determinism --json` for a seed whose runs differ.
#[derive(Serialize)]
pub(super) struct DifferenceReport<'a> {
    pub(super) story: &'a str,
    pub(super) seed: u64,
    /// The other build, if it made the second run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) beside: Option<&'a Path>,
    /// Absent if the two traces are equal: then the runs differ only when other seeds run in the same process.
    #[serde(flatten)]
    pub(super) diff: Option<&'a TraceDiff>,
    pub(super) traces: &'a [PathBuf],
}

pub(super) fn trace_diff(a: &TracedRun, b: &TracedRun) -> Option<TraceDiff> {
    let (mut ones, mut twos) = (a.trace.lines(), b.trace.lines());
    let mut line = 1;
    loop {
        let (one, two) = (ones.next(), twos.next());
        if one != two {
            return Some(TraceDiff {
                line,
                first: side(a, one, line),
                second: side(b, two, line),
                decision: decision_diff(&a.decisions, &b.decisions),
            });
        }
        // Both traces have ended if this one has.
        one?;
        line += 1;
    }
}

fn side(run: &TracedRun, line: Option<&str>, number: usize) -> DiffSide {
    let event: Option<Value> = line.and_then(|line| serde_json::from_str(line).ok());
    let words = event.as_ref().map_or_else(|| "the run had ended".to_owned(), report::event_at);
    // The cause of a decision is the step in which it was made.
    let step = event.as_ref().and_then(|event| event["cause"].as_u64());
    let drawn = run.decisions.iter().filter(|decision| Some(decision.cause) == step).cloned().collect();
    DiffSide { words, place: place(&run.trace, number), drawn, event }
}

fn decision_diff(a: &[Decision], b: &[Decision]) -> Option<DecisionDiff> {
    let same = a.iter().zip(b).take_while(|(one, two)| one == two).count();
    let (first, second) = (a.get(same).cloned(), b.get(same).cloned());
    (first.is_some() || second.is_some()).then_some(DecisionDiff { same, first, second })
}

impl TraceDiff {
    /// Names the executable whose call differs, and its node.
    pub(super) fn program(&self) -> Option<String> {
        let name =
            |event: &Value| Some(format!("{} on {}", event["program"].as_str()?, event["node"].as_str()?));
        self.first.event.iter().chain(&self.second.event).find_map(name).map(|text| printable(&text))
    }

    pub(super) fn describe(&self) -> String {
        let mut text = format!("  line {}: {}\n", self.line, self.first.place);
        for (which, side) in [("the first run", &self.first), ("the second run", &self.second)] {
            text.push_str(&format!("  {which}: {}\n", side.words));
            if side.place != self.first.place {
                text.push_str(&format!("    {}\n", side.place));
            }
            if !side.drawn.is_empty() {
                let drawn: Vec<String> =
                    side.drawn.iter().take(MAX_SHOWN_DECISIONS).map(describe_decision).collect();
                let more = side.drawn.len().saturating_sub(MAX_SHOWN_DECISIONS);
                let more = if more > 0 { format!(", and {more} more") } else { String::new() };
                text.push_str(&format!("    at this point it drew {}{more}\n", drawn.join(", ")));
            }
            if let Some(event) = &side.event {
                text.push_str(&format!("    {event}\n"));
            }
        }
        text.push_str(&match &self.decision {
            None => "  all random decisions are the same: the difference comes from elsewhere\n".to_owned(),
            Some(DecisionDiff { same, first, second }) => {
                let taken = |decision: &Option<Decision>| {
                    decision.as_ref().map_or("nothing".to_owned(), describe_decision)
                };
                let (first, second) = (taken(first), taken(second));
                format!("  {same} decisions are the same; then {first},\n      and {second}\n")
            }
        });
        text
    }
}

/// Returns a decision as text: "17 from `a/rand` (decision 3, u64)".
fn describe_decision(decision: &Decision) -> String {
    let Decision { stream, index, kind, value, .. } = decision;
    format!("{value} from `{stream}` (decision {index}, {kind})")
}

/// Returns the node, task and spawn site of the event in a line, counted from 1. An event without a task gets that
/// of the event that caused it.
fn place(trace: &str, number: usize) -> String {
    let lines: Vec<Value> =
        trace.lines().take(number).map(|line| serde_json::from_str(line).unwrap_or_default()).collect();
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let Some(last) = lines.last().filter(|line| line.is_object()) else {
        return "the first line that differs".into();
    };
    let mut event = last;
    while event["task"].is_null() {
        let cause = lines.iter().find(|line| !line["id"].is_null() && line["id"] == event["cause"]);
        let Some(cause) = cause else { break };
        event = cause;
    }
    let mut place = format!("node {}", text(&last["node"]));
    if event["task"] == 0 {
        place.push_str(", the story itself");
    } else if !event["task"].is_null() {
        let spawn = lines.iter().find(|line| line["event"] == "spawn" && line["task"] == event["task"]);
        let site = spawn.map_or_else(String::new, |spawn| format!(" spawned at {}", text(&spawn["site"])));
        place.push_str(&format!(", task {}{site}", event["task"]));
    }
    place
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_names_the_task_behind_an_event() {
        let trace = r#"{"id":1,"node":"world","event":"run","task":0}
{"id":2,"node":"a","event":"spawn","cause":1,"task":3,"site":"src/a.rs:7:9"}
{"id":3,"node":"a","event":"run","cause":1,"task":3}
{"id":4,"node":"b","event":"deliver","cause":3}"#;
        assert_eq!(place(trace, 1), "node world, the story itself");
        assert_eq!(place(trace, 4), "node b, task 3 spawned at src/a.rs:7:9");
        assert_eq!(
            place(trace, 5),
            "node b, task 3 spawned at src/a.rs:7:9",
            "where one trace ends, the last event"
        );
        assert_eq!(place("?", 1), "the first line that differs");
    }

    fn decision(stream: &str, value: u64) -> Decision {
        Decision { stream: stream.into(), index: 0, kind: "u64".into(), value, calm: 0, cause: 2 }
    }

    fn recording(to: &str, value: u64) -> TracedRun {
        let trace = format!(
            r#"{{"id":1,"at":0,"node":"a","event":"spawn","task":3,"site":"src/a.rs:7:9"}}
{{"id":2,"at":0,"node":"a","event":"run","cause":1,"task":3}}
{{"id":3,"at":0,"node":"a","event":"send","cause":2,"to":"{to}","kind":"Put"}}"#
        );
        TracedRun { trace, decisions: vec![decision("x", 1), decision(&format!("a>{to}/link"), value)] }
    }

    #[test]
    fn both_sides_are_described_with_their_decisions() {
        let found = trace_diff(&recording("b", 7), &recording("c", 8)).unwrap();
        assert_eq!((found.line, found.first.drawn.len()), (3, 2));
        let text = found.describe();
        for part in [
            "line 3: node a, task 3 spawned at src/a.rs:7:9",
            "the first run: at 0 ns a sent Put to b",
            "the second run: at 0 ns a sent Put to c",
            "at this point it drew 1 from `x` (decision 0, u64), 7 from `a>b/link`",
            "1 decisions are the same; then 7 from `a>b/link` (decision 0, u64),\n      and 8 from `a>c/link`",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert_eq!(trace_diff(&recording("b", 7), &recording("b", 7)), None);
        let mut longer = recording("b", 7);
        longer.trace.push_str("\n{\"id\":4,\"at\":9,\"node\":\"a\",\"event\":\"exit\",\"task\":3}");
        let found = trace_diff(&recording("b", 7), &longer).unwrap();
        assert_eq!((found.first.words.as_str(), found.decision), ("the run had ended", None));
        assert!(found.second.words.contains("task 3 of a ended"));
    }
}
