//! Makes one attempt at a run. All entry points lead to [`perform`], which creates the world and runs the story in
//! it. `ending.rs` then determines the [`RunResult`].

mod backtrace;
pub(crate) mod branch;
mod catalog;
pub mod costs;
mod deadlock;
mod ending;
mod exercised;
pub mod inputs;
mod limits;
pub(crate) mod mode;
mod observed;
mod outputs;
mod portfolio;
mod recipe;
mod request;
pub mod source_coverage;
pub(crate) mod start;
mod trace_end;
pub mod unsupported;
pub(crate) mod waits;

use std::any::Any;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::SimulatorRules;
use stormglass_sim::chance::DecisionListener;
use stormglass_sim::schedule::search::Run;
use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Schedule, Seed, Sim, guard, mutant, process};

pub use self::catalog::{Catalog, StoryLoader};
use self::ending::EndedRun;
use self::mode::{Mode, Need, RunAttempt};
pub use self::observed::{DebugRequest, ObservedRun};
pub use self::recipe::Recipe;
pub use self::request::RunRequest;
use crate::outcome::{Doubt, Examination, RunResult, StoryKind, Verdict};
use crate::story::StoryDefinition;
use crate::story::context::{RunContext, RunSetup, SeedAndSchedule};
use crate::story::stage::Stage;

/// Events after which a run that has not ended is a liveness violation. No story needs nearly as many.
pub const MAX_EVENTS: u64 = 50_000_000;

/// How long code may run without blocking or yielding.
pub(crate) const STEP: Duration = Duration::from_secs(20);

/// The stack size of the thread on which a world runs, in bytes.
pub(crate) const STACK: usize = 8 << 20;

/// An attempt, and the contents of the files that its request asks for.
struct CompletedRun {
    attempt: RunAttempt,
    trace: Option<Vec<u8>>,
    history: Option<String>,
}

/// Makes an attempt in this process, and writes its files. It gets a new thread, so that thread-local variables of the
/// code under test do not survive into the next seed.
pub(crate) fn attempt(story: &StoryDefinition, request: &RunRequest, mode: Mode) -> RunAttempt {
    match request.outputs.reached {
        Some(_) => mutant::record(),
        None => mutant::select(request.recipe.mutant),
    }
    let ran = outputs::write(request, |witness| {
        let run = || {
            on_fresh_thread(story, request, mode, |seed, config| {
                Sim::with(seed, Config { witness, ..config })
            })
        };
        // `without_capture` uses up one of std's thread ids, from which programs derive random numbers. So in a fork every
        // run calls it, or tracing would change the run.
        if request.outputs.trace.is_some() || guard::is_fork() { guard::without_capture(run) } else { run() }
    });
    ran.map_or_else(|violation| request.lost(Verdict::Broken, violation).into(), |ran| ran.attempt)
}

/// Makes an attempt in this process, after `prepare` has seen the simulator.
pub(crate) fn prepared(
    story: &StoryDefinition,
    request: &RunRequest,
    prepare: impl FnOnce(&mut Sim) + Send,
) -> RunAttempt {
    let new_sim = |seed, config| {
        let mut sim = Sim::with(seed, config);
        prepare(&mut sim);
        sim
    };
    on_fresh_thread(story, request, Mode::Here, new_sim).attempt
}

/// Makes a single attempt in this process, without a rehearsal. `witness` receives every decision.
pub fn once(story: &StoryDefinition, request: &RunRequest, witness: Option<DecisionListener>) -> RunResult {
    let new_sim = |seed, config| Sim::with(seed, Config { witness, ..config });
    on_fresh_thread(story, &request.with_any_controls(), Mode::Here, new_sim).attempt.result
}

/// Makes the run that an exhaustive search has planned. Also returns that plan, extended by the choices it has met.
pub fn explore_once(story: &StoryDefinition, request: &RunRequest, run: Run) -> (RunResult, Run) {
    guard::on_fresh_thread(request.recipe.seed, STACK, move || {
        let (strategy, followed) = run.follow();
        let new_sim = |config| Sim::scheduled(Seed(request.recipe.seed), config, strategy);
        (perform(story, &request.with_any_controls(), Mode::Here, new_sim).attempt.result, followed.run())
    })
}

/// Makes an attempt on the calling thread, on behalf of the function `check`.
pub(crate) fn on_this_thread(story: &StoryDefinition, request: &RunRequest, mode: Mode) -> RunAttempt {
    perform(story, request, mode, |config| Sim::with(Seed(request.recipe.seed), config)).attempt
}

fn on_fresh_thread(
    story: &StoryDefinition,
    request: &RunRequest,
    mode: Mode,
    new_sim: impl FnOnce(Seed, Config) -> Sim + Send,
) -> CompletedRun {
    let seed = start::boot_seed(story, &request.recipe);
    guard::on_fresh_thread(seed, STACK, || {
        perform(story, request, mode, |config| new_sim(Seed(seed), config))
    })
}

