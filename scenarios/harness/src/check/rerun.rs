//! Reruns of a test in a fresh process.
//!
//! A world with processes needs a fork of this process for each seed. A test program has other threads, which
//! may hold locks while it forks, and other addresses in each run, from which some crates derive random
//! numbers. So the test executes its own binary again, with fixed addresses and only this test, and reports
//! the child's result. A failure of any other world is repeated there, too.
//!
//! That program finds the call by the name of its thread, which must be the main thread or that of a test. A call on any other
//! thread could be mistaken for another one, so its seeds run in forks of this program.

use std::cell::Cell;
use std::io::Write;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use stormglass_sim::{Seed, guard};

use super::call::Call;
use super::{Run, failure_message};
use crate::fork;
use crate::outcome::{Outcome, Verdict};
use crate::seeds::Seeds;

/// The variable that marks a program which another one has started. It has the number of the call to run.
const CALL: &str = "STORMGLASS_CHECK_CALL";

/// The variable with a [`Request`].
const REQUEST: &str = "STORMGLASS_CHECK_REQUEST";

/// What the child needs to run a call of `check` for its parent.
#[derive(Serialize, Deserialize)]
struct Request {
    call: Call,
    /// The seeds to run, since [`Seeds::fresh`] would draw others in the child.
    seeds: Seeds,
    /// Whether the nodes need threads.
    on_threads: bool,
    /// The message of the failure to repeat.
    expected: Option<String>,
}

/// Marks around the child's output during the call. The result follows the end mark.
const BEGIN: &str = "\u{2}stormglass\n";
const END: &str = "\u{3}stormglass\n";

/// What the other program prints instead of these if it arrives at another call.
const OTHER_CALL: &str = "\u{4}stormglass\n";

/// What the test harness prints if the name of a thread is that of a test.
const ONE_TEST: &str = "running 1 test";

thread_local! {
    /// Whether a run on this thread depended on more than its seed.
    static NEEDS_FORKS: Cell<bool> = const { Cell::new(false) };
}

/// In a program that another one has started for a call on this thread: returns the result that an earlier call had there,
/// and answers at that call, which ends the program. Returns `None` in all other cases.
pub(super) fn follow_request(call: &Call, run: Run<'_>) -> Option<Result<(), String>> {
    let request: Request = serde_json::from_str(&std::env::var(REQUEST).ok()?).ok()?;
    if request.call.thread != call.thread {
        return None;
    }
    if let Some(earlier) = request.call.earlier.get(call.number()) {
        return Some(earlier.clone().map_or(Ok(()), Err));
    }
    if request.call != *call {
        eprint!("{OTHER_CALL}");
        std::process::exit(0);
    }
    answer(&request, run)
}

/// Returns whether seeds must run in fresh processes, because an earlier run on this thread depended on more
/// than its seed.
pub(super) fn needs_forks() -> bool {
    NEEDS_FORKS.get()
}

/// The output and the result of a child.
struct Rerun {
    output: String,
    errors: String,
    result: Result<(), String>,
}

impl Rerun {
    /// Prints the child's output, and returns its result.
    fn accept(self) -> Result<(), String> {
        print!("{}", self.output);
        eprint!("{}", self.errors);
        self.result
    }
}

impl Request {
    fn new(call: &Call, seeds: Seeds, on_threads: bool) -> Request {
        Request { call: call.clone(), seeds, on_threads, expected: None }
    }
}

/// Starts this test in a new program, which runs the request. Returns `None` if no such program can find the call.
fn run_again(request: &Request) -> Result<Option<Rerun>, String> {
    let call = &request.call;
    // A program that was started again starts no further one.
    if !call.is_unambiguous() || std::env::var_os(CALL).is_some() {
        return Ok(None);
    }
    let mut command =
        Command::new(std::env::current_exe().map_err(|error| format!("no path of this program: {error}"))?);
    match call.test() {
        Some(test) => command.args([test, "--exact", "--include-ignored", "--nocapture", "--test-threads=1"]),
        None => command.args(std::env::args_os().skip(1)),
    };
    let request = serde_json::to_string(request).map_err(|error| error.to_string())?;
    command.env(CALL, call.number().to_string()).env(REQUEST, request).stdin(Stdio::null());
    let output = guard::with_fixed_addresses(|| command.output()).unwrap_or_else(|| command.output());
    let output = output.map_err(|error| format!("cannot start this program once more: {error}"))?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let is_no_test = call.test().is_some() && !stdout.contains(ONE_TEST);
    // Another thread of the same name may have arrived meanwhile.
    if is_no_test || stderr.contains(OTHER_CALL) || !call.is_unambiguous() {
        return Ok(None);
    }
    let (errors, result) = between(&stderr);
    let result = match result {
        Some("") => Ok(()),
        Some(message) => Err(message.to_owned()),
        None => {
            let status = output.status;
            return Err(format!(
                "the program that repeats the test ended early ({status}):\n{stdout}{stderr}"
            ));
        }
    };
    Ok(Some(Rerun { output: between(&stdout).0.to_owned(), errors: errors.to_owned(), result }))
}

