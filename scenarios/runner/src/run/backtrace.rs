//! Adds a panic's backtrace to the failure report if the `RUST_BACKTRACE` variable is set.

use stormglass_sim::{Finding, FindingKind};

use super::RunRequest;
use crate::outcome::{RunResult, ViolationKind};
use crate::story::StoryDefinition;

const MAX_SHOWN_LINES: usize = 120;

/// Returns whether a run captures backtraces. Capturing one takes longer than most runs, so a test does it
/// only when it repeats a failure with a trace.
pub(super) fn is_captured(story: &StoryDefinition, request: &RunRequest) -> bool {
    request.attempt.captures_stacks
        || request.attempt.resets_one_static()
        || story.rules.is_test && request.outputs.trace.is_some() && is_requested()
}

fn is_requested() -> bool {
    std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0")
}

/// Returns whether a panic has come from the function that initialises a `Once` or a lazy value.
pub(super) fn has_panic_in_initialiser(findings: &[Finding]) -> bool {
    let panics = findings.iter().filter(|finding| finding.kind == FindingKind::Panic);
    let mut backtraces = panics.filter_map(|panic| panic.backtrace.as_deref());
    backtraces.any(|frames| frames.contains("sync::once::") || frames.contains("once_cell::"))
}

/// Appends the backtrace to the witness of a run that has failed with a panic.
pub(super) fn append(outcome: &mut RunResult, findings: &[Finding]) {
    let mut violations = outcome.failures.iter_mut().map(|failure| &mut failure.violation);
    let Some(violation) = violations.find(|it| it.kind() == ViolationKind::Panic) else { return };
    let panic = findings.iter().find(|finding| finding.kind == FindingKind::Panic);
    let backtrace = panic.and_then(|panic| panic.backtrace.as_deref()).unwrap_or_default();
    if backtrace.is_empty() || !is_requested() {
        return;
    }
    // Keep only the frames between std's two markers, which drops panic handling and thread startup.
    let frames = backtrace.split_once("__rust_end_short_backtrace").map_or(backtrace, |(_, rest)| rest);
    let lines = frames.lines().skip(1).skip_while(|line| line.trim_start().starts_with("at "));
    let lines = lines.take_while(|line| !line.contains("__rust_begin_short_backtrace"));
    violation.witness.push_str("\n| thread backtrace:");
    violation.witness.extend(lines.take(MAX_SHOWN_LINES).flat_map(|line| ["\n| ", line]));
}