/// Configures the simulator for a run. `new_sim` creates it, so that callers can add hooks of their own.
fn create_world(
    story: &StoryDefinition,
    request: &RunRequest,
    schedule: Schedule,
    new_sim: impl FnOnce(Config) -> Sim,
) -> Sim {
    let config = Config {
        schedule,
        overrides: request.recipe.overrides.clone(),
        trace: request.outputs.trace.is_some(),
        max_time: Some(story.time_limit()),
        ends_at: request.recipe.until_ns.map(Duration::from_nanos),
        // `Asynchronous` is the exhaustive search, which covers orders of events but not random decisions.
        buggify: request.recipe.schedule != Schedule::Asynchronous,
        max_events: Some(request.limits.max_events.unwrap_or(MAX_EVENTS)),
        epoch: story.start_of_clocks(),
        ..Config::default()
    };
    let mut sim = new_sim(config);
    sim.set_rules(SimulatorRules {
        forces_ext4: request.recipe.rules.forces_ext4,
        gets_output_of_own_thread: !request.attempt.runs_in_test,
        owns_thread: !story.profile().has_code_in_worker(),
    });
    story.rules.configure(&mut sim);
    if !backtrace::is_captured(story, request) {
        sim.without_backtraces();
    }
    if request.attempt.locates_futures {
        sim.locate_futures();
    }
    if let Some(statics) = &request.attempt.private_statics {
        sim.make_private(statics);
    }
    if request.outputs.traces_packets {
        sim.trace_packets();
    }
    // Let the trace show the messages and files that contain the value that the report follows.
    if let Some(value) = &request.outputs.follows {
        sim.trace_bytes(&crate::history::dispute::patterns(value));
    }
    if let Some(timeout) = request.limits.timeout {
        sim.limit_cpu_time(timeout);
    }
    for endless in &request.attempt.loops {
        sim.pause_in(*endless);
    }
    sim.output(if request.outputs.is_silent { Output::Hidden } else { Output::Labelled });
    if let Some(folder) = &request.outputs.cores {
        process::write_cores_to(folder);
    }
    if let (Some(folder), Some(reader)) = (&request.outputs.coverage, request.line_reader) {
        source_coverage::folder::record_in(folder.clone(), reader);
    }
    sim
}

fn new_context(story: &StoryDefinition, request: &RunRequest) -> Rc<RunContext> {
    RunContext::new(RunSetup {
        random: SeedAndSchedule::of(story, &request.recipe).into(),
        shares_start: SeedAndSchedule::shared(story, &request.recipe).is_some().into(),
        starts: story.starts,
        time_limit: story.time_limit(),
        options: request.recipe.rules.clone(),
        story: story.rules.clone(),
        has_front_end: story.profile() != StoryKind::Linked,
        rehearsal: request.recipe.rehearsal.clone(),
        live_restarts: request.attempt.live_restarts,
        controls: request.recipe.controls.clone().unwrap_or_default(),
        lacks_controls: request.recipe.controls.is_none(),
        wants_history: request.outputs.history.is_some(),
    })
}

/// Makes a run on this thread: creates the world, runs the story in it, and checks what has happened.
fn perform(
    story: &StoryDefinition,
    request: &RunRequest,
    mode: Mode,
    new_sim: impl FnOnce(Config) -> Sim,
) -> CompletedRun {
    // Keep nodes from changing the host's files.
    guard::refuse_files();
    // Seeds that share a startup phase boot with a common schedule: see `start.rs`.
    let shared = SeedAndSchedule::shared(story, &request.recipe);
    let boot = shared.unwrap_or(SeedAndSchedule::of(story, &request.recipe));
    let context = new_context(story, request);
    let mut sim = create_world(story, request, boot.schedule, new_sim);
    let mut kept_stage = None;
    let world = mode.run(&mut sim, |world| {
        let stage = kept_stage.insert(Stage::new(world, request.recipe.bug.clone(), context.clone()));
        story.run(stage.clone())
    });
    if let Some(stage) = kept_stage {
        stage.context().record_programs();
    }
    let shared_seed = shared.map(|start| start.seed);
    let endless_loop = sim.executables().endless_loop;
    let mut ran = EndedRun { story, request, context: &context, shared_seed, world }.conclude(sim);
    let RunAttempt { result, need, .. } = &mut ran.attempt;
    let of_story = result.examination.doubts.contains(&Doubt::NoControls).then_some(Need::Controls);
    *need = of_story.or(mode.take_need(result)).or(endless_loop.map(Need::TimeIn));
    // Most runs pass, and their facts for excuses would only be parsed and dropped.
    if !result.examination.needs_inquiry(result.verdict) {
        let Examination { rehearsal, warnings, .. } = std::mem::take(&mut result.examination);
        result.examination = Examination { rehearsal, warnings, ..Examination::default() };
    }
    ran
}

pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".into())
}
