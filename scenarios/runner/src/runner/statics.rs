//! Decides by experiments whether a run has passed only because a static variable survived the restart of a native node.
//!
//! That a node has changed a variable proves nothing, since it may be a cache, or the test's way to observe the node. So
//! the run is repeated with a copy for each node, which a restart resets. A failure of this repetition counts only if a
//! *control*, with the same copies and without the reset, passes.

use std::sync::OnceLock;

use stormglass_sim::activity::{PrivateStatics, watch_statics};

use crate::outcome::{Clue, RunResult, Verdict};
use crate::run::RunRequest;
use crate::run::mode::{Need, RunAttempt};

/// The crates whose variables are watched: that of a test program, and the library of its package. Dependencies are
/// left alone, since they hold the state of runtimes and loggers, which the test shares with its nodes.
pub static CRATES_UNDER_TEST: OnceLock<Vec<String>> = OnceLock::new();

pub(super) fn watch() {
    if let Some(crates) = CRATES_UNDER_TEST.get() {
        watch_statics(&Vec::from_iter(crates.iter().map(String::as_str)));
    }
}

/// Returns whether a run has had no failure, up to its end or to the event at which `shrink` gives it up.
pub(super) fn has_passed(request: &RunRequest, result: &RunResult) -> bool {
    result.verdict == Verdict::Holds || request.limits.max_events.is_some_and(|max| result.events >= max)
}

/// The result of an experiment.
#[derive(PartialEq)]
enum ResetResult {
    Passes,
    Fails,
    /// An initialiser has run again, and panicked. It sets up something that the reset does not cover, such as a logger.
    InitialisesTwice,
    Unclear,
}

impl ResetResult {
    fn of(request: &RunRequest, attempt: &RunAttempt) -> ResetResult {
        let RunAttempt { result, need, .. } = attempt;
        match result.verdict {
            // A run without a digest has lost its process, which a reference to the copy of another node can cause.
            _ if result.digest.is_none() || !matches!(need, None | Some(Need::MaybeRuntime)) => {
                ResetResult::Unclear
            }
            _ if attempt.has_panic_in_initialiser => ResetResult::InitialisesTwice,
            _ if has_passed(request, result) => ResetResult::Passes,
            Verdict::Safety | Verdict::Liveness => ResetResult::Fails,
            _ => ResetResult::Unclear,
        }
    }
}

/// Returns whether a run has passed only because some of the `survivors` were not reset. If so, `request` gains their
/// reset. `attempt` must use a fork.
pub(super) fn lacks_reset(
    request: &mut RunRequest,
    survivors: &[String],
    mut attempt: impl FnMut(&RunRequest) -> Option<RunAttempt>,
) -> bool {
    if survivors.is_empty() || request.recipe.rehearsal.is_some() {
        return false;
    }
    let mut experiment = |names: &[String], resets| {
        let mut request = request.without_files();
        request.attempt.private_statics = Some(PrivateStatics { names: names.to_vec(), resets });
        request.attempt.is_experiment = true;
        attempt(&request).map_or(ResetResult::Unclear, |attempt| ResetResult::of(&request, &attempt))
    };
    if experiment(survivors, true) == ResetResult::Passes {
        return false;
    }
    // If a control fails, the test shares this variable on purpose.
    let mut names = survivors.to_vec();
    names.retain(|name| {
        let name = std::slice::from_ref(name);
        experiment(name, false) == ResetResult::Passes
            && experiment(name, true) != ResetResult::InitialisesTwice
    });
    let is_needed = !names.is_empty()
        && experiment(&names, false) == ResetResult::Passes
        && experiment(&names, true) == ResetResult::Fails;
    request.attempt.private_statics = is_needed.then_some(PrivateStatics { names, resets: true });
    is_needed
}

/// Names the variables in the result of a run that has failed with copies of them.
pub(super) fn add_clue(result: &mut RunResult, statics: &PrivateStatics) {
    if result.verdict.is_failure() {
        let what = format!("a restarted node loses its static variables: {}", statics.names.join(", "));
        let since = "keep a node's state on its disk, and the test's in a value that the node captures";
        result.clues.insert(0, Clue { what, since: since.to_owned(), is_relevant: true });
    }
}
