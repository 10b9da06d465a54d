//! The main loop of a worker process, which `campaign/pool.rs` starts. It reads one [`RunRequest`] per line of stdin as
//! JSON, runs it, and prints the seconds of CPU time with the [`RunResult`].
#![expect(clippy::disallowed_types, reason = "its threads run outside every world")]

use std::fs::File;
use std::io::{self, BufRead, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use stormglass_sim::chance::DecisionListener;
use stormglass_sim::{guard, mutant};

use super::forks::WorkerForks;
use super::limits::Limits;
use super::protocol::{COSTS, HUNG, HUNG_IN, MARK, READY, RUN_BEGINS, TIMEOUT};
use crate::outcome::{RunResult, Verdict, Violation};
use crate::run::branch::BootSnapshots;
use crate::run::fork::{self, ForkedRuns};
use crate::run::passes::RehearsalCache;
use crate::run::{Catalog, ExecutionMode, ForkMode, RunAttempt, RunRequest, mode};
use crate::story::{Story, ThreadPolicy};
use crate::support::os::{self, cpu_time};
use crate::support::secrets;
use crate::support::{CommandError, Stopwatch};

/// The interval at which the CPU time of the run in progress is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The exit code for an internal error, as in `sysexits.h`.
const EX_SOFTWARE: i32 = 70;

struct RunInProgress {
    /// Its index among all requests of this worker.
    index: u64,
    /// The CPU time of this process at which it counts as hanging.
    cpu_deadline: Duration,
    clock: Stopwatch,
    timeout: Duration,
}

/// The state that the threads of a worker share.
#[derive(Default)]
struct WorkerState {
    in_progress: Mutex<Option<RunInProgress>>,
    snapshots: Mutex<BootSnapshots>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A duplicate of the original stdout, for messages to the parent. The code under test may close stdout, and the parent
/// would not notice, since the fork server (`campaign/forks.rs`) keeps the pipe open.
static TO_PARENT: OnceLock<File> = OnceLock::new();

/// Runs the requests from stdin until it ends, within these limits.
///
/// Reading, running and checking the time have a thread each: when the parent is gone, the process ends at
/// once, even if a run hangs. That is also why the other threads ignore a message that cannot be sent.
pub(crate) fn serve(stories: &Catalog, limits: Limits) -> Result<u8, CommandError> {
    limit_memory(limits.memory)?;
    // Record or replay the reads from the host as the parent does.
    crate::run::inputs::join()?;
    _ = TO_PARENT.set(os::duplicate_stdout()?);
    // Forks are for linked processes, which need fixed addresses.
    let forks = (!limits.any_addresses).then(|| WorkerForks::start(stories, attempt));
    let servers = forks.as_ref().map(WorkerForks::servers).unwrap_or_default();
    if send(READY).is_err() {
        return Ok(0);
    }
    let (requests, queue) = channel();
    let stories = stories.clone();
    let state = Arc::new(WorkerState::default());
    let timeout_state = state.clone();
    let runner_state = state.clone();
    let thread = |name: &str| std::thread::Builder::new().name(name.into());
    // malloc assigns an arena to a thread at its first allocation. Start the threads one after the other, so that the
    // heap addresses in a mutant's fork are always the same.
    let (has_allocated, first_allocation) = channel();
    let no_thread = |error| CommandError::Internal(format!("a worker could not start its thread: {error}"));
    let watched = servers.clone();
    let watch = move || {
        _ = has_allocated.send(());
        report_hangs(&timeout_state, &watched)
    };
    thread("timeout").spawn(watch).map_err(no_thread)?;
    _ = first_allocation.recv();
    thread("runner")
        .spawn(move || answer_requests(&stories, &queue, &runner_state, forks, limits))
        .map_err(no_thread)?;
    for line in io::stdin().lock().lines().map_while(Result::ok) {
        let request = serde_json::from_str::<RunRequest>(&line).unwrap_or_else(|error| {
            eprintln!("stormglass: a worker received an invalid unit ({error}): {line}");
            std::process::exit(EX_SOFTWARE)
        });
        if requests.send(request).is_err() {
            break;
        }
    }
    // End the snapshots' processes before exiting, or their CPU time would not be added to this process's.
    drop(state.snapshots.try_lock().map(|mut snapshots| std::mem::take(&mut *snapshots)));
    // Stopping a server ends its fork. This lock keeps the runner thread from reporting that as a result.
    let _no_answer = state.in_progress.lock();
    servers.iter().for_each(|server| server.stop());
    std::process::exit(0)
}

/// Tells the parent when a run exceeds its CPU time. Real time would be unreliable on a busy host.
fn report_hangs(state: &WorkerState, servers: &[Arc<guard::ForkServer>]) -> ! {
    loop {
        std::thread::park_timeout(CHECK_INTERVAL);
        // A fork uses no CPU time of this process. The parent ends its run by the clock, so it needs the step beforehand.
        let is_overdue =
            lock(&state.in_progress).as_ref().is_some_and(|run| run.clock.elapsed() > run.timeout);
        if is_overdue && let Some(step) = servers.iter().find_map(|server| server.latest_step()) {
            _ = send(&format!("{HUNG_IN}{}", step.replace('\n', " ")));
        }
        let hung = lock(&state.in_progress).take_if(|run| cpu_time() > run.cpu_deadline);
        if let Some(run) = hung {
            _ = send(&format!("{HUNG}{}", run.index));
        }
    }
}

/// Answers each request with its CPU time and its result. One request may take several runs, since a cluster test
/// compares a seed with its rehearsal: `RehearsalCache` decides that, and calls `run_once` for each.
fn answer_requests(
    stories: &Catalog,
    queue: &Receiver<RunRequest>,
    state: &WorkerState,
    mut forks: Option<WorkerForks>,
    limits: Limits,
) {
    let servers = forks.as_ref().map(WorkerForks::servers).unwrap_or_default();
    let total_cpu = |snapshots: &BootSnapshots| {
        let of_forks: Duration = servers.iter().map(|server| server.cpu_time()).sum();
        cpu_time() + guard::processor_time_of_children() + snapshots.held_time() + of_forks
    };
    let mut rehearsals = RehearsalCache::default();
    for (index, request) in (0..).zip(queue) {
        let mut snapshots = lock(&state.snapshots);
        let cpu_before = total_cpu(&snapshots);
        let story = stories.story_of(&request).ok();
        let timeout = limits.timeout.or_else(|| story.as_ref()?.timeout).unwrap_or(limits.timeout());
        if timeout != limits.timeout() {
            _ = send(&format!("{TIMEOUT}{}", timeout.as_millis()));
        }
        let mut request = RunRequest {
            timeout: Some(timeout),
            memory: Some(limits.memory),
            line_reader: stories.line_reader(),
            ..request
        };
        // The code under test may have closed stderr.
        _ = io::stderr().write_all(format!("{RUN_BEGINS}\n").as_bytes());
        let mut run_once = |request: &RunRequest| {
            // Allow 50 % extra: a slow run ends by itself at the timeout, and then needs time to write its trace.
            let cpu_deadline = cpu_time().saturating_add(timeout).saturating_add(timeout / 2);
            *lock(&state.in_progress) =
                Some(RunInProgress { index, cpu_deadline, clock: Stopwatch::start(), timeout });
            if request.may_branch
                && let Ok(story) = stories.story_of(request)
                && let Some(attempt) = snapshots.run(&story, request)
            {
                return send_costs(request, attempt).outcome;
            }
            run(stories, request, forks.as_mut())
        };
        let run_all_passes = || {
            if let Some(story) = &story {
                rehearsals.add_role_counts(story, &mut request, &mut run_once);
            }
            rehearsals.run(&request, &mut run_once)
        };
        let answer = catch_unwind(AssertUnwindSafe(run_all_passes)).unwrap_or_else(|panic| {
            let message = crate::run::panic_message(&*panic);
            request.lost(Verdict::Broken, Violation::new("harness", "Stormglass panicked", message))
        });
        *lock(&state.in_progress) = None;
        let seconds = total_cpu(&snapshots).saturating_sub(cpu_before).as_secs_f64();
        drop(snapshots);
        let text = serde_json::to_string(&(seconds, answer))
            .unwrap_or_else(|error| format!("{{\"unwritable\":\"{error}\"}}"));
        if send(&secrets::mask_json(text)).is_err() {
            std::process::exit(0);
        }
    }
}

/// Makes a run in this process, and repeats it in a fork if it turns out to need one. Some stories begin in a fork at
/// once. `forks` is `None` if this process is itself a fork, or has no fixed addresses.
fn run(stories: &Catalog, request: &RunRequest, forks: Option<&mut WorkerForks>) -> RunResult {
    let lost = |verdict, violation| request.lost(verdict, violation);
    // Where the platform allows it, fork, so that one mutant's static variables do not leak into the next.
    let is_mutation_test = request.mutant.is_some() || request.reached.is_some();
    if is_mutation_test && forks.is_some() && guard::COVERED && !guard::is_fork() {
        return fork::run_alone(request.cpu_limit, || run(stories, request, None), lost);
    }
    let story = &match stories.story_of(request) {
        Ok(story) => story,
        Err(why) => {
            return lost(Verdict::Broken, Violation::new("harness", "the worker knows the story", why));
        }
    };
    let attempt_in = |mode| attempt(story, request, mode);
    if let Some(fork) = mode::first_fork(story) {
        return match forks {
            Some(forks) => forks.run(request, fork),
            None if guard::is_fork() => attempt_in(ExecutionMode::Threads).outcome,
            None => lost(Verdict::Broken, mode::request_for_fork()),
        };
    }
    let first = attempt_in(ExecutionMode::Tasks);
    if is_mutation_test {
        return first.outcome;
    }
    // `examine` finds out whether a panic was only due to a missing tokio runtime, which threads provide.
    let Some(forks) = forks else {
        return ForkedRuns { launch: &|fork| fork.launch(&attempt_in), lost: &lost }.examine(first);
    };
    let outcome = forks.examine(request, first);
    let needs_threads = mode::needs_threads(&outcome);
    let forbids_retry = story.threads() == ThreadPolicy::Never || needs_threads && request.is_first_attempt;
    if !mode::needs_fork(&outcome) || forbids_retry {
        return outcome;
    }
    // The fork overwrites the output files of the first attempt.
    forks.run(request, if needs_threads { ForkMode::Threads } else { ForkMode::Tasks })
}

/// Makes a run in this process, and writes the files that the request asks for.
fn attempt(story: &Story, request: &RunRequest, mode: ExecutionMode) -> RunAttempt {
    // A `Probe` only repeats a run to examine its panic, and must not overwrite that run's files.
    let without_files = RunRequest { trace: None, decisions: None, cores: None, ..request.clone() };
    let request = if matches!(mode, ExecutionMode::Probe { .. }) { &without_files } else { request };
    let cannot_write = |claim: &str, path: &Path, error: &io::Error| {
        let witness = format!("{}: {error}", path.display());
        request.lost(Verdict::Broken, Violation::new("harness", claim, witness)).into()
    };
    let write_error = Arc::new(Mutex::new(None));
    let listener = match request.decisions.as_deref().map(|path| (path, File::create(path))) {
        None => None,
        Some((_, Ok(file))) => Some(record_decisions(file, write_error.clone())),
        Some((path, Err(error))) => return cannot_write("the decisions are written", path, &error),
    };
    // Either record which mutants the run reaches, or switch on the requested one.
    match request.reached {
        Some(_) => mutant::record(),
        None => mutant::select(request.mutant),
    }
    let ran = crate::run::on_fresh_thread(story, request, mode.clone(), listener);
    // Restart after an endless loop, but not in a fork, whose linked processes cannot start a second time.
    if let Some(loops) = ran.retry_with(&request.loops)
        && !guard::is_fork()
    {
        if request.shows_logs {
            eprintln!(
                "stormglass: a thread is in a loop without system calls; the run starts again, and lets time pass there"
            );
        }
        return attempt(story, &RunRequest { loops, ..request.clone() }, mode);
    }
    if let (Some(path), Some(error)) = (&request.decisions, lock(&write_error).take()) {
        return cannot_write("the decisions are written", path, &error);
    }
    if let Some(path) = &request.reached
        && let Err(error) = write_reached(path)
    {
        return cannot_write("the reached mutants are written", path, &error);
    }
    if let (Some(path), Some(bytes)) = (&request.trace, ran.trace)
        && let Err(error) = std::fs::write(path, masked(bytes))
    {
        return cannot_write("the trace is written", path, &error);
    }
    send_costs(request, ran.attempt)
}

fn masked(trace: Vec<u8>) -> Vec<u8> {
    String::from_utf8(trace)
        .map_or_else(|error| error.into_bytes(), |text| secrets::mask_json(text).into_bytes())
}

/// Sends the CPU time of each executable to the parent, if the run may use a boot snapshot.
fn send_costs(request: &RunRequest, attempt: RunAttempt) -> RunAttempt {
    if request.may_branch && !attempt.costs.is_empty() {
        _ = serde_json::to_string(&attempt.costs).map(|costs| send(&format!("{COSTS}{costs}")));
    }
    attempt
}

/// Writes the CPU time of this process, which made only one run, and the mutants that the run reached.
fn write_reached(path: &Path) -> io::Result<()> {
    let found = (cpu_time().as_millis() as u64, mutant::reached());
    std::fs::write(path, serde_json::to_vec(&found)?)
}

/// Writes one unbuffered line per decision: the code under test may kill the process at any time.
fn record_decisions(file: File, write_error: Arc<Mutex<Option<io::Error>>>) -> DecisionListener {
    DecisionListener::new(move |decision| {
        let written = serde_json::to_vec(decision).map_err(io::Error::from).and_then(|mut line| {
            line.push(b'\n');
            (&file).write_all(&line)
        });
        if let Err(error) = written {
            lock(&write_error).get_or_insert(error);
        }
    })
}

/// Sends a message to the parent. The lock keeps it apart from what other threads print.
fn send(message: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    _ = out.flush();
    TO_PARENT.get().ok_or(io::ErrorKind::NotConnected)?.write_all(format!("{MARK}{message}\n").as_bytes())
}

/// Limits the memory of this process, so that a run that exceeds it aborts only its own worker.
fn limit_memory(bytes: u64) -> Result<(), CommandError> {
    match os::limit_memory(bytes) {
        // Some hosts refuse any useful limit. That must not stop a user who has not asked for one.
        Err(error) if bytes != Limits::default().memory => Err(CommandError::Internal(format!(
            "the memory of a worker cannot be limited: {error}; leave out --memory"
        ))),
        _ => Ok(()),
    }
}
