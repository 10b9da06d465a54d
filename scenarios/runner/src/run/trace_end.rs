//! Appends to a trace what is only known at the end: the records of the faults, and the history's *dispute*, which
//! consists of the operations that contradict each other and the value that they disagree about.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;

use super::RunRequest;
use crate::faults::log::FaultRecord;
use crate::history::dispute::Dispute;
use crate::outcome::{RunResult, Violation};
use crate::support::nanos;

/// The line of a trace that lists the operations that contradict each other.
#[derive(Serialize)]
struct OrderLine {
    at: u64,
    node: &'static str,
    event: &'static str,
    cause: u64,
    #[serde(flatten)]
    dispute: Dispute,
}

/// Appends one line for each fault. `now` is the end of the run.
pub(super) fn add_faults(trace: Option<&mut Vec<u8>>, faults: &[FaultRecord], now: Duration) {
    let Some(trace) = trace else { return };
    for (id, fault) in (1..).zip(faults) {
        let line = json!({"at": nanos(now), "node": "world", "event": "fault", "cause": 0, "fault": fault.traced(id)});
        trace.extend(format!("{line}\n").bytes());
    }
}

/// Sets the outcome's disputed value, and appends the dispute to the trace, if there is one.
pub(super) fn add_dispute(
    request: &RunRequest,
    outcome: &mut RunResult,
    trace: Option<&mut Vec<u8>>,
    dispute: Option<Dispute>,
) {
    let dispute = if outcome.failures.is_empty() { None } else { dispute };
    outcome.disputed_value = dispute.as_ref().and_then(Dispute::searchable_value);
    let Some(trace) = trace else { return };
    let mut append = |line: serde_json::Value| trace.extend(format!("{line}\n").bytes());
    if let Some(mut dispute) = dispute {
        // The run's main failure may be about something else.
        dispute.is_secondary =
            outcome.failures.len() > 1 && !outcome.violation().is_some_and(Violation::is_of_history);
        // Whether this run has searched its messages and files for the disputed value.
        dispute.is_searched =
            request.outputs.follows.is_some() && request.outputs.follows == outcome.disputed_value;
        append(json!(OrderLine { at: outcome.at_ns, node: "world", event: "order", cause: 0, dispute }));
    }
}
