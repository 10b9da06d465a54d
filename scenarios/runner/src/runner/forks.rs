//! The host of a worker, which makes attempts in its own process, from boot snapshots, or in forks.
//!
//! A fork inherits all static variables and the heap, and every run in the worker changes them: at least std's thread
//! counter, from which `fastrand` and `tempfile` derive random numbers. So the forks are made by a *fork server*, a
//! copy of the worker from before its first run.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use stormglass_sim::guard::{self, ForkError, ForkPurpose, ForkServer};
use stormglass_sim::process;

use super::attempts::{Host, answer, read_answer};
use super::held_output::HeldOutput;
use crate::outcome::{Failure, RunResult, Verdict, Violation};
use crate::run::branch::BootSnapshots;
use crate::run::costs::CpuCosts;
use crate::run::mode::{Mode, Need, RunAttempt};
use crate::run::{self, Catalog, Recipe, RunRequest, STACK, STEP};
use crate::story::StoryDefinition;
use crate::support::{from_bytes, os};

/// The number of consecutive runs that must be *routine* before a fork is reused. Such a run passes, or has only failures
/// that a new fork has shown before. Any other run is repeated in a new fork, so reuse saves time only if most are routine.
const ROUTINE_BEFORE_REUSE: u64 = 3;

/// Of the runs in reused forks, the first of these and then every hundredth is compared with a run in a new fork.
const FIRST_SAMPLE: u64 = 20;

const SIGXCPU: i32 = 24;

/// A fork server, and how its runs have ended.
struct ServerState {
    /// If it failed to start, only the runs that need a fork report the error.
    process: io::Result<Arc<ForkServer>>,
    /// The number of consecutive routine runs. It begins so that one suffices, since nothing has failed yet.
    routine_runs: u64,
    reused_runs: u64,
    /// The failures that new forks have shown, by their ids.
    confirmed: BTreeSet<String>,
    /// Whether a seed has given another run in a reused fork than in a new one. No fork is reused after that.
    has_diverged: bool,
}

impl ServerState {
    fn is_routine(&self, attempt: &RunAttempt) -> bool {
        let is_confirmed = |failure: &Failure| self.confirmed.contains(&failure.id());
        has_passed(attempt) || has_failed(attempt) && attempt.result.failures.iter().all(is_confirmed)
    }
}

pub struct WorkerHost {
    stories: Catalog,
    /// None if the worker has no fixed addresses. A program with `#[story]` tests has a second one for runs on threads,
    /// whose spare threads would slow down the trials.
    servers: Vec<ServerState>,
    /// Holds back what a run prints, until it is known whether the run is repeated.
    output: Option<HeldOutput>,
    /// What needs threads in the first step of a story, if anything does, by the story's name.
    begins_on_threads: BTreeMap<String, Option<String>>,
    /// What has needed threads in the latest trial or first step.
    thread_cause: Option<String>,
    pub snapshots: BootSnapshots,
    /// The CPU time of the executables in runs that may use a boot snapshot.
    pub costs: CpuCosts,
    /// It is called before each attempt.
    on_attempt: fn(&RunRequest),
}

impl WorkerHost {
    /// Starts the fork servers, if it `has_forks`. No world may have run in this process.
    pub fn start(stories: &Catalog, has_forks: bool, on_attempt: fn(&RunRequest)) -> Self {
        if has_forks {
            super::statics::watch();
        }
        let has_trials = has_forks && stories.iter().any(StoryDefinition::has_trials);
        let output = if has_trials { HeldOutput::new().ok() } else { None };
        let in_fork = |message: &[u8]| {
            let (request, mode, holds_output) =
                from_bytes(message).expect("the worker writes valid requests");
            let request = RunRequest { line_reader: stories.line_reader(), ..request };
            let story = stories.story_of(&request).expect("the worker has found the story");
            output.iter().filter(|_| holds_output).for_each(HeldOutput::capture);
            let answer = answer(&request, mode, || run::attempt(&story, &request, mode));
            if holds_output {
                process::dismiss_threads();
            }
            answer
        };
        let start = |purpose| ServerState {
            process: ForkServer::start(purpose, STACK, &in_fork).map(Arc::new),
            routine_runs: ROUTINE_BEFORE_REUSE - 1,
            reused_runs: 0,
            confirmed: BTreeSet::new(),
            has_diverged: false,
        };
        let servers = match (has_forks, has_trials) {
            (false, _) => Vec::new(),
            (true, false) => vec![start(ForkPurpose::General)],
            (true, true) => {
                vec![start(ForkPurpose::Trials), start(ForkPurpose::Threads(process::prepare_fork_server))]
            }
        };
        let (begins_on_threads, thread_cause, snapshots, costs) = Default::default();
        Self {
            stories: stories.clone(),
            servers,
            output,
            begins_on_threads,
            thread_cause,
            snapshots,
            costs,
            on_attempt,
        }
    }

