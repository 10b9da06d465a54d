//! The main loop of a worker process, which `campaign/pool.rs` starts. It reads one [`RunRequest`] per line of stdin as
//! JSON, runs it, and prints the seconds of CPU time with the result.
#![expect(clippy::disallowed_types, reason = "its threads run outside every world")]

use std::fs::File;
use std::io::{self, BufRead, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use stormglass_sim::guard;

use super::StoryTally;
use super::limits::Limits;
use super::protocol::{COSTS, HUNG, HUNG_IN, MARK, PASSED, READY, RUN_BEGINS, TIMEOUT};
use crate::outcome::{Verdict, Violation};
use crate::run::{Catalog, RunRequest, panic_message};
use crate::runner::{Runner, WorkerHost};
use crate::support::exit::INTERNAL;
use crate::support::os::{self, cpu_time};
use crate::support::secrets;
use crate::support::{CommandError, Stopwatch};

/// The interval at which the CPU time of the run in progress is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

struct RunInProgress {
    /// The CPU time of this process at which it counts as hanging.
    cpu_deadline: Duration,
    clock: Stopwatch,
    timeout: Duration,
}

static IN_PROGRESS: Mutex<Option<RunInProgress>> = Mutex::new(None);

/// The number of answers so far, which is the index of the request in progress.
static ANSWERED: AtomicU64 = AtomicU64::new(0);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A duplicate of the original stdout, for messages to the parent. The code under test may close stdout, and the parent
/// would not notice, since the fork server (`runner/forks.rs`) keeps the pipe open.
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
    let host = WorkerHost::start(stories, !limits.any_addresses, begin_attempt);
    let servers = host.servers();
    if send(READY).is_err() {
        return Ok(0);
    }
    let (requests, queue) = channel();
    let stories = stories.clone();
    let runner = Arc::new(Mutex::new(Runner::new(host)));
    let own_runner = runner.clone();
    let thread = |name: &str| std::thread::Builder::new().name(name.into());
    // malloc assigns an arena to a thread at its first allocation. Start the threads one after the other, so that the
    // heap addresses in a mutant's fork are always the same.
    let (has_allocated, first_allocation) = channel();
    let no_thread = |error| CommandError::Internal(format!("a worker could not start its thread: {error}"));
    let watched = servers.clone();
    let watch = move || {
        _ = has_allocated.send(());
        report_hangs(&watched)
    };
    thread("timeout").spawn(watch).map_err(no_thread)?;
    _ = first_allocation.recv();
    let answer_all = move || {
        for request in queue {
            if answer(&mut lock(&own_runner), &stories, request, limits).is_err() {
                std::process::exit(INTERNAL.into());
            }
        }
    };
    thread("runner").spawn(answer_all).map_err(no_thread)?;
    for line in io::stdin().lock().lines().map_while(Result::ok) {
        let request = serde_json::from_str::<RunRequest>(&line).unwrap_or_else(|error| {
            eprintln!("stormglass: a worker received an invalid unit ({error}): {line}");
            std::process::exit(INTERNAL.into())
        });
        if requests.send(request).is_err() {
            break;
        }
    }
    // End the snapshots' processes before exiting, or their CPU time would not be added to this process's.
    drop(runner.try_lock().map(|mut runner| std::mem::take(&mut runner.host.snapshots)));
    // Stopping a server ends its fork. This lock keeps the runner thread from reporting that as a result.
    let _no_answer = IN_PROGRESS.lock();
    servers.iter().for_each(|server| server.stop());
    std::process::exit(0)
}

/// Tells the parent when a run exceeds its CPU time. Real time would be unreliable on a busy host.
fn report_hangs(servers: &[Arc<guard::ForkServer>]) -> ! {
    loop {
        std::thread::park_timeout(CHECK_INTERVAL);
        // A fork uses no CPU time of this process. The parent ends its run by the clock, so it needs the step beforehand.
        let is_overdue = lock(&IN_PROGRESS).as_ref().is_some_and(|run| run.clock.elapsed() > run.timeout);
        if is_overdue && let Some(step) = servers.iter().find_map(|server| server.latest_step()) {
            _ = send(&format!("{HUNG_IN}{}", step.replace('\n', " ")));
        }
        let mut in_progress = lock(&IN_PROGRESS);
        if in_progress.take_if(|run| cpu_time() > run.cpu_deadline).is_some() {
            _ = send(&format!("{HUNG}{}", ANSWERED.load(Relaxed)));
        }
    }
}

/// Starts the clock of an attempt. Its CPU time gets 50 % extra: a slow run ends by itself at the timeout, and then needs
/// time to write its trace.
fn begin_attempt(request: &RunRequest) {
    let timeout = request.limits.timeout.unwrap_or(Duration::MAX);
    let cpu_deadline = cpu_time().saturating_add(timeout).saturating_add(timeout / 2);
    *lock(&IN_PROGRESS) = Some(RunInProgress { cpu_deadline, clock: Stopwatch::start(), timeout });
}

/// Runs a request, and sends its CPU time and its result.
fn answer(
    runner: &mut Runner<WorkerHost>,
    stories: &Catalog,
    mut request: RunRequest,
    limits: Limits,
) -> io::Result<()> {
    let total_cpu = |host: &WorkerHost| {
        let of_forks: Duration = host.servers().iter().map(|server| server.cpu_time()).sum();
        cpu_time() + guard::processor_time_of_children() + host.snapshots.held_time() + of_forks
    };
    let cpu_before = total_cpu(&runner.host);
    let timeout =
        limits.timeout.or_else(|| stories.story_of(&request).ok()?.timeout).unwrap_or(limits.timeout());
    if timeout != limits.timeout() {
        send(&format!("{TIMEOUT}{}", timeout.as_millis()))?;
    }
    (request.limits.timeout, request.limits.memory) = (Some(timeout), Some(limits.memory));
    request.line_reader = stories.line_reader();
    let (mut batch, mut passed) = (std::mem::take(&mut request.batch).into_iter(), StoryTally::default());
    // The code under test may have closed stderr.
    _ = io::stderr().write_all(format!("{RUN_BEGINS}\n").as_bytes());
    let result = loop {
        let result =
            catch_unwind(AssertUnwindSafe(|| runner.run(request.clone()).result)).unwrap_or_else(|panic| {
                request.lost(
                    Verdict::Broken,
                    Violation::new("harness", "Stormglass panicked", panic_message(&*panic)),
                )
            });
        let Some(next) = batch.next().filter(|_| result.verdict == Verdict::Holds) else { break result };
        passed.count(&result);
        (request.recipe.seed, request.recipe.schedule) = next;
    };
    *lock(&IN_PROGRESS) = None;
    ANSWERED.fetch_add(1, Relaxed);
    let costs = std::mem::take(&mut runner.host.costs);
    if !costs.is_empty() {
        send(&format!("{COSTS}{}", serde_json::to_string(&costs)?))?;
    }
    crate::run::inputs::declare_secrets();
    if passed.runs > 0 {
        send(&format!("{PASSED}{}", secrets::mask_json(serde_json::to_string(&passed)?)))?;
    }
    let seconds = total_cpu(&runner.host).saturating_sub(cpu_before).as_secs_f64();
    send(&secrets::mask_json(serde_json::to_string(&(seconds, result))?))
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
