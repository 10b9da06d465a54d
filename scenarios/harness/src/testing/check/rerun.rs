//! Reruns a test in a fresh process.
//!
//! A world with linked processes needs a fork for each seed. Forking the test binary directly is
//! unreliable: its other threads may hold locks, and its addresses, from which some crates derive
//! random numbers, differ on every launch. So the test re-executes its binary with fixed addresses
//! and only this test selected, and reports the child's result. Failures of other worlds are
//! repeated in such a child too.
//!
//! The child identifies the `check` call by its thread name, which is unambiguous only for the main
//! thread and test threads. For a call on any other thread, or one whose [inputs](super::inputs)
//! may differ in the child, the seeds run in forks of the original process instead.

use std::cell::Cell;
use std::io::Write;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use stormglass_sim::guard;

use super::call::CheckCall;
use super::{CALL_VARIABLE, CheckProgress, REQUEST_VARIABLE, failure_message, forked};
use crate::outcome::{RunResult, ViolationKind};
use crate::runner::TestHost;
use crate::testing::tally;

/// What the child needs to run a call of `check` for its parent.
#[derive(Serialize, Deserialize)]
struct RerunRequest {
    call: CheckCall,
    /// The parent's tally so far, and its seeds, since `Seeds::fresh` would draw others in the child.
    progress: CheckProgress,
    /// The outcome of the first seed that failed or needed a fork in the parent.
    first: Option<RunResult>,
}

/// Marks around the child's output during the call. On stderr, any failure message follows the end mark.
const BEGIN: &str = "\u{2}stormglass\n";
const END: &str = "\u{3}stormglass\n";

thread_local! {
    /// Whether a child has made other `check` calls than this test. If so, no further child is started.
    static CHILD_DIVERGED: Cell<bool> = const { Cell::new(false) };
}

/// Handles a `check` call in the child. A call before the requested one returns the result that it had in the parent.
/// The requested call runs, and then the process exits. Returns `None` in the parent and on other threads.
pub(super) fn follow_request(call: &CheckCall, host: TestHost<'_>) -> Option<Result<(), String>> {
    let request: RerunRequest = serde_json::from_str(&std::env::var(REQUEST_VARIABLE).ok()?).ok()?;
    if request.call.thread != call.thread {
        return None;
    }
    if let Some(earlier) = request.call.earlier.get(call.number()) {
        return Some(earlier.clone().map_or(Ok(()), Err));
    }
    // The child has reached another call than its parent, which notices that from the missing `BEGIN`.
    if request.call != *call {
        std::process::exit(0);
    }
    answer(&request, host)
}

struct RerunOutput {
    output: String,
    errors: String,
    result: Result<(), String>,
}

impl RerunOutput {
    /// Prints the child's output, and returns its result.
    fn accept(self) -> Result<(), String> {
        print!("{}", self.output);
        for line in self.errors.lines() {
            if line.starts_with(tally::PREFIX) { tally::show_line(line) } else { eprintln!("{line}") }
        }
        self.result
    }
}

/// Has a child continue `call` after the run `first`. Returns `None` if a child cannot find the same call.
fn run_in_child(
    call: &CheckCall,
    progress: &CheckProgress,
    first: Option<&RunResult>,
) -> Result<Option<RerunOutput>, String> {
    let is_child = std::env::var_os(CALL_VARIABLE).is_some();
    if is_child || call.inputs.is_none() || CHILD_DIVERGED.get() || !call.is_unambiguous() {
        return Ok(None);
    }
    let mut command =
        Command::new(std::env::current_exe().map_err(|error| format!("no path of this program: {error}"))?);
    match call.test() {
        Some(test) => command.args([test, "--exact", "--include-ignored", "--nocapture", "--test-threads=1"]),
        None => command.args(std::env::args_os().skip(1)),
    };
    let request = RerunRequest { call: call.clone(), progress: progress.clone(), first: first.cloned() };
    let request = serde_json::to_string(&request).map_err(|error| error.to_string())?;
    command.env(CALL_VARIABLE, call.number().to_string()).env(REQUEST_VARIABLE, request).stdin(Stdio::null());
    let output = guard::with_fixed_addresses(|| command.output()).unwrap_or_else(|| command.output());
    let output = output.map_err(|error| format!("cannot start this program once more: {error}"))?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if !stderr.contains(BEGIN) {
        CHILD_DIVERGED.set(true);
        return Ok(None);
    }
    // Another thread of the same name may have called `check` meanwhile.
    if !call.is_unambiguous() {
        return Ok(None);
    }
    let (errors, Some(message)) = between_marks(&stderr) else {
        let status = output.status;
        return Err(format!("the program that repeats the test ended early ({status}):\n{stdout}{stderr}"));
    };
    let result = if message.is_empty() { Ok(()) } else { Err(message.to_owned()) };
    let (output, _) = between_marks(&stdout);
    Ok(Some(RerunOutput { output: output.to_owned(), errors: errors.to_owned(), result }))
}

/// Continues a call after a seed has failed or asked for a fork: in a child if possible, or else in forks.
pub(super) fn continue_after(
    call: &CheckCall,
    progress: &CheckProgress,
    first: &RunResult,
    host: TestHost<'_>,
) -> Result<(), String> {
    let failure = Err(failure_message(first));
    let is_test = call.test().is_some();
    if is_test {
        match run_in_child(call, progress, Some(first)) {
            // The same failure again, whose output is already printed.
            Ok(Some(repeated)) if repeated.result == failure => return failure,
            Ok(Some(repeated)) => return repeated.accept(),
            Err(error) if first.lacks_isolation() => return Err(error),
            Ok(None) | Err(_) => {}
        }
    }
    // Find out whether a panic was only due to a missing tokio runtime, which a fork can provide.
    let first = match first.violation_kind() {
        Some(ViolationKind::Panic) => forked::examine(first, host),
        _ => first.clone(),
    };
    // A program that is not a test may have other side effects, so it is re-executed only if it needs a fork.
    if !first.lacks_isolation() {
        return failure;
    }
    if !is_test && let Some(repeated) = run_in_child(call, progress, Some(&first))? {
        return repeated.accept();
    }
    forked::check_with_captured_output(&first, progress, host)
}

/// Repeats a passing seed in a fresh process, since the failure to replay may occur only there.
pub(super) fn confirm_pass(call: &CheckCall, progress: CheckProgress) -> Result<(), String> {
    if call.test().is_none() {
        return Ok(());
    }
    match run_in_child(call, &progress, None) {
        Ok(Some(repeated)) if repeated.result.is_err() => repeated.accept(),
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "The seed holds here, but the failure may need a program of its own, and the seed could not run there: {error}"
        )),
    }
}

/// Returns what was printed between the marks, and what follows the second one.
fn between_marks(text: &str) -> (&str, Option<&str>) {
    let text = text.split_once(BEGIN).map_or("", |(_, text)| text);
    text.rsplit_once(END).map_or((text, None), |(text, result)| (text, Some(result)))
}

/// In the child: runs the requested call of `check`, reports its result, and exits.
fn answer(request: &RerunRequest, host: TestHost<'_>) -> ! {
    print!("{BEGIN}");
    eprint!("{BEGIN}");
    let result = match &request.first {
        Some(first) => forked::check_after(first, &request.progress, host),
        None => forked::check(request.progress.clone(), host),
    };
    let message = result.err().unwrap_or_default();
    print!("{END}");
    eprint!("{END}{message}");
    // The parent notices incomplete output.
    let _ = std::io::stdout().flush();
    std::process::exit(0)
}
