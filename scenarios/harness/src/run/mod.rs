//! Runs one story with one seed, and determines the [`RunResult`].

mod backtrace;
pub(crate) mod branch;
mod catalog;
pub(crate) mod costs;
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
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::{CollectByInsert, export};
use stormglass_sim::activity::SimulatorRules;
use stormglass_sim::chance::DecisionListener;
use stormglass_sim::schedule::search::Run;
use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Finding, FindingKind, Schedule, Seed, Sim, guard, process};

pub use self::catalog::{Catalog, StoryLoader};
pub(crate) use self::mode::{ExecutionMode, ForkMode, RunAttempt};
pub use self::request::RunRequest;
use crate::faults::log::LoggedFault;
use crate::outcome::verdict::{self, Conclusion, RunExtent, RunRecord};
use crate::outcome::{EventCounts, Failure, PhaseCosts, RunResult, StoryKind, Verdict, Violation};
use crate::story::Story;
use crate::story::context::evidence::{CollectedEvidence, FinalCheck, RunEvidence};
use crate::story::context::{RunContext, RunSetup, SeedAndSchedule};
use crate::story::stage::Stage;
use crate::support::versions::simulator_rules;
use crate::support::{counted, nanos};

/// Events after which a run that has not ended is a liveness violation. No story needs nearly as many.
pub(crate) const MAX_EVENTS: u64 = 50_000_000;

/// The maximum number of times that a run restarts because an executable is in an endless loop.
const MAX_LOOPS: usize = 8;

/// The maximum number of injected faults that a result describes in words.
const MAX_LISTED_FAULTS: usize = 12;

/// The stack size of the thread on which a world runs, in bytes.
pub(crate) const STACK: usize = 8 << 20;

/// The outcome of a run, and its trace if the request asked for one.
pub(crate) struct CompletedRun {
    pub(crate) attempt: RunAttempt,
    pub(crate) trace: Option<Vec<u8>>,
    endless_loop: Option<process::EndlessLoop>,
}

impl CompletedRun {
    /// If an executable's endless loop has ended the run, returns `known` plus that loop. The run is then repeated, and
    /// lets virtual time pass in these loops. Returns `None` if it is not to be repeated.
    pub(crate) fn retry_with(&self, known: &[process::EndlessLoop]) -> Option<Vec<process::EndlessLoop>> {
        if known.len() < MAX_LOOPS { self.endless_loop.map(|new| [known, &[new]].concat()) } else { None }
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
    let seed = SeedAndSchedule::shared(&story, &request).map_or(request.seed, |start| start.seed);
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

/// Makes one run of a search for all orders of events. Returns it with the choices that it had.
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
    perform(story, &request, mode, |config| Sim::with(seed, config)).attempt
}

/// Creates the world for a run.
fn prepare(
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
        ..simulator_rules(request.rules.format)
    });
    story.rules.configure(&mut sim);
    if !backtrace::is_captured(story, request) {
        sim.without_backtraces();
    }
    if request.traces_packets {
        sim.trace_packets();
    }
    // Let the trace show the messages and files that contain the value that the report follows.
    request.follows.as_deref().inspect(|value| sim.trace_bytes(&crate::history::dispute::patterns(value)));
    request.timeout.inspect(|timeout| sim.limit_cpu_time(*timeout));
    for endless in &request.loops {
        sim.pause_in(*endless);
    }
    sim.output(Output::Labelled);
    request.cores.as_deref().inspect(|folder| process::write_cores_to(folder));
    if let Some((folder, reader)) = request.coverage.clone().zip(request.line_reader) {
        source_coverage::folder::record_in(folder, reader);
    }
    sim
}

/// Chooses between the file that a cluster test has kept for `--history` and the history of the final checks.
fn choose_history(record: &mut CollectedEvidence, checked: Option<export::Export>) {
    if let Some(checked) = checked
        && (record.history.is_none() || record.prefers_violated_history && checked.is_violated)
    {
        record.history = Some(trace_end::history_file(checked));
    }
}

/// Runs the final checks, and returns the history that they have checked if it is wanted.
fn check_and_export(is_wanted: bool, check: impl FnOnce()) -> Option<export::Export> {
    if is_wanted {
        return export::capture(check);
    }
    check();
    None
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
        pass: request.pass.clone(),
        role_counts: request.role_counts.clone().unwrap_or_default(),
        wants_history: request.traces_history,
    })
}

