//! Chooses the server and the time at which to debug a failure.

use super::trail::answering_server;
use super::{EventKind, ParsedRun, TEST_NODE};
use crate::outcome::{RunResult, Verdict};
use crate::support::{printable, shell_word};

/// How long before a failure the debugger stops, in nanoseconds. A server has then not yet taken its last input.
const LEAD: u64 = 1_000_000;

/// Returns the options of `debug` that stop the server before its wrong answer, its assertion or its crash.
pub(super) fn debug_options(run: &ParsedRun<'_>, outcome: Option<&RunResult>) -> Option<String> {
    if !cfg!(target_os = "linux") || outcome?.verdict != Verdict::Safety {
        return None;
    }
    let ParsedRun { trace, failure, .. } = run;
    // For a violated history, stop at the call of the first wrong read, or else of the operation at fault.
    let (node, at) = match &failure.dispute {
        Some(dispute) => {
            let mut reads = dispute.evidence.disputed.iter().flat_map(|value| &value.reads);
            let wrong_read = reads.find(|read| read.is_first_wrong);
            let span = wrong_read.and_then(|read| dispute.span_of.get(&read.operation));
            let operation = &run.spans[*span.unwrap_or(&dispute.culprit)];
            (answering_server(run, operation)?, trace.at(operation.first))
        }
        None => {
            // The failure may have been noticed long after the node's last step.
            let mut earlier = trace.events[..=failure.event].iter();
            let last = earlier.rfind(|event| event.node == failure.node && event.kind == EventKind::Run)?;
            (failure.node, last.at.saturating_sub(LEAD))
        }
    };
    let millis = at / 1_000_000;
    let time =
        if millis == 0 { String::new() } else { format!(" --at {}.{:03}s", millis / 1000, millis % 1000) };
    (node != TEST_NODE).then(|| printable(&format!("--node {}{time}", shell_word(&trace.nodes[node]))))
}