    pub fn servers(&self) -> Vec<Arc<ForkServer>> {
        self.servers.iter().filter_map(|server| server.process.as_ref().ok().cloned()).collect()
    }

    /// Returns whether a run gets a fork of the worker itself, so that a mutant's static variables reach no other run.
    fn runs_alone(&self, request: &RunRequest) -> bool {
        request.limits.cpu_limit.is_some() && guard::COVERED && !self.servers.is_empty()
    }

    /// Returns what has made the latest trial give up, if it has.
    fn cause_of_threads(&self) -> Option<String> {
        self.servers[0].process.as_ref().ok()?.cause_of_exit()
    }

    fn in_fork(&self, server: usize, request: &RunRequest, mode: Mode, may_reuse: bool) -> RunAttempt {
        // The output of these attempts is discarded, and must not displace that of the run which they examine.
        if !request.attempt.locates_futures
            && !request.attempt.is_experiment
            && !matches!(mode, Mode::Probe { .. })
        {
            _ = self.output.as_ref().map(|output| output.end(false));
        }
        let ask = || {
            let server =
                self.servers[server].process.as_ref().map_err(|it| io::Error::other(it.to_string()))?;
            let holds_output = may_reuse || mode == Mode::Trial || request.attempt.is_experiment;
            let message = serde_json::to_vec(&(request, mode, holds_output)).map_err(io::Error::from)?;
            // A thread that never blocks cannot end its run at the timeout by itself.
            let limit = request
                .limits
                .timeout
                .filter(|_| mode == Mode::Threads)
                .map_or(STEP, |timeout| timeout.min(STEP));
            if may_reuse {
                server.in_reused_fork(limit, &message)
            } else {
                server.in_new_fork(limit, &message)
            }
        };
        match &self.output {
            Some(output) if request.attempt.is_experiment => {
                read_answer(request, output.without_output_of(ask))
            }
            _ => read_answer(request, ask()),
        }
    }

    /// Makes an attempt in a reusable fork if enough runs were routine. A new fork repeats all others and a sample of
    /// the routine ones, and must agree.
    fn with_reuse(&mut self, index: usize, request: &RunRequest, mode: Mode) -> RunAttempt {
        // Watching wakers changes constants, which a reused fork does not restore.
        if request.attempt.locates_futures {
            return self.in_fork(index, request, mode, false);
        }
        let server = &self.servers[index];
        let is_waiting = |server: &ServerState| server.process.as_ref().is_ok_and(|it| it.has_waiting_fork());
        let may_reuse = server.routine_runs >= ROUTINE_BEFORE_REUSE && !server.has_diverged;
        // Experiments may fail in a correct test, and a failure that counts is repeated afterwards.
        if request.attempt.is_experiment {
            return self.in_fork(index, request, mode, may_reuse);
        }
        let is_reused = may_reuse && is_waiting(server);
        let attempt = self.in_fork(index, request, mode, may_reuse);
        let server = &mut self.servers[index];
        // If a new fork could not be kept for reuse, preparing it was wasted.
        let was_wasted = may_reuse && !is_reused && !is_waiting(server);
        let is_routine = server.is_routine(&attempt);
        server.routine_runs = if is_routine && !was_wasted { server.routine_runs + 1 } else { 0 };
        server.reused_runs += u64::from(is_reused);
        if is_reused && is_routine && server.reused_runs % 100 != FIRST_SAMPLE {
            return attempt;
        }
        if !is_reused {
            server.confirmed.extend(attempt.result.failures.iter().map(Failure::id));
            return attempt;
        }
        let mut alone = self.in_fork(index, request, mode, false);
        self.servers[index].confirmed.extend(alone.result.failures.iter().map(Failure::id));
        let has_differed = match is_routine {
            true if alone.result.verdict == attempt.result.verdict && is_comparable(&alone) => {
                attempt.result.digest != alone.result.digest
            }
            true => is_comparable(&alone),
            false => {
                has_failed(&attempt)
                    && !has_failed(&alone)
                    && matches!(alone.need, None | Some(Need::MaybeRuntime))
            }
        };
        self.servers[index].has_diverged |= has_differed;
        // A failure of the new fork is the one that replays, and it already keeps the campaign from passing.
        if has_differed && !has_failed(&alone) {
            alone.result.edit_failures(|all| all.insert(0, divergence(&attempt.result)));
        }
        alone
    }
}

fn has_passed(RunAttempt { result, need, .. }: &RunAttempt) -> bool {
    need.is_none() && result.verdict == Verdict::Holds
}

