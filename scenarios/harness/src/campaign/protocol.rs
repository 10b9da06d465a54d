//! Builds the command line of a worker process, and defines the markers that set its messages apart from other output.

use std::path::Path;
use std::process::Command;

use super::limits::Limits;
use crate::support::os;
use crate::support::test_program::pass_arguments;

/// Begins every message from a worker on stdout, where the code under test may print too, even without a newline.
pub(super) const MARK: &str = "\u{1}stormglass ";

/// A worker sends this first. If it exits without having sent it, it has failed to start.
pub(super) const READY: &str = "ready";

/// A worker sends this, followed by the index of the request, when a run exceeds its CPU time.
pub(super) const HUNG: &str = "hung ";

/// A worker sends this while a run in a fork is overdue, followed by a description of its latest step.
pub(super) const HUNG_IN: &str = "latest step ";

/// A worker sends this, followed by milliseconds, when the run in progress has another timeout than its [`Limits`].
pub(super) const TIMEOUT: &str = "timeout ";

/// A worker sends this before a run's outcome, followed by the CPU time of the run's executables as JSON.
pub(super) const COSTS: &str = "costs ";

/// A worker sends this before the outcome of a batch's last run, followed by the tally of the passes before it.
pub(super) const PASSED: &str = "passed ";

/// Ends the line on stderr after which the output of the next run follows. It does not contain [`MARK`],
/// since the code under test may redirect both streams into one pipe.
pub(super) const RUN_BEGINS: &str = "\u{2}stormglass begins";

/// Returns the command that starts a build of this program as a worker.
pub(super) fn command(program: &Path, limits: Limits) -> Command {
    // Begin with the words that this program needs before a subcommand of Stormglass, if any.
    let mut arguments = crate::support::prefix::prefix().to_vec();
    arguments.extend(["worker".into(), format!("--memory={}", limits.memory).into()]);
    arguments.extend(limits.timeout.map(|time| format!("--cpu-limit={}ms", time.as_millis().max(1)).into()));
    if limits.any_addresses {
        arguments.push("--any-addresses".into());
    }
    let mut command = Command::new(program);
    pass_arguments(&mut command, &arguments);
    // Tell the worker where to record what it reads from the host, and which recorded inputs to replay.
    crate::run::inputs::pass_to(&mut command);
    os::pass_program_name(&mut command);
    command
}
