//! Runs the seeds of a `check` call, each in its own fork of this program.

use std::io::{Read, Seek};

use stormglass_sim::{Seed, guard};

use super::{CheckProgress, RunSeed, failure_message};
use crate::outcome::RunResult;
use crate::run::fork::{self, ForkedRuns};
use crate::run::{ExecutionMode, RunAttempt, mode};
use crate::support::LIKELY_CAUSE;
use crate::testing::tally::fails_test;

/// Runs the seeds until one fails. Returns the message of the failure.
pub(super) fn check(
    mut progress: CheckProgress,
    mut on_threads: bool,
    run: RunSeed<'_>,
) -> Result<(), String> {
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
    let rest = |attempt| {
        check(
            CheckProgress { seeds: progress.seeds.starting_with(seed), ..progress.clone() },
            mode::needs_threads(attempt),
            run,
        )
    };
    if mode::needs_fork(first) {
        return rest(first);
    }
    let silently = |seed, mode| {
        fork::silence();
        run(seed, mode)
    };
    let second = in_forks(seed, &silently, |forks| forks.on_tasks());
    let place = |outcome: &RunResult| outcome.violation().and_then(|violation| violation.place.clone());
    let message = failure_message(first);
    match mode::needs_fork(&second) {
        // The first run failed at the very place that needs a fork or threads, so that failure does not count.
        true if place(first).is_some() && place(first) == place(&second) => return rest(&second),
        // The fork has failed too, in the same way or in another.
        false if failure_message(&second) == message => return Err(message),
        false if fails_test(&second) => return Err(repeat(&second, false, run)),
        // The failure has not repeated. Try all seeds in forks, at first without a thread per task.
        _ => check(progress.clone(), false, run)?,
    }
    Err(format!(
        "{message}\n  This does not repeat: in a program of its own the seed holds. Something outlives a run, such as a \
         static variable or what the test shares with its worlds, or code uses addresses, time or random numbers from \
         outside of the world{LIKELY_CAUSE}"
    ))
}

/// Continues the check in forks of this process, after a seed turned out to need a fork. The forks
/// write their output to a file, since output captured inside a fork is lost when the fork exits.
pub(super) fn check_here(
    first: &RunResult,
    progress: &CheckProgress,
    run: RunSeed<'_>,
) -> Result<(), String> {
    let Ok(mut file) = tempfile::tempfile() else { return check_after(first, progress, run) };
    let result = check_after(first, progress, &|seed, mode| {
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

fn in_forks(seed: Seed, run: RunSeed<'_>, f: impl FnOnce(ForkedRuns<'_>) -> RunResult) -> RunResult {
    let lost = |verdict, violation| RunResult::lost("", seed.0, None, verdict, violation);
    f(ForkedRuns { launch: &|fork| fork.launch(&|mode| run(seed, mode)), lost: &lost })
}