fn perform(
    story: &Story,
    request: &RunRequest,
    mode: &ExecutionMode,
    new_sim: impl FnOnce(Config) -> Sim,
) -> CompletedRun {
    // Keep nodes from changing the host's files.
    guard::refuse_files();
    let own = SeedAndSchedule::of(story, request);
    // If seeds share a boot snapshot, the world boots with `start` and continues with `own`.
    let start = SeedAndSchedule::shared(story, request);
    let context = new_context(story, request);
    let evidence = &context.evidence;
    let mut sim = prepare(story, request, mode, start.unwrap_or(own).schedule, new_sim);
    let mut stage = None;
    let mut ran = mode.run(&mut sim, |world| {
        story.run(stage.insert(Stage::new(world, request.bug.clone(), context.clone())).clone())
    });
    if let Some(stage) = stage {
        stage.context().record_programs(sim.caught_panics());
    }
    let excused_panics = context.describe_excused_panics(sim.excused_panics());
    let is_stalled = evidence.ended_by() == Some(Verdict::Liveness);
    let executables = sim.executables();
    context.evidence.note_executed(&executables.usage);
    let activity = sim.activity();
    let costs = PhaseCosts::new(sim.phase_costs());
    let file_system = sim.file_system_relied_on();
    let profile = story.profile().of_run(!executables.usage.is_empty());
    let exceeded = limits::take_violation(profile, &executables, ran.events, &mut ran.findings);
    // If the run hangs, add what each task waits for to its failure and its trace.
    waits::add(&sim, &mut ran, is_stalled, request.captures_stacks || request.trace.is_some());
    drop(sim);
    if let Some((verdict, violation)) = exceeded
        && evidence.ended_by().is_none()
    {
        evidence.note_ending(verdict, violation);
    }
    let mut failures = Vec::new();
    let check = || failures = self::failures(evidence, &ran.findings);
    let checked = check_and_export(request.traces_history && profile.has_code_in_worker(), check);
    let mut record = evidence.take_collected();
    choose_history(&mut record, checked);
    record.facts.ended_at = ran.now;
    let extent = extent_of(request, &ran, evidence);
    let exercised = exercised::of(&context, &record.facts, &activity);
    let mut conclusion = verdict::conclude(RunRecord {
        extent,
        evidence: std::mem::take(&mut record.facts),
        activity,
        failures,
        rules: request.rules.clone(),
        inconclusive: record.inconclusive.take(),
    });
    let tested = &mut conclusion.tested;
    tested.exercised = exercised;
    tested.exits.extend(excused_panics.into_iter().map(|text| (text, 1)));
    tested.absent = executables.absent.into_iter().map(|absent| (absent.feature, 1)).collect_by_insert();
    tested.file_systems.extend(file_system.map(|model| (model.name().to_owned(), 1)));
    tested.notes.extend(executables.throttled.iter().map(|node| (limits::throttle_note(node), 1)));
    tested.shared_starts.extend(start.map(|start| start.seed.to_string()));
    for script in &context.faults.log().scripts {
        tested.strategies.extend(script.strategies.iter().map(|name| (name.clone(), 1)));
    }

    let history = record.history.take();
    let dispute = record.dispute.take();
    let mut outcome =
        RunResult { profile, costs, ..result_of(story, request, &ran, &context, record, conclusion) };
    context.clear();
    if backtrace::is_captured(story, request) {
        backtrace::append(&mut outcome, &ran.findings);
    }
    trace_end::finish(request, &mut outcome, ran.trace.as_mut(), dispute, history);
    let costs = costs::CpuCosts::of(&executables.usage);
    let attempt = RunAttempt { costs, ..RunAttempt::new(outcome, mode) };
    CompletedRun { attempt, trace: ran.trace, endless_loop: executables.endless_loop }
}

fn extent_of(request: &RunRequest, ran: &stormglass_sim::Outcome<()>, evidence: &RunEvidence) -> RunExtent {
    match ran.value {
        Some(()) if evidence.ended_by().is_none() => RunExtent::Complete,
        // The run was stopped on purpose: at `until_ns`, or by an exhaustive search that had
        // already seen this order of events.
        None if request.until_ns.is_some() || request.schedule == Schedule::Asynchronous => RunExtent::CutOff,
        _ => RunExtent::Aborted,
    }
}

/// Takes the descriptions of the injected faults out of `record`, for `RunResult::weather`.
fn take_weather(record: &mut CollectedEvidence, struck: &[LoggedFault]) -> Vec<String> {
    let mut lines = std::mem::take(&mut record.weather);
    let (earlier, latest) = struck.split_at(struck.len().saturating_sub(MAX_LISTED_FAULTS));
    lines.extend((!earlier.is_empty()).then(|| counted(earlier.len() as u64, "earlier fault")));
    lines.extend(latest.iter().map(ToString::to_string));
    let (lies, number) = std::mem::take(&mut record.lies);
    let others = number - lies.len();
    lines.extend(lies);
    if others > 0 {
        lines.push(format!("{others} more lies"));
    }
    lines
}

