//! A worker process: reads units from stdin, runs them, and answers on stdout. Each message is one line of
//! JSON: a [`Unit`] to the worker, and back the seconds of CPU time with the [`RunResult`].
#![expect(clippy::disallowed_types, reason = "its threads run outside every world")]

use std::fs::File;
use std::io::{self, BufRead, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use stormglass_sim::chance::DecisionListener;
use stormglass_sim::{guard, mutant};

use super::forks::WorkerForks;
use super::limits::Limits;
use super::protocol::{COSTS, HUNG, MARK, READY, RUN_BEGINS, TIMEOUT};
use crate::outcome::{RunResult, Verdict, Violation};
use crate::run::branch::Trunks;
use crate::run::catalog::Catalog;
use crate::run::fork::{self, Forks};
use crate::run::mode::{self, Attempt, ExecutionMode};
use crate::run::passes::Rehearsals;
use crate::run::{Fork, Unit};
use crate::story::{Story, Threads};
use crate::support::error::CommandError;
use crate::support::os::{self, cpu_time};

/// The interval at which the CPU time of the run in progress is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The index of the run in progress among all units of this worker, and the CPU time of this process at
/// which the run counts as hanging.
type InProgress = Mutex<Option<(u64, Duration)>>;

/// The original stdout. If the code under test closed the only handle, the parent would wait in vain, since the fork
/// server keeps the pipe open.
static TO_PARENT: OnceLock<File> = OnceLock::new();

/// Runs the units from stdin until it ends, within these limits.
///
/// Reading, running and checking the time have a thread each: when the parent is gone, the process ends at
/// once, even if a run hangs.
pub(crate) fn serve(stories: &Catalog, limits: Limits) -> Result<u8, CommandError> {
    limit_memory(limits.memory)?;
    crate::run::inputs::join()?;
    _ = TO_PARENT.set(os::duplicate_stdout()?);
    let forks = (!limits.any_addresses).then(|| WorkerForks::start(stories, attempt));
    let server = forks.as_ref().and_then(WorkerForks::server);
    if send(READY).is_err() {
        return Ok(0);
    }
    let (units, queue) = channel();
    let stories = stories.clone();
    let begun = Arc::new(InProgress::default());
    let checked = begun.clone();
    let updated = begun.clone();
    let trunks = Arc::new(Mutex::new(Trunks::default()));
    let used = trunks.clone();
    let thread = |name: &str| std::thread::Builder::new().name(name.into());
    // The threads get their arenas of malloc in a fixed order, because the heap addresses of a mutant's fork depend on it.
    let (has_allocated, first_allocation) = channel();
    let started = thread("timeout")
        .spawn(move || {
            _ = has_allocated.send(());
            check_time(&checked)
        })
        .and_then(|_| {
            _ = first_allocation.recv();
            thread("runner").spawn(move || work(&stories, &queue, &updated, &used, forks, limits))
        });
    if let Err(error) = started {
        return Err(CommandError::Internal(format!("a worker could not start its thread: {error}")));
    }
    for line in io::stdin().lock().lines() {
        let Ok(line) = line else { break };
        match serde_json::from_str::<Unit>(&line) {
            Ok(unit) => {
                if units.send(unit).is_err() {
                    break;
                }
            }
            Err(error) => {
                eprintln!("stormglass: a worker received an invalid unit ({error}): {line}");
                std::process::exit(70);
            }
        }
    }
    // Their processes would end anyway, but their time would count for no parent.
    drop(trunks.try_lock().map(|mut trunks| std::mem::take(&mut *trunks)));
    // The lock keeps the runner from reporting the end of its fork as a result.
    let _no_answer = begun.lock();
    server.inspect(|server| server.stop());
    std::process::exit(0)
}

/// Tells the parent when a run exceeds its CPU time. Real time is unreliable: on a busy machine a run
/// may wait long for a CPU.
fn check_time(in_progress: &InProgress) -> ! {
    loop {
        std::thread::park_timeout(CHECK_INTERVAL);
        let hung = in_progress
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take_if(|(_, limit)| cpu_time() > *limit);
        if let Some((nth, _)) = hung {
            // If the parent is gone, the reading thread ends the process.
            _ = send(&format!("{HUNG}{nth}"));
        }
    }
}

fn work(
    stories: &Catalog,
    queue: &Receiver<Unit>,
    in_progress: &InProgress,
    trunks: &Mutex<Trunks>,
    mut forks: Option<WorkerForks>,
    limits: Limits,
) {
    let set = |progress| *in_progress.lock().unwrap_or_else(PoisonError::into_inner) = progress;
    let server = forks.as_ref().and_then(WorkerForks::server);
    let used = |trunks: &Trunks| {
        let of_forks = server.as_ref().map(|server| server.cpu_time()).unwrap_or_default();
        cpu_time() + guard::processor_time_of_children() + trunks.held_time() + of_forks
    };
    let mut rehearsals = Rehearsals::default();
    for (nth, unit) in (0..).zip(queue) {
        let mut trunks = trunks.lock().unwrap_or_else(PoisonError::into_inner);
        let before = used(&trunks);
        let story = stories.story_of(&unit).ok();
        let timeout = limits.timeout.or_else(|| story.as_ref()?.timeout).unwrap_or(limits.timeout());
        if timeout != limits.timeout() {
            // If the parent is gone, the reading thread ends the process.
            _ = send(&format!("{TIMEOUT}{}", timeout.as_millis()));
        }
        let mut unit = Unit {
            timeout: Some(timeout),
            memory: Some(limits.memory),
            line_reader: stories.line_reader(),
            ..unit
        };
        // The code under test may have closed stderr.
        _ = io::stderr().write_all(format!("{RUN_BEGINS}\n").as_bytes());
        let mut perform = |unit: &Unit| {
            // A run that is only slow ends by itself at the timeout, and needs time to write its trace.
            set(Some((nth, cpu_time().saturating_add(timeout).saturating_add(timeout / 2))));
            let story = unit.may_branch.then(|| stories.story_of(unit).ok()).flatten();
            if let Some(attempt) = story.and_then(|story| trunks.run(&story, unit)) {
                return send_costs(unit, attempt).outcome;
            }
            run(stories, unit, forks.as_mut())
        };
        let passes = || {
            if let Some(story) = &story {
                rehearsals.add_role_counts(story, &mut unit, &mut perform);
            }
            rehearsals.run(&unit, &mut perform)
        };
        let answer = catch_unwind(AssertUnwindSafe(passes)).unwrap_or_else(|panic| {
            let message = crate::run::panic_message(&*panic);
            unit.lost(Verdict::Broken, Violation::new("harness", "Stormglass panicked", message))
        });
        set(None);
        let seconds = used(&trunks).saturating_sub(before).as_secs_f64();
        drop(trunks);
        let text = serde_json::to_string(&(seconds, answer))
            .unwrap_or_else(|error| format!("{{\"unwritable\":\"{error}\"}}"));
        if send(&text).is_err() {
            std::process::exit(0);
        }
    }
}

/// Runs one unit; a world with processes in one of `forks`, or in this process if it is a fork itself.
fn run(stories: &Catalog, unit: &Unit, forks: Option<&mut WorkerForks>) -> RunResult {
    let broken =
        |claim: &str, witness: String| unit.lost(Verdict::Broken, Violation::new("harness", claim, witness));
    // Fork, so that one mutant's static variables do not leak into the next.
    let is_alone = unit.mutant.is_some() || unit.reached.is_some();
    if is_alone && forks.is_some() && guard::COVERED && !guard::is_fork() {
        let lost = |verdict, violation| unit.lost(verdict, violation);
        return fork::run_alone(unit.cpu_limit, || run(stories, unit, None), lost);
    }
    let story = &match stories.story_of(unit) {
        Ok(story) => story,
        Err(why) => return broken("the worker knows the story", why),
    };
    let attempt = |mode| attempt(story, unit, mode);
    let forks = match (forks, mode::first_fork(story, unit)) {
        (Some(forks), Some(fork)) => return forks.run(unit, fork),
        (None, Some(_)) if !guard::is_fork() => return unit.lost(Verdict::Broken, mode::request_for_fork()),
        (None, Some(_)) => return attempt(ExecutionMode::Threads).outcome,
        (_, None) if is_alone => return attempt(ExecutionMode::Tasks).outcome,
        (None, None) => {
            let lost = &|verdict, violation| unit.lost(verdict, violation);
            return Forks { launch: &|fork| fork.launch(&attempt), lost }
                .examine(attempt(ExecutionMode::Tasks));
        }
        (Some(forks), None) => forks,
    };
    let outcome = forks.examine(unit, attempt(ExecutionMode::Tasks));
    if !mode::needs_fork(&outcome) || story.threads() == Threads::Never {
        return outcome;
    }
    // The fork writes the files again.
    match mode::needs_threads(&outcome) {
        true if unit.is_first_attempt => outcome,
        true => forks.run(unit, Fork::Threads),
        false => forks.run(unit, Fork::Tasks),
    }
}

/// Makes a run in this process, and writes the files that the unit asks for.
fn attempt(story: &Story, unit: &Unit, mode: ExecutionMode) -> Attempt {
    let unit = &match mode {
        ExecutionMode::Probe { .. } => Unit { trace: None, decisions: None, cores: None, ..unit.clone() },
        _ => unit.clone(),
    };
    let cannot_write = |claim: &str, path: &Path, error: &io::Error| {
        let witness = format!("{}: {error}", path.display());
        unit.lost(Verdict::Broken, Violation::new("harness", claim, witness)).into()
    };
    let failed = Arc::new(Mutex::new(None));
    let listener = match unit.decisions.as_deref().map(|path| (path, File::create(path))) {
        None => None,
        Some((_, Ok(file))) => Some(record_decisions(file, failed.clone())),
        Some((path, Err(error))) => return cannot_write("the decisions are written", path, &error),
    };
    match unit.reached {
        Some(_) => mutant::record(),
        None => mutant::select(unit.mutant),
    }
    let ran = crate::run::on_fresh_thread(story, unit, mode.clone(), listener);
    // A fork may have linked processes, which cannot start a second time.
    if let Some(loops) = ran.retry_with(&unit.loops).filter(|_| !guard::is_fork()) {
        if unit.shows_logs {
            eprintln!(
                "stormglass: a thread is in a loop without system calls; the run starts again, and lets time pass there"
            );
        }
        return attempt(story, &Unit { loops, ..unit.clone() }, mode);
    }
    let failed = failed.lock().unwrap_or_else(PoisonError::into_inner).take();
    if let (Some(path), Some(error)) = (&unit.decisions, failed) {
        return cannot_write("the decisions are written", path, &error);
    }
    if let Some(path) = &unit.reached
        && let Err(error) = write_reached(path)
    {
        return cannot_write("the reached mutants are written", path, &error);
    }
    if let (Some(path), Some(bytes)) = (&unit.trace, ran.trace)
        && let Err(error) = std::fs::write(path, bytes)
    {
        return cannot_write("the trace is written", path, &error);
    }
    send_costs(unit, ran.attempt)
}

/// Tells the parent which programs have taken the time of one run among many.
fn send_costs(unit: &Unit, attempt: Attempt) -> Attempt {
    if unit.may_branch && !attempt.costs.is_empty() {
        // If the parent is gone, the reading thread ends the process.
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
fn record_decisions(file: File, failed: Arc<Mutex<Option<io::Error>>>) -> DecisionListener {
    DecisionListener::new(move |decision| {
        let written = serde_json::to_vec(decision).map_err(io::Error::from).and_then(|mut line| {
            line.push(b'\n');
            (&file).write_all(&line)
        });
        if let Err(error) = written {
            failed.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(error);
        }
    })
}

/// Sends a message to the parent.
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
