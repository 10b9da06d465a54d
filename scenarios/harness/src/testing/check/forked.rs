//! Runs the seeds of a `check` call, each in its own fork of this program, so that no run sees the global state of
//! another. In a fork all tasks share one thread at first. Once a seed needs a thread per task, later ones get that.

use std::io::{Read, Seek};

use stormglass_sim::Seed;

use super::{CheckProgress, failure_message, run_seed};
use crate::outcome::RunResult;
use crate::runner::{Runner, TestHost};
use crate::support::LIKELY_CAUSE;
use crate::testing::tally::fails_test;

/// Runs the seeds until one fails. Returns the message of the failure.
pub(super) fn check(mut progress: CheckProgress, host: TestHost<'_>) -> Result<(), String> {
    let mut runner = Runner::new(TestHost { uses_forks: true, ..host });
    progress.run(&mut runner).map_or_else(|| progress.finish(), |failed| Err(repeat(&failed, runner)))
}

/// Continues in forks after `first`, a run outside of a fork, has failed or asked for a fork. If its failure does not
/// repeat in a fork, all seeds run again, so that a reproducible failure is reported instead.
pub(super) fn check_after(
    first: &RunResult,
    progress: &CheckProgress,
    host: TestHost<'_>,
) -> Result<(), String> {
    let rest = CheckProgress { seeds: progress.seeds.starting_with(Seed(first.seed)), ..progress.clone() };
    if first.lacks_isolation() {
        return check(rest, host.providing_for(first));
    }
    let (second, message) = (examine(first, host), failure_message(first));
    let place = |outcome: &RunResult| outcome.violation().and_then(|violation| violation.place.clone());
    if second.lacks_isolation() {
        // If the first run failed at the very place that needs a fork or threads, that failure does not count.
        if place(first).is_some() && place(first) == place(&second) {
            return check(rest, host.providing_for(&second));
        }
    } else if failure_message(&second) == message {
        return Err(message);
    } else if fails_test(&second) {
        return Err(repeat(&second, Runner::new(TestHost { uses_forks: true, ..host })));
    }
    check(progress.clone(), host)?;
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
    host: TestHost<'_>,
) -> Result<(), String> {
    let Ok(mut file) = tempfile::tempfile() else { return check_after(first, progress, host) };
    let result = check_after(first, progress, TestHost { log: Some(&file), ..host });
    let mut output = Vec::new();
    match file.rewind().and_then(|()| file.read_to_end(&mut output)) {
        Ok(_) => print!("{}", String::from_utf8_lossy(&output)),
        Err(error) => eprintln!("stormglass: the output of the seeds cannot be read: {error}"),
    }
    result
}

/// Repeats a failed run silently in a fork, which also shows whether it has only lacked threads.
pub(super) fn examine(failed: &RunResult, host: TestHost<'_>) -> RunResult {
    run_seed(&mut Runner::new(TestHost { uses_forks: true, only_examines: true, ..host }), Seed(failed.seed))
}

/// Reruns a failed seed. Returns its failure message, with a warning if the second run differs.
fn repeat(outcome: &RunResult, mut runner: Runner<TestHost<'_>>) -> String {
    let (second, message) = (run_seed(&mut runner, Seed(outcome.seed)), failure_message(outcome));
    if (second.digest, second.verdict) == (outcome.digest, outcome.verdict) {
        return message;
    }
    format!(
        "{message}\n  This does not repeat: a second run of the seed was different. Some code gets time, random numbers or \
         an order from outside of the world{LIKELY_CAUSE}"
    )
}
