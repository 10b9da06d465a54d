//! Makes attempts at one execution until one needs nothing more. The mode never depends on earlier seeds of a worker.
//!
//! `#[stormglass::story]` begins with a trial. `check` and a plain `Story` first run in the process of their caller.

use std::collections::BTreeMap;
use std::fs::File;

use stormglass_sim::guard::{self, ForkError};
use stormglass_sim::process;

use super::statics;
use crate::outcome::{Failure, RunResult, Verdict, Violation, ViolationKind};
use crate::run::mode::{Mode, Need, RunAttempt};
use crate::run::{self, RunRequest, STACK, STEP};
use crate::story::StoryDefinition;
use crate::support::{from_bytes, os};

const MAX_ENDLESS_LOOPS: usize = 8;

/// What makes the attempts of a [`Runner`](super::Runner).
pub trait Host {
    /// Returns the story of a request. That of a front end depends on the outputs that are asked for.
    fn story(&mut self, request: &RunRequest) -> Result<StoryDefinition, String>;

    fn first_mode(&mut self, _: &StoryDefinition, _: &RunRequest) -> Mode {
        Mode::Here
    }

    /// Makes an attempt. Returns `None` if this host lacks the mode.
    fn attempt(&mut self, story: &StoryDefinition, request: &RunRequest, mode: Mode) -> Option<RunAttempt>;

    /// Learns that the latest attempt, apart from probes, counts.
    fn accept(&mut self, _: &RunRequest) {}
}

/// Returns the result of an execution, or `None` if it needs controls. `request` gains the endless loops that were found,
/// and the static variables whose reset makes the run fail.
pub(super) fn execute(
    host: &mut dyn Host,
    story: &StoryDefinition,
    request: &mut RunRequest,
) -> Option<RunResult> {
    let mut mode = host.first_mode(story, request);
    if request.attempt.private_statics.is_some() {
        mode = mode.in_fork();
    }
    let mut attempt = host.attempt(story, request, mode).unwrap_or_else(|| lacks_fork(request).into());
    loop {
        let RunAttempt { result, need, lacks_places, survivors, .. } = attempt;
        let next = match need {
            Some(Need::Controls) => return None,
            Some(Need::TimeIn(endless)) if request.attempt.loops.len() < MAX_ENDLESS_LOOPS => {
                request.announce("a thread is in a loop without system calls; the run starts again, and lets time pass there");
                request.attempt.loops.push(endless);
                mode
            }
            Some(Need::Fork) => Mode::Fork,
            Some(Need::Threads) => Mode::Threads,
            Some(Need::MaybeRuntime) if lacks_runtime(host, story, request, &result) => Mode::Threads,
            None if statics::has_passed(request, &result)
                && statics::lacks_reset(request, &survivors, |it| {
                    host.attempt(story, it, mode.in_fork())
                }) =>
            {
                mode.in_fork()
            }
            _ => {
                let mut result = with_places(host, story, request, mode, result, lacks_places);
                if let Some(private) = &request.attempt.private_statics {
                    statics::add_clue(&mut result, private);
                }
                host.accept(request);
                return Some(RunResult { had_threads: mode == Mode::Threads, ..result });
            }
        };
        let is_allowed =
            matches!(need, None | Some(Need::TimeIn(_))) || next != mode && story.may_have_threads();
        match is_allowed.then(|| host.attempt(story, request, next)).flatten() {
            Some(later) => (attempt, mode) = (later, next),
            None => {
                host.accept(request);
                return Some(unmet(request, next, result));
            }
        }
    }
}

/// Repeats a run to record where the futures of a possible deadlock wait, or which function has caused a panic in a
/// library. Returns the repetition if its digest is the same, and otherwise `first`.
fn with_places(
    host: &mut dyn Host,
    story: &StoryDefinition,
    request: &RunRequest,
    mode: Mode,
    first: RunResult,
    lacks_places: bool,
) -> RunResult {
    let lacks_caller = first.failures.iter().any(Failure::lacks_caller);
    if !lacks_places && !lacks_caller {
        return first;
    }
    let mut request = request.clone();
    request.attempt.locates_futures |= lacks_places;
    request.attempt.captures_stacks |= lacks_caller;
    request.outputs.is_silent |= lacks_caller;
    let repeated = host.attempt(story, &request, mode).map(|attempt| attempt.result);
    repeated.filter(|repeated| repeated.digest == first.digest).unwrap_or(first)
}