/// Runs the seeds of a call in forks: of another program if that can find the call, otherwise of this one.
pub(super) fn check_again(call: &Call, seeds: Seeds, on_threads: bool, run: Run<'_>) -> Result<(), String> {
    let request = Request::new(call, seeds, on_threads);
    run_again(&request)?.map_or_else(|| check_in_forks(&request, run), Rerun::accept)
}

/// Repeats a failed seed in a fresh process, and returns its failure there. If it holds there, all seeds run
/// in fresh processes, so that only reproducible failures are reported.
pub(super) fn confirm(call: &Call, seeds: Seeds, seed: Seed, message: String) -> Result<(), String> {
    // A program that is no test may do more than this call.
    if call.test().is_none() {
        return Err(message);
    }
    let request =
        Request { expected: Some(message.clone()), ..Request::new(call, Seeds::one(seed.0), false) };
    let Ok(Some(repeated)) = run_again(&request) else { return Err(message) };
    if repeated.result.as_ref().err() == Some(&message) {
        return Err(message);
    }
    NEEDS_FORKS.set(true);
    if repeated.result.is_err() {
        return repeated.accept();
    }
    match run_again(&Request::new(call, seeds, false)) {
        Ok(Some(all)) if all.result.is_err() => all.accept(),
        _ => Err(format!(
            "{message}\n  This does not repeat: in a program of its own the seed holds. Something outlives a run, such as a \
             static variable or what the test shares with its worlds, or code uses addresses, time or random numbers from \
             outside of the world"
        )),
    }
}

/// Repeats a passing seed in a fresh process, since the failure to replay may occur only there.
pub(super) fn confirm_pass(call: &Call, seeds: Seeds) -> Result<(), String> {
    match call.test().map(|_| run_again(&Request::new(call, seeds, false))) {
        Some(Ok(Some(repeated))) if repeated.result.is_err() => repeated.accept(),
        Some(Err(error)) => Err(format!(
            "The seed holds here, but the failure may need a program of its own, and the seed could not run there: {error}"
        )),
        _ => Ok(()),
    }
}

/// Returns what was printed between the marks, and what follows the second one.
fn between(text: &str) -> (&str, Option<&str>) {
    let text = text.split_once(BEGIN).map_or("", |(_, text)| text);
    text.rsplit_once(END).map_or((text, None), |(text, result)| (text, Some(result)))
}

/// In the child: runs the requested call of `check`, reports its result, and exits.
fn answer(request: &Request, run: Run<'_>) -> ! {
    print!("{BEGIN}");
    eprint!("{BEGIN}");
    let message = check_in_forks(request, run).err().unwrap_or_default();
    print!("{END}");
    eprint!("{END}{message}");
    // The parent notices incomplete output.
    let _ = std::io::stdout().flush();
    std::process::exit(0)
}

/// Runs each seed in a fork, until one fails. Returns the message of the failure.
fn check_in_forks(request: &Request, run: Run<'_>) -> Result<(), String> {
    let mut on_threads = request.on_threads;
    for seed in request.seeds.iter() {
        let outcome = run_in_fork(seed, &mut on_threads, run);
        if outcome.verdict == Verdict::Holds {
            continue;
        }
        let mut message = failure_message(&outcome);
        if request.expected.as_ref() == Some(&message) {
            return Err(message);
        }
        let second = run_in_fork(seed, &mut on_threads, run);
        if (second.digest, second.verdict) != (outcome.digest, outcome.verdict) {
            message.push_str(
                "\n  This does not repeat: a second run of the seed was different. Some code gets time, random numbers or \
                 an order from outside of the world",
            );
        }
        return Err(message);
    }
    Ok(())
}

fn run_in_fork(seed: Seed, on_threads: &mut bool, run: Run<'_>) -> Outcome {
    let lost = |verdict, violation| Outcome::lost("", seed.0, None, verdict, violation);
    fork::run(on_threads, |on_threads| run(seed, on_threads), lost)
}
