//! Runs of a test in a program of its own.
//!
//! A world with processes needs a fork of this process for each seed. A test program has other threads, which may hold
//! locks while it forks, and other addresses in each run, from which some crates derive random numbers. So the test
//! starts its own program once more, with fixed addresses and only this test, and reports what that finds. A failure of
//! any other world is repeated there, too.

use std::cell::{Cell, RefCell};
use std::io::Write;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use stormglass_sim::{Seed, guard};

use super::{Run, failure_message};
use crate::fork;
use crate::outcome::{Outcome, Verdict};
use crate::seeds::Seeds;

/// The variable that says which call of `check` a program is to run.
const CALL: &str = "STORMGLASS_CHECK_CALL";

/// The variable with a [`Request`].
const REQUEST: &str = "STORMGLASS_CHECK_REQUEST";

/// What a program needs to know that runs a call of `check` for another one.
#[derive(Serialize, Deserialize)]
struct Request {
    /// The results of the calls before.
    earlier: Vec<Option<String>>,
    /// The seeds to run: those of [`Seeds::fresh`] are different in each program.
    seeds: Seeds,
    /// Whether the nodes need threads.
    on_threads: bool,
    /// The message of the failure to repeat.
    expected: Option<String>,
}

/// Begin and end what the other program prints while it runs the call. After the end follows the result.
const BEGIN: &str = "\u{2}stormglass\n";
const END: &str = "\u{3}stormglass\n";

thread_local! {
    /// The results of the calls of `check` on this thread: the message of each that failed.
    static RESULTS: RefCell<Vec<Option<String>>> = const { RefCell::new(Vec::new()) };
    /// Whether a run on this thread depended on more than its seed.
    static NEEDS_FORKS: Cell<bool> = const { Cell::new(false) };
}

/// Calls `check` with the number of earlier calls on this thread, and keeps its result. A program that is to run a later
/// call gets the result that this one had.
pub(super) fn record(check: impl FnOnce(usize) -> Result<(), String>) -> Result<(), String> {
    let call = RESULTS.with_borrow(Vec::len);
    let earlier =
        asked_for().filter(|asked| call < *asked).and_then(|_| request()?.earlier.get(call).cloned());
    let result = match earlier {
        Some(message) => message.map_or(Ok(()), Err),
        None => check(call),
    };
    RESULTS.with_borrow_mut(|results| results.push(result.as_ref().err().cloned()));
    result
}

/// Returns the call of `check` for which another program has started this one.
fn asked_for() -> Option<usize> {
    std::env::var(CALL).ok()?.parse().ok()
}

fn request() -> Option<Request> {
    serde_json::from_str(&std::env::var(REQUEST).ok()?).ok()
}

/// Returns whether another program has started this one for this call.
pub(super) fn is_asked_for(call: usize) -> bool {
    asked_for() == Some(call)
}

/// Returns whether seeds must run in programs of their own, because an earlier run on this thread depended on more than
/// its seed.
pub(super) fn needs_forks() -> bool {
    NEEDS_FORKS.get()
}

/// What another program has printed and found.
struct Rerun {
    output: String,
    errors: String,
    result: Result<(), String>,
}

impl Rerun {
    /// Prints what the other program has printed, and returns its result.
    fn accept(self) -> Result<(), String> {
        print!("{}", self.output);
        eprint!("{}", self.errors);
        self.result
    }
}

/// Starts this test in a new program, which runs these seeds at this call of `check`. `expected` is the message of the
/// failure that is to be repeated.
fn run_again(call: usize, seeds: Seeds, on_threads: bool, expected: Option<&str>) -> Result<Rerun, String> {
    let mut command =
        Command::new(std::env::current_exe().map_err(|error| format!("no path of this program: {error}"))?);
    match test_name() {
        Some(test) => {
            command.args([test.as_str(), "--exact", "--include-ignored", "--nocapture", "--test-threads=1"])
        }
        None => command.args(std::env::args_os().skip(1)),
    };
    let request = Request {
        earlier: RESULTS.with_borrow(Vec::clone),
        seeds,
        on_threads,
        expected: expected.map(str::to_owned),
    };
    let request = serde_json::to_string(&request).map_err(|error| error.to_string())?;
    command.env(CALL, call.to_string()).env(REQUEST, request).stdin(Stdio::null());
    let output = guard::with_fixed_addresses(|| command.output()).unwrap_or_else(|| command.output());
    let output = output.map_err(|error| format!("cannot start this program once more: {error}"))?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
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
    Ok(Rerun { output: between(&stdout).0.to_owned(), errors: errors.to_owned(), result })
}

/// Returns the name of the running test; `None` in a program that is no test.
fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// Runs a call of `check` in another program instead of this one.
pub(super) fn check_again(call: usize, seeds: Seeds, on_threads: bool) -> Result<(), String> {
    run_again(call, seeds, on_threads, None)?.accept()
}

/// Repeats a seed that has failed, in a program of its own, and returns the failure there. If it holds there, all seeds
/// run so: then a failure is one that repeats.
pub(super) fn confirm(call: usize, seeds: Seeds, seed: Seed, message: String) -> Result<(), String> {
    let repeated = match test_name() {
        Some(_) => run_again(call, Seeds::one(seed.0), false, Some(&message)),
        // Another program may do more than this call.
        None => return Err(message),
    };
    let Ok(repeated) = repeated else { return Err(message) };
    if repeated.result.as_ref().err() == Some(&message) {
        return Err(message);
    }
    NEEDS_FORKS.set(true);
    if repeated.result.is_err() {
        return repeated.accept();
    }
    match run_again(call, seeds, false, None) {
        Ok(all) if all.result.is_err() => all.accept(),
        _ => Err(format!(
            "{message}\n  This does not repeat: in a program of its own the seed holds. Something outlives a run, such as a \
             static variable or what the test shares with its worlds, or code uses addresses, time or random numbers from \
             outside of the world"
        )),
    }
}

/// Repeats a seed that holds, because the failure that it is to replay may need a program of its own.
pub(super) fn confirm_pass(call: usize, seeds: Seeds) -> Result<(), String> {
    match test_name().map(|_| run_again(call, seeds, false, None)) {
        Some(Ok(repeated)) if repeated.result.is_err() => repeated.accept(),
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

/// Runs the call of `check` for which this program was started, reports its result, and ends the program.
pub(super) fn answer(run: Run<'_>) -> ! {
    print!("{BEGIN}");
    eprint!("{BEGIN}");
    let result = request().map_or_else(
        || Err(format!("{REQUEST} is not what another program of this test has set")),
        |request| check_in_forks(&request, run),
    );
    let message = result.err().unwrap_or_default();
    print!("{END}");
    eprint!("{END}{message}");
    // The program that reads this notices if it is incomplete.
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