/// Returns whether an attempt says something about its seed. A limit of the host may strike in any run.
fn is_comparable(RunAttempt { result, need, .. }: &RunAttempt) -> bool {
    matches!(need, None | Some(Need::MaybeRuntime)) && !result.is_cut_short()
}

/// Returns whether a run has a failure that is not known.
fn has_failed(attempt @ RunAttempt { result, .. }: &RunAttempt) -> bool {
    let is_new = |failure: &Failure| {
        (failure.verdict.is_failure() || failure.is_of_system()) && !result.rules.knows(failure)
    };
    is_comparable(attempt) && result.failures.iter().any(is_new)
}

fn divergence(in_reused_fork: &RunResult) -> Failure {
    let what =
        in_reused_fork.signature().map_or("had other events".into(), |failure| format!("failed ({failure})"));
    let witness = format!(
        "after other seeds in one process it {what}, but not alone, so the test depends on state outside of its run"
    );
    Failure::new(Verdict::Undecided, Violation::new("determinism", "a seed gives one run", witness))
}

impl Host for WorkerHost {
    fn story(&mut self, request: &RunRequest) -> Result<StoryDefinition, String> {
        self.stories.story_of(request)
    }

    /// If the first step of seed 0 needs threads, as when it creates a process, all seeds skip their trials. The seed is
    /// fixed, so that the answer does not depend on the order of the runs.
    fn first_mode(&mut self, story: &StoryDefinition, request: &RunRequest) -> Mode {
        if !story.has_trials() {
            return if self.runs_alone(request) { Mode::Fork } else { Mode::Here };
        }
        if self.runs_alone(request) || self.servers.is_empty() {
            return Mode::Threads;
        }
        if !self.begins_on_threads.contains_key(story.name()) {
            let first = Recipe::of_seed(story.name(), 0, None).request().with_any_controls();
            self.in_fork(0, &first, Mode::FirstStep, false);
            self.begins_on_threads.insert(first.recipe.story, self.cause_of_threads());
        }
        self.thread_cause.clone_from(&self.begins_on_threads[story.name()]);
        if self.thread_cause.is_some() { Mode::Threads } else { Mode::Trial }
    }

    fn attempt(&mut self, story: &StoryDefinition, request: &RunRequest, mode: Mode) -> Option<RunAttempt> {
        (self.on_attempt)(request);
        let here = || run::attempt(story, request, mode);
        let mut attempt = match mode {
            Mode::Here => self.snapshots.run(story, request).unwrap_or_else(here),
            Mode::Probe { .. } if self.runs_alone(request) => return None,
            _ if self.runs_alone(request) => alone(request, &|| answer(request, mode, here)),
            Mode::Probe { .. } if self.servers.is_empty() => {
                read_answer(request, guard::in_fork(STEP, || answer(request, mode, here)))
            }
            _ if self.servers.is_empty() => return None,
            Mode::Trial => self.with_reuse(0, request, mode),
            Mode::Threads if self.servers.len() > 1 => self.with_reuse(1, request, mode),
            _ => self.in_fork(0, request, mode, false),
        };
        match mode {
            Mode::Trial => self.thread_cause = self.cause_of_threads(),
            Mode::Threads => {
                attempt.result.tested.threads.extend(self.thread_cause.clone().map(|it| (it, 1)))
            }
            _ => {}
        }
        if request.may_branch {
            self.costs.add(&attempt.costs);
        }
        Some(attempt)
    }

    fn accept(&mut self, request: &RunRequest) {
        // The streams may be closed.
        _ = self.output.as_ref().map(|output| output.end(!request.outputs.is_silent));
    }
}

/// Calls `answer` in a fork that is killed at the request's limit of CPU time. A mutant may well crash it.
fn alone(request: &RunRequest, answer: &dyn Fn() -> Vec<u8>) -> RunAttempt {
    let seconds = request.limits.cpu_limit.unwrap_or(u64::MAX);
    let hang = |why| (Verdict::Liveness, Violation::new("hang", "every step returns", why));
    let (verdict, violation) = match guard::in_fork(STEP, || {
        // If the limit cannot be set, the campaign's limit on real time ends the run.
        _ = os::limit_cpu_time(seconds);
        answer()
    }) {
        Err(error) if error.signal() == Some(SIGXCPU) => {
            hang(format!("the run had not ended after {seconds} s of CPU time"))
        }
        Err(ForkError::Ended(how)) => {
            (Verdict::Safety, Violation::new("abort", "the process survives", format!("it ended with {how}")))
        }
        Err(error @ ForkError::Hangs(..)) => hang(error.to_string()),
        other => return read_answer(request, other),
    };
    request.lost(verdict, violation).into()
}