/// Returns the settings that a seed of a story file draws. Without controls, its run ends before any node starts.
pub(super) fn drawn_settings(host: &mut dyn Host, request: &RunRequest) -> BTreeMap<String, String> {
    let mut start = request.without_files().branching(false).with_logs(false);
    (start.recipe.controls, start.outputs.coverage) = (None, None);
    let attempt = host.story(&start).ok().and_then(|story| host.attempt(&story, &start, Mode::Here));
    attempt.map(|attempt| attempt.result.settings).unwrap_or_default()
}

/// Returns whether a run has panicked because it had no tokio runtime. Only its text sets such a panic apart, so an
/// experiment decides: the run is repeated within an idle runtime and without one, and only the latter has the panic.
fn lacks_runtime(
    host: &mut dyn Host,
    story: &StoryDefinition,
    request: &RunRequest,
    result: &RunResult,
) -> bool {
    let site = |run: &RunResult| {
        let panic = run.violation().filter(|violation| violation.kind() == ViolationKind::Panic);
        panic.map(|panic| (panic.place.clone(), run.events))
    };
    // The probes continue until well after the panic.
    let request = request.without_files().within_events(Some(2 * result.events + 1000));
    let mut probe =
        |has_runtime| Some(site(&host.attempt(story, &request, Mode::Probe { has_runtime })?.result));
    let with_runtime = probe(true).filter(|found| *found != site(result));
    with_runtime.is_some_and(|with| probe(false).is_some_and(|without| without.is_some() && without != with))
}

fn lacks_fork(request: &RunRequest) -> RunResult {
    let why =
        Violation::new(ViolationKind::NeedsFork.name(), "the world has no processes", process::NEEDS_FORK);
    request.lost(Verdict::Broken, why)
}

/// Returns the result of a run that cannot have the mode that it needs.
fn unmet(request: &RunRequest, mode: Mode, result: RunResult) -> RunResult {
    let failures = match result.violation().cloned() {
        Some(cause) if mode == Mode::Threads => {
            let (oracle, claim) =
                (ViolationKind::NeedsThreads.name(), "all tasks can share the thread of the world");
            vec![Failure::new(
                Verdict::Broken,
                Violation { oracle: oracle.into(), claim: claim.into(), ..cause },
            )]
        }
        _ => lacks_fork(request).failures,
    };
    result.with_failures(failures)
}

impl RunResult {
    /// Returns whether the run could not be made, because it got no fork or no threads.
    pub fn lacks_isolation(&self) -> bool {
        matches!(self.violation_kind(), Some(ViolationKind::NeedsFork | ViolationKind::NeedsThreads))
    }
}

/// Makes an attempt in this fork, and returns it as JSON for [`read_answer`].
pub(super) fn answer(request: &RunRequest, mode: Mode, attempt: impl FnOnce() -> RunAttempt) -> Vec<u8> {
    // In the other modes, the fork of an experiment may be reused, so the worker discards its output.
    let is_experiment = request.attempt.is_experiment && mode == Mode::Fork;
    if is_experiment
        || request.attempt.locates_futures
        || matches!(mode, Mode::Probe { .. } | Mode::FirstStep)
    {
        silence();
    }
    mode.prepare();
    serde_json::to_vec(&attempt()).expect("a result can be written as JSON")
}

/// Reads what a fork has answered. One that hangs or dies gives a failed result.
pub(super) fn read_answer(request: &RunRequest, answer: Result<Vec<u8>, ForkError>) -> RunAttempt {
    let unfinished = |check, why: String| Violation::new(check, "the world runs to its end", why);
    let (verdict, violation) = match answer.map(|json| from_bytes(&json)) {
        Ok(Ok(attempt)) => return attempt,
        Ok(Err(bad_json)) => (Verdict::Broken, unfinished("process", bad_json.to_string())),
        // A zero duration means that a native node has blocked the world's thread.
        Err(ForkError::Hangs(step, time)) if time.is_zero() => {
            (Verdict::Liveness, Violation::new("hang", "every step returns", step))
        }
        Err(error @ ForkError::Hangs(..)) => (Verdict::Liveness, unfinished("process", error.to_string())),
        // A native node has called `exit`, or a trial has given up.
        Err(ForkError::Ended(how)) if how == guard::EXIT => {
            let result = request.lost(Verdict::Broken, unfinished("refused", how));
            return RunAttempt { need: Some(Need::Threads), ..result.into() };
        }
        Err(error) => (Verdict::Broken, unfinished("process", error.to_string())),
    };
    request.lost(verdict, violation).into()
}

/// Discards what this fork prints.
fn silence() {
    _ = os::null_device().map(|nowhere| redirect_output(&nowhere));
}

