//! Recognises the runs that ended because the platform lacks something. They say nothing about the system.

use stormglass_sim::guard;
use stormglass_sim::process::{NO_EXECUTABLES, NO_PROCESSES};

use crate::outcome::{Failure, RunResult, Verdict, Violation, ViolationKind};

/// Parts of the messages with which tokio panics when it has no runtime.
const RUNTIME_PANICS: [&str; 2] = ["context of a Tokio", "context of Tokio"];

const NO_RUNTIME: &str = "code that needs tokio's runtime runs only on Linux. Use `stormglass_sim::time`, `net` \
    and `task` instead, or run this test on Linux, for example in a container or in WSL 2";

/// If a run ended because the platform lacks a feature, replaces its failures by one that names the feature.
pub(super) fn explain(outcome: RunResult) -> RunResult {
    let Some(why) = outcome.violation().and_then(missing_feature) else { return outcome };
    let violation = Violation::new(ViolationKind::Unsupported.name(), "the platform can run the story", why);
    outcome.with_failures(vec![Failure::new(Verdict::Broken, violation)])
}

fn missing_feature(violation: &Violation) -> Option<String> {
    let says = |text: &&str| violation.witness.contains(text);
    match violation.kind() {
        ViolationKind::Refused => [NO_PROCESSES, NO_EXECUTABLES].into_iter().find(says).map(str::to_owned),
        // On platforms where the guard intercepts libc, the seed is retried with a runtime instead.
        ViolationKind::Panic if !guard::COVERED && RUNTIME_PANICS.iter().any(says) => {
            let place = violation.place.as_ref().map(|place| format!(" (called at {place})"));
            Some(format!("{NO_RUNTIME}{}", place.unwrap_or_default()))
        }
        _ => None,
    }
}

/// Returns what the platform lacks, if that has ended the run.
pub fn reason(outcome: &RunResult) -> Option<&str> {
    let violation = outcome.violation().filter(|violation| violation.kind() == ViolationKind::Unsupported)?;
    Some(&violation.witness)
}
