//! Runs one story with one seed. All entry points lead to [`perform`], which creates the world and runs the story in
//! it. `ending.rs` then determines the [`RunResult`].

mod backtrace;
pub(crate) mod branch;
mod catalog;
pub(crate) mod costs;
mod ending;
mod exercised;
pub(crate) mod fork;
pub(crate) mod held_output;
pub(crate) mod inputs;
mod limits;
pub(crate) mod mode;
pub(crate) mod passes;
mod portfolio;
mod request;
pub(crate) mod source_coverage;
pub(crate) mod start;
mod trace_end;
pub(crate) mod unsupported;
pub(crate) mod visit;
pub(crate) mod waits;

use std::any::Any;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::SimulatorRules;
use stormglass_sim::chance::DecisionListener;
use stormglass_sim::schedule::search::Run;
use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Schedule, Seed, Sim, guard, process};

pub use self::catalog::{Catalog, StoryLoader};
use self::ending::EndedRun;
pub(crate) use self::mode::{ExecutionMode, ForkMode, RunAttempt};
pub use self::request::RunRequest;
use crate::outcome::{RunResult, StoryKind};
use crate::story::Story;
use crate::story::context::{RunContext, RunSetup, SeedAndSchedule};
use crate::story::stage::Stage;

/// Events after which a run that has not ended is a liveness violation. No story needs nearly as many.
pub(crate) const MAX_EVENTS: u64 = 50_000_000;

const MAX_ENDLESS_LOOPS: usize = 8;

/// The stack size of the thread on which a world runs, in bytes.
pub(crate) const STACK: usize = 8 << 20;

/// The outcome of a run, and its trace if the request asked for one.
pub(crate) struct CompletedRun {
    pub(crate) attempt: RunAttempt,
    pub(crate) trace: Option<Vec<u8>>,
    endless_loop: Option<process::EndlessLoop>,
}

impl CompletedRun {
    /// Returns the `earlier` endless loops plus the one that has ended this run, or `None` if the result is final. An
    /// executable that spins stops virtual time, so the run is repeated with time passing in these loops.
    pub(crate) fn retry_with(&self, earlier: &[process::EndlessLoop]) -> Option<Vec<process::EndlessLoop>> {
        let new = self.endless_loop?;
        (earlier.len() < MAX_ENDLESS_LOOPS).then(|| [earlier, &[new]].concat())
    }
}

/// Runs a request on a new thread, so that thread-local variables of the code under test do not survive into the
/// next seed. `listener` receives every decision.
pub(crate) fn on_fresh_thread(
    story: &Story,
    request: &RunRequest,
    mode: ExecutionMode,
    listener: Option<DecisionListener>,
) -> CompletedRun {
    let (story, request) = (story.clone(), request.clone());
    let is_traced = request.trace.is_some();
    let seed = start::boot_seed(&story, &request);
    let run = move || {
        guard::on_fresh_thread(seed, STACK, move || {
            perform(&story, &request, &mode, |config| {
                Sim::with(Seed(seed), Config { witness: listener, ..config })
            })
        })
    };
    // `without_capture` uses up one of std's thread ids, from which programs derive random numbers. So in a fork every
    // run calls it, or tracing would change the run.
    if is_traced || guard::is_fork() { guard::without_capture(run) } else { run() }
}

/// Makes the run that an exhaustive search has planned. Also returns that plan, extended by the choices it has met.
pub(crate) fn explore_once(story: &Story, request: &RunRequest, run: Run) -> (RunResult, Run) {
    let (story, request) = (story.clone(), request.clone());
    guard::on_fresh_thread(request.seed, STACK, move || {
        let (strategy, followed) = run.follow();
        let ran = perform(&story, &request, &ExecutionMode::Tasks, |config| {
            Sim::scheduled(Seed(request.seed), config, strategy)
        });
        (ran.attempt.outcome, followed.run())
    })
}

