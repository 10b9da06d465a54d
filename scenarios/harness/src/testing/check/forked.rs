//! Runs the seeds of a `check` call, each in its own fork of this program, so that no run sees the global state of
//! another. In a fork all tasks share one thread at first. Once a seed needs a thread per task, later ones get that.

use std::io::{Read, Seek};

use stormglass_sim::{Seed, guard};

use super::{CheckProgress, RunSeed, failure_message};
use crate::outcome::RunResult;
use crate::run::fork::{self, ForkedRuns};
use crate::run::{ExecutionMode, RunAttempt, mode};
use crate::support::LIKELY_CAUSE;
use crate::testing::tally::fails_test;

/// Runs the seeds until one fails. Returns the message of the failure.
pub(super) fn check(progress: CheckProgress, run: RunSeed<'_>) -> Result<(), String> {
    let on_threads = false;
    check_seeds(progress, on_threads, run)
}

fn check_seeds(mut progress: CheckProgress, mut on_threads: bool, run: RunSeed<'_>) -> Result<(), String> {
    for seed in progress.seeds.iter() {
        let outcome = in_forks(seed, run, |forks| forks.as_needed(&mut on_threads));
        if fails_test(&outcome) {
            return Err(repeat(&outcome, on_threads, run));
        }
        progress.tally.count(&outcome);
    }
    progress.finish()
}

/// Continues in forks after `first`, a run outside of a fork, has failed or asked for a fork. If its failure does not
/// repeat in a fork, all seeds run again, so that a reproducible failure is reported instead.
pub(super) fn check_after(
    first: &RunResult,
    progress: &CheckProgress,
    run: RunSeed<'_>,
) -> Result<(), String> {
    let seed = Seed(first.seed);
    let continue_from = |run_that_needs_fork| {
        let rest = CheckProgress { seeds: progress.seeds.starting_with(seed), ..progress.clone() };
        check_seeds(rest, mode::needs_threads(run_that_needs_fork), run)
    };
    if mode::needs_fork(first) {
        return continue_from(first);
    }
    let silently = |seed, mode| {
        fork::silence();
        run(seed, mode)
    };
    let second = in_forks(seed, &silently, |forks| forks.on_tasks());
    let place = |outcome: &RunResult| outcome.violation().and_then(|violation| violation.place.clone());
    let message = failure_message(first);
    if mode::needs_fork(&second) {
        // If the first run failed at the very place that needs a fork or threads, that failure does not count.
        if place(first).is_some() && place(first) == place(&second) {
            return continue_from(&second);
        }
    } else if failure_message(&second) == message {
        return Err(message);
    } else if fails_test(&second) {
        let on_threads = false;
        return Err(repeat(&second, on_threads, run));
    }
    check(progress.clone(), run)?;
    Err(format!(
        "{message}\n  This does not repeat: in a program of its own the seed holds. Something outlives a run, such as a \
         static variable or what the test shares with its worlds, or code uses addresses, time or random numbers from \
         outside of the world{LIKELY_CAUSE}"
    ))
}

/// Like `check_after`, in a process whose output the test runner captures. What is captured inside a fork is lost, so
/// the forks write to a file, which is printed in the end.
pub(super) fn check_with_captured_output(
    first: &RunResult,
    progress: &CheckProgress,
    run: RunSeed<'_>,
) -> Result<(), String> {
    let Ok(mut file) = tempfile::tempfile() else { return check_after(first, progress, run) };
    let result = check_after(first, progress, &|seed, mode| {
        // A probe only repeats a run to examine its panic.
        if !matches!(mode, ExecutionMode::Probe { .. }) {
            fork::redirect_output(&file);
        }
        guard::without_capture(|| run(seed, mode))
    });
    let mut output = Vec::new();
    match file.rewind().and_then(|()| file.read_to_end(&mut output)) {
        Ok(_) => print!("{}", String::from_utf8_lossy(&output)),
        Err(error) => eprintln!("stormglass: the output of the seeds cannot be read: {error}"),
    }
    result
}

/// Returns the attempt's outcome, changed to `NeedsThreads` if it panicked for lack of a tokio runtime.
pub(super) fn examine(attempt: RunAttempt, run: RunSeed<'_>) -> RunResult {
    in_forks(Seed(attempt.outcome.seed), run, |forks| forks.examine(attempt))
}

/// Reruns a failed seed. Returns its failure message, with a warning if the second run differs.
fn repeat(outcome: &RunResult, mut on_threads: bool, run: RunSeed<'_>) -> String {
    let second = in_forks(Seed(outcome.seed), run, |forks| forks.as_needed(&mut on_threads));
    let mut message = failure_message(outcome);
    if (second.digest, second.verdict) != (outcome.digest, outcome.verdict) {
        message.push_str(
            "\n  This does not repeat: a second run of the seed was different. Some code gets time, random numbers or \
             an order from outside of the world",
        );
        message.push_str(LIKELY_CAUSE);
    }
    message
}

/// Calls `act` with a launcher that forks this process for each run of `seed`.
fn in_forks(seed: Seed, run: RunSeed<'_>, act: impl FnOnce(ForkedRuns<'_>) -> RunResult) -> RunResult {
    let lost = |verdict, violation| RunResult::lost("", seed.0, None, verdict, violation);
    act(ForkedRuns { launch: &|fork| fork.launch(&|mode| run(seed, mode)), lost: &lost })
}