fn result_of<T>(
    story: &Story,
    request: &RunRequest,
    ran: &stormglass_sim::Outcome<T>,
    context: &RunContext,
    mut record: CollectedEvidence,
    conclusion: Conclusion,
) -> RunResult {
    let Conclusion { verdict, failures, gaps, inconclusive, mut tested } = conclusion;
    if verdict.is_failure() {
        tested.exercised.fail();
    }
    let drawn = context.conditions.all();
    let conditions =
        drawn.iter().map(|value| (value.dimension().name().into(), value.name().into())).collect();
    let is_drawn = |name: &String| {
        context.settings().contains_key(name)
            || drawn.iter().any(|value| value.dimension().setting() == *name)
    };
    for name in request.rules.settings.pinned.keys().filter(|name| !is_drawn(name)) {
        tested.notes.insert(format!("--setting had no effect, since the story drew no setting `{name}`"), 1);
    }
    let mut injected = context.faults.take_log();
    injected.close(ran.now);
    let weather = take_weather(&mut record, &injected.entries);
    let longest_faults_ns = injected.longest_faults_ns();
    let lists_faults = story.profile() == StoryKind::StoryFile || request.lists_faults;
    let listed = if lists_faults { &injected.entries[..] } else { &[] };
    let faults = listed.iter().flat_map(|entry| entry.parts.clone()).collect();
    // The result of a passing run omits the steps and scripts that would replay its faults.
    let kept = if verdict == Verdict::Holds { Default::default() } else { injected };
    let mut seen: EventCounts = record.seen;
    for (name, counts) in &ran.properties {
        *seen.entry(name.clone()).or_default() += counts.held;
    }
    let SeedAndSchedule { seed, schedule } = context.setup.random.get();
    RunResult {
        story: story.name().into(),
        seed,
        lineage: request.lineage(),
        bug: request.bug.clone(),
        schedule,
        has_explicit_schedule: schedule != story.schedule_of(seed),
        rules: request.rules.clone(),
        profile: story.profile(),
        verdict,
        failures,
        gaps,
        clues: record.clues,
        disputed_value: None,
        inconclusive,
        // The world notices the cut-off only at its next event, which is later.
        at_ns: nanos(ran.now).min(request.until_ns.unwrap_or(u64::MAX)),
        digest: Some(ran.digest),
        events: ran.events,
        costs: PhaseCosts::default(),
        role_counts: context.setup.role_counts.clone(),
        seen,
        tested,
        faults,
        longest_faults_ns,
        steps: kept.entries.into_iter().filter_map(|entry| entry.applied).collect(),
        scripts: kept.scripts,
        weather,
        converged_ns: context.clients.longest_wait().map(nanos),
        settings: context
            .settings()
            .iter()
            .map(|(name, drawn)| (name.clone(), drawn.value().to_owned()))
            .collect_by_insert(),
        conditions,
        file: None,
        examination: record.examination,
    }
}

/// Collects the failures that the story and the simulator have reported, and runs the final checks.
fn failures(evidence: &RunEvidence, findings: &[Finding]) -> Vec<Failure> {
    let ended_by = evidence.ended_by();
    // A story that ends its run leaves a finding in the world, which repeats what the story reported.
    let has_reported = ended_by.is_some() || evidence.is_inconclusive();
    let repeats = |kind| has_reported && matches!(kind, FindingKind::Claim | FindingKind::Invariant);
    let of_world: Vec<_> =
        findings.iter().filter(|finding| !repeats(finding.kind)).map(verdict::failure_of).collect();
    let ended_by = of_world.iter().map(|failure| failure.verdict).chain(ended_by).max();
    let (mut found, final_checks) = evidence.take_failures();
    found.extend(of_world);
    // Skip the final checks if the world has only served as a snapshot, or if the run could not be carried out.
    if !branch::is_abandoned() && ended_by != Some(Verdict::Broken) {
        // A safety violation has ended the run early, so only further safety violations are reliable.
        let counts =
            |failure: &Failure| ended_by != Some(Verdict::Safety) || failure.verdict == Verdict::Safety;
        found.extend(final_checks.into_iter().flat_map(run_final_check).filter(counts));
    }
    found
}

fn run_final_check(check: FinalCheck) -> Vec<Failure> {
    catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|panic| {
        let violation = Violation::new("harness", "the check of the history ends", panic_message(&*panic));
        vec![Failure::new(Verdict::Broken, violation)]
    })
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".into())
}
