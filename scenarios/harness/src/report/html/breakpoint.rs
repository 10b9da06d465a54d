//! Chooses the server and the time at which to debug a failure.

use super::trail::answering_server;
use super::{EventKind, ParsedRun};
use crate::outcome::{RunResult, Verdict};
use crate::support::{printable, shell_word};

/// How long before a failure the debugger stops, in nanoseconds. A server has then not yet taken its last input.
const LEAD: u64 = 1_000_000;

/// Returns the options of `debug` that stop the server before its wrong answer, its assertion or its crash.
pub(super) fn debug_options(run: &ParsedRun<'_>, outcome: Option<&RunResult>) -> Option<String> {
    outcome.filter(|run| cfg!(target_os = "linux") && run.verdict == Verdict::Safety)?;
    let ParsedRun { trace, past, .. } = run;
    // For a violated history, stop at the call of the first wrong read, or else of the operation at fault.
    let (node, at) = match &past.explained {
        Some(explained) => {
            let mut reads = explained.dispute.disputed.iter().flat_map(|value| &value.reads);
            let wrong = reads
                .find(|reading| reading.is_first_wrong)
                .and_then(|reading| explained.spans.get(&reading.operation));
            let operation = &run.spans[*wrong.unwrap_or(&explained.culprit)];
            (answering_server(run, operation)?, trace.events[operation.first].at)
        }
        None => {
            // The failure may have been noticed long after the node's last step.
            let last = trace.events[..=past.end]
                .iter()
                .rfind(|event| event.node == past.node && event.kind == EventKind::Run)?;
            (past.node, last.at.saturating_sub(LEAD))
        }
    };
    let millis = at / 1_000_000;
    let time =
        if millis == 0 { String::new() } else { format!(" --at {}.{:03}s", millis / 1000, millis % 1000) };
    // Node 0 is the test itself.
    (node != 0).then(|| printable(&format!("--node {}{time}", shell_word(&trace.nodes[node]))))
}