/// Runs one seed on the calling thread, on behalf of the `check` function.
pub(crate) fn for_check(story: &Story, seed: Seed, mode: &ExecutionMode) -> RunAttempt {
    let request = RunRequest {
        captures_stacks: true,
        runs_in_test: true,
        max_events: Some(u64::MAX),
        ..RunRequest::new(story.name(), seed.0, None)
    };
    let mut last = None;
    let outcome = passes::settle_restarts(&request, &mut |request| {
        let attempt = perform(story, request, mode, |config| Sim::with(seed, config)).attempt;
        last.insert(attempt).outcome.clone()
    });
    RunAttempt { outcome, ..last.expect("a seed runs at least once") }
}

/// Configures the simulator for a run. `new_sim` creates it, so that callers can add hooks of their own.
fn create_world(
    story: &Story,
    request: &RunRequest,
    mode: &ExecutionMode,
    schedule: Schedule,
    new_sim: impl FnOnce(Config) -> Sim,
) -> Sim {
    let config = Config {
        schedule,
        overrides: request.overrides.clone(),
        trace: request.trace.is_some(),
        max_time: Some(story.time_limit()),
        ends_at: request.until_ns.map(Duration::from_nanos),
        // `Asynchronous` is the exhaustive search, which covers orders of events but not random decisions.
        buggify: request.schedule != Schedule::Asynchronous,
        max_events: Some(mode.max_events().or(request.max_events).unwrap_or(MAX_EVENTS)),
        epoch: story.start_of_clocks(),
        ..Config::default()
    };
    let mut sim = new_sim(config);
    sim.set_rules(SimulatorRules {
        forces_ext4: request.rules.forces_ext4,
        gets_output_of_own_thread: !request.runs_in_test,
        owns_thread: !story.profile().has_code_in_worker(),
    });
    story.rules.configure(&mut sim);
    if !backtrace::is_captured(story, request) {
        sim.without_backtraces();
    }
    if request.traces_packets {
        sim.trace_packets();
    }
    // Let the trace show the messages and files that contain the value that the report follows.
    if let Some(value) = &request.follows {
        sim.trace_bytes(&crate::history::dispute::patterns(value));
    }
    if let Some(timeout) = request.timeout {
        sim.limit_cpu_time(timeout);
    }
    for endless in &request.loops {
        sim.pause_in(*endless);
    }
    sim.output(Output::Labelled);
    if let Some(folder) = &request.cores {
        process::write_cores_to(folder);
    }
    if let (Some(folder), Some(reader)) = (&request.coverage, request.line_reader) {
        source_coverage::folder::record_in(folder.clone(), reader);
    }
    sim
}

fn new_context(story: &Story, request: &RunRequest) -> Rc<RunContext> {
    RunContext::new(RunSetup {
        random: SeedAndSchedule::of(story, request).into(),
        shares_start: SeedAndSchedule::shared(story, request).is_some().into(),
        starts: story.starts,
        time_limit: story.time_limit(),
        options: request.rules.clone(),
        story: story.rules.clone(),
        has_front_end: story.profile() != StoryKind::Linked,
        pass: request.pass.plan(),
        live_restarts: request.live_restarts,
        role_counts: request.role_counts.clone().unwrap_or_default(),
        wants_history: request.traces_history,
    })
}

/// Makes a run on this thread: creates the world, runs the story in it, and checks what has happened.
fn perform(
    story: &Story,
    request: &RunRequest,
    mode: &ExecutionMode,
    new_sim: impl FnOnce(Config) -> Sim,
) -> CompletedRun {
    // Keep nodes from changing the host's files.
    guard::refuse_files();
    // Seeds that share a startup phase boot with a common schedule: see `start.rs`.
    let shared = SeedAndSchedule::shared(story, request);
    let boot = shared.unwrap_or(SeedAndSchedule::of(story, request));
    let context = new_context(story, request);
    let mut sim = create_world(story, request, mode, boot.schedule, new_sim);
    let mut kept_stage = None;
    let world = mode.run(&mut sim, |world| {
        let stage = kept_stage.insert(Stage::new(world, request.bug.clone(), context.clone()));
        story.run(stage.clone())
    });
    if let Some(stage) = kept_stage {
        stage.context().record_programs();
    }
    let shared_seed = shared.map(|start| start.seed);
    EndedRun { story, request, context: &context, shared_seed, world }.conclude(sim, mode)
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".into())
}