/// Redirects the streams of this fork. On error, the inherited ones stay in use.
fn redirect_output(file: &File) {
    _ = os::redirect_stdout(file).and(os::redirect_stderr(file));
}

/// The host that has only the process of a command, and lets a function make each attempt.
pub(super) struct InProcess<'a> {
    pub(super) story_of: &'a dyn Fn(&RunRequest) -> StoryDefinition,
    pub(super) attempt: &'a dyn Fn(&StoryDefinition, &RunRequest) -> RunAttempt,
}

impl Host for InProcess<'_> {
    fn story(&mut self, request: &RunRequest) -> Result<StoryDefinition, String> {
        Ok((self.story_of)(request))
    }

    fn attempt(&mut self, story: &StoryDefinition, request: &RunRequest, mode: Mode) -> Option<RunAttempt> {
        (mode == Mode::Here).then(|| (self.attempt)(story, request))
    }
}

/// The host of `check`: the process of a test, or forks of it.
#[derive(Clone, Copy)]
pub struct TestHost<'a> {
    pub story: &'a StoryDefinition,
    pub uses_forks: bool,
    /// Whether the seeds begin on threads, as they do once one has needed them.
    pub on_threads: bool,
    /// Whether the forks only examine a failure. They then print nothing, and get no threads.
    pub only_examines: bool,
    /// The file for the output of forks, if the test runner would lose it.
    pub log: Option<&'a File>,
}

impl<'a> TestHost<'a> {
    pub fn new(story: &'a StoryDefinition) -> Self {
        Self { story, uses_forks: false, on_threads: false, only_examines: false, log: None }
    }

    /// Returns the host whose forks provide what a run has lacked.
    pub fn providing_for(self, run: &RunResult) -> Self {
        Self { on_threads: run.violation_kind() == Some(ViolationKind::NeedsThreads), ..self }
    }

    /// Runs on a new thread, which is abandoned if a step does not return.
    fn on_watched_thread(self, request: &RunRequest, mode: Mode) -> RunAttempt {
        let (story, max_events) = (self.story.clone(), request.limits.max_events.or(Some(u64::MAX)));
        let mut own = request.clone().within_events(max_events);
        (own.attempt.captures_stacks, own.attempt.runs_in_test) = (true, true);
        let run = move || run::on_this_thread(&story, &own, mode);
        guard::on_watched_thread(request.recipe.seed, STACK, STEP / 2, run).unwrap_or_else(|step| {
            // A node may also have called `exit`, which works only with a thread per task.
            let need = (step == guard::EXIT).then_some(Need::Threads);
            let result = request.lost(Verdict::Liveness, Violation::new("hang", "every step ends", step));
            RunAttempt { need, ..result.into() }
        })
    }
}

impl Host for TestHost<'_> {
    fn story(&mut self, _: &RunRequest) -> Result<StoryDefinition, String> {
        Ok(self.story.clone())
    }

    fn first_mode(&mut self, _: &StoryDefinition, _: &RunRequest) -> Mode {
        match (self.uses_forks && guard::COVERED, self.on_threads) {
            (false, _) => Mode::Here,
            (true, false) => Mode::Fork,
            (true, true) => Mode::Threads,
        }
    }

    fn attempt(&mut self, _: &StoryDefinition, request: &RunRequest, mode: Mode) -> Option<RunAttempt> {
        if mode == Mode::Here {
            return Some(self.on_watched_thread(request, mode));
        }
        if !self.uses_forks || self.only_examines && mode == Mode::Threads {
            return None;
        }
        self.on_threads |= mode == Mode::Threads;
        let in_fork = || {
            self.log.inspect(|file| redirect_output(file));
            if self.only_examines {
                silence();
            }
            let run = || self.on_watched_thread(request, mode);
            answer(request, mode, || if self.log.is_some() { guard::without_capture(run) } else { run() })
        };
        Some(read_answer(request, guard::in_fork(STEP, in_fork)))
    }
}

/// Makes a run in this process as if that were a fork, for a debugger.
pub fn under_debugger(
    story: &StoryDefinition,
    request: &RunRequest,
    on_threads: bool,
) -> Result<RunResult, String> {
    let mode = match (on_threads, story.has_trials()) {
        (true, _) => Mode::Threads,
        // Only a trial gives nodes their own thread-local variables.
        (false, true) => Mode::Trial,
        (false, false) => Mode::Fork,
    };
    let ran = guard::in_place_of_fork(|| run::attempt(story, &request.with_any_controls(), mode));
    ran.map(|attempt| attempt.result).map_err(|error| error.to_string())
}
