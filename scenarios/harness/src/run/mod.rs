//! Runs one story with one seed, and determines the [`Outcome`].

mod backtrace;
pub(crate) mod branch;

pub(crate) mod catalog;
pub(crate) mod costs;
pub(crate) mod fork;
mod limits;
pub(crate) mod mode;
pub(crate) mod start;
pub(crate) mod visit;
pub(crate) mod waits;

use std::any::Any;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_checker::Counterexample;
use stormglass_sim::chance::{DecisionListener, Overrides};
use stormglass_sim::schedule::search::Run;
use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Finding, FindingKind, Schedule, Seed, Sim, guard, process};

use self::mode::{Attempt, ExecutionMode};
use self::start::Course;
use crate::outcome::{Outcome, Verdict, Violation, store_identities};
use crate::story::Story;
use crate::story::stage::{FinalCheck, Record, Stage};
use crate::support::streams::SHIFT;
use crate::verdict::{self, Conclusion, Extent, Objection, RunRecord};
use crate::weather::Script;

/// Events after which a run that has not ended is a liveness violation. No story needs nearly as many.
pub(crate) const MAX_EVENTS: u64 = 50_000_000;

/// How often a run starts again because an executable is in an endless loop.
const MAX_LOOPS: usize = 8;

/// The number of strikes that an outcome lists.
const MAX_LISTED_FAULTS: usize = 12;

/// The stack size of the thread on which a world runs, in bytes.
pub(crate) const STACK: usize = 8 << 20;

/// One run that a worker is to do.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Unit {
    pub story: String,
    pub seed: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    #[serde(default)]
    pub schedule: Schedule,
    #[serde(default)]
    pub overrides: Overrides,
    /// Virtual time, in nanoseconds, at which the run is cut off. What happened until then is checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// The file for the run's trace. Without it the run has only a digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<PathBuf>,
    /// Whether the trace has the bytes of all packets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub traces_packets: bool,
    /// The file for the run's decisions: JSON lines, each written when the decision is made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decisions: Option<PathBuf>,
    /// The folder for the core files of executables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cores: Option<PathBuf>,
    /// The number of events after which the run is a liveness violation; `MAX_EVENTS` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_events: Option<u64>,
    /// The number of the mutant that is in effect, in a program that `stormglass mutants` has built.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutant: Option<u32>,
    /// The file to which the run writes its CPU time, in milliseconds, and the mutants whose code
    /// it reached. If this is set, no mutant is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached: Option<PathBuf>,
    /// Whether a run that turns out to need threads ends there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_first_attempt: bool,
    /// Whether similar units follow, so that a snapshot pays.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_branch: bool,
    /// The fork that the run needs, if another worker has found that out and passes it on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fork: Option<Fork>,
    /// The CPU time, in seconds, after which a run with a mutant counts as hanging.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_limit: Option<u64>,
    /// The settings from which the front end makes the story, for `stormglass exec`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<serde_json::Value>,
    /// Whether a story of executables prints their output.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shows_logs: bool,
    /// Whether to fill `Outcome::weather` with the injected faults in story file `sequence` syntax.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lists_sequence: bool,
    /// Whether to fill `Outcome::weather` with the injected faults as JSON objects, which the
    /// `confirm` command replays on a real cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lists_script: bool,
    /// The run's maximum CPU time, set by the worker.
    #[serde(skip)]
    pub timeout: Option<Duration>,
    /// The memory limit for each node, set by the worker.
    #[serde(skip)]
    pub memory: Option<u64>,
    /// The endless loops that earlier attempts at this run have found.
    #[serde(skip)]
    pub loops: Vec<process::EndlessLoop>,
    /// Whether this run must capture stack traces, because it will not be rerun to collect them if
    /// it fails.
    #[serde(skip)]
    pub captures_stacks: bool,
    /// A number by which the sender recognizes the unit. It is not sent.
    #[serde(skip)]
    pub tag: usize,
}

/// Where the tasks of a run in a fork begin.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Fork {
    Tasks,
    Threads,
}

impl Unit {
    #[doc(hidden)]
    pub fn new(story: &str, seed: u64, bug: Option<&str>) -> Unit {
        Unit { story: story.into(), seed, bug: bug.map(str::to_owned), ..Unit::default() }
    }

    /// Returns the unit with another schedule.
    pub(crate) fn under(self, schedule: Schedule) -> Unit {
        Unit { schedule, ..self }
    }

    /// Returns the name for files about this run: story, seed, bug, schedule.
    pub(crate) fn name(&self) -> String {
        // The name of a story may be a path.
        let story =
            self.story.replace('/', ".").replace(|c: char| !c.is_alphanumeric() && c != '.' && c != '-', "_");
        let mut name = format!("{}-{}", story.trim_start_matches(['.', '-']), self.seed);
        if let Some(bug) = &self.bug {
            name.push_str(&format!("-{bug}"));
        }
        if self.schedule != Schedule::default() {
            name.push_str(&format!("-{}", self.schedule));
        }
        name
    }

    /// Returns the outcome if the worker's process ended before it answered.
    pub(crate) fn lost(&self, verdict: Verdict, violation: Violation) -> Outcome {
        Outcome::lost(&self.story, self.seed, self.bug.as_deref(), verdict, violation).under(self.schedule)
    }
}

/// The outcome of a run, and its trace if the unit asked for one.
pub(crate) struct Completed {
    pub(crate) attempt: Attempt,
    pub(crate) trace: Option<Vec<u8>>,
    endless_loop: Option<process::EndlessLoop>,
}

impl Completed {
    /// Returns the loops with which the run starts again, if one more than the `known` ones has ended it.
    pub(crate) fn retry_with(&self, known: &[process::EndlessLoop]) -> Option<Vec<process::EndlessLoop>> {
        self.endless_loop.filter(|_| known.len() < MAX_LOOPS).map(|new| [known, &[new]].concat())
    }
}

/// Runs a unit on a new thread, so that thread-local variables of the code under test do not survive into the
/// next seed. `listener` receives every decision.
pub(crate) fn on_fresh_thread(
    story: &Story,
    unit: &Unit,
    mode: ExecutionMode,
    listener: Option<DecisionListener>,
) -> Completed {
    let (story, unit) = (story.clone(), unit.clone());
    let is_traced = unit.trace.is_some();
    let seed = Course::shared(&story, &unit).map_or(unit.seed, |start| start.seed);
    let run = move || {
        guard::on_fresh_thread(seed, STACK, move || {
            perform(&story, &unit, &mode, |config| {
                Sim::with(Seed(seed), Config { witness: listener, ..config })
            })
        })
    };
    // That takes one of std's thread ids, from which programs derive random numbers. So in a fork every run does it.
    if is_traced || guard::is_fork() { guard::without_capture(run) } else { run() }
}

/// Makes one run of a search for all orders of events. Returns it with the choices that it had.
pub(crate) fn explore_once(story: &Story, unit: &Unit, run: Run) -> (Outcome, Run) {
    let (story, unit) = (story.clone(), unit.clone());
    guard::on_fresh_thread(unit.seed, STACK, move || {
        let (strategy, followed) = run.follow();
        let ran = perform(&story, &unit, &ExecutionMode::Tasks, |config| {
            Sim::scheduled(Seed(unit.seed), config, strategy)
        });
        (ran.attempt.outcome, followed.run())
    })
}

/// Runs one seed on the calling thread, on behalf of the `check` function.
pub(crate) fn for_check(story: &Story, seed: Seed, mode: &ExecutionMode) -> Attempt {
    let unit =
        Unit { captures_stacks: true, max_events: Some(u64::MAX), ..Unit::new(story.name(), seed.0, None) };
    perform(story, &unit, mode, |config| Sim::with(seed, config)).attempt
}

/// Creates the world for a run.
fn prepare(
    story: &Story,
    unit: &Unit,
    mode: &ExecutionMode,
    schedule: Schedule,
    new_sim: impl FnOnce(Config) -> Sim,
) -> Sim {
    let config = Config {
        schedule,
        overrides: unit.overrides.clone(),
        trace: unit.trace.is_some(),
        max_time: Some(story.time_limit()),
        ends_at: unit.until_ns.map(Duration::from_nanos),
        // A search covers all orders of events, not all random decisions of the code under test.
        buggify: unit.schedule != Schedule::Asynchronous,
        max_events: Some(mode.max_events().or(unit.max_events).unwrap_or(MAX_EVENTS)),
        epoch: story.start_of_clocks(),
        ..Config::default()
    };
    let mut sim = new_sim(config);
    story.rules.configure(&mut sim);
    if !backtrace::is_captured(story, unit) {
        sim.without_backtraces();
    }
    if unit.traces_packets {
        sim.trace_packets();
    }
    unit.timeout.inspect(|timeout| sim.limit_cpu_time(*timeout));
    unit.loops.iter().for_each(|endless| sim.pause_in(*endless));
    sim.output(Output::Labelled);
    unit.cores.as_deref().inspect(|folder| process::write_cores_to(folder));
    sim
}

fn perform(
    story: &Story,
    unit: &Unit,
    mode: &ExecutionMode,
    new_sim: impl FnOnce(Config) -> Sim,
) -> Completed {
    guard::refuse_files();
    let own = Course::of(story, unit);
    let start = Course::shared(story, unit);
    let record = Rc::new(RefCell::new(Record::new(own, start.is_some())));
    record.borrow().storm.borrow_mut().sequence = unit.lists_sequence.then(Vec::new);
    record.borrow().storm.borrow_mut().script = unit.lists_script.then(Vec::new).map(Script::Record);
    let shift = SHIFT.to_string();
    record.borrow_mut().shifts_faults =
        unit.overrides.points.contains_key(&shift) || unit.overrides.calms(&shift);
    let mut sim = prepare(story, unit, mode, start.unwrap_or(own).schedule, new_sim);
    let mut stage = None;
    let mut ran = mode.run(&mut sim, |world| {
        story.run(stage.insert(Stage::new(world, unit.bug.clone(), record.clone())).clone())
    });
    if let Some(stage) = stage {
        stage.record_programs(sim.caught_panics());
    }
    let is_stalled = matches!(record.borrow().violation, Some((Verdict::Liveness, _)));
    let executables = sim.executables();
    let activity = sim.activity();
    let file_system = sim.file_system_relied_on();
    let profile = story.profile().of_run(!executables.usage.is_empty());
    let exceeded = limits::take_violation(profile, &executables, ran.events, &mut ran.findings);
    waits::add(&sim, &mut ran, is_stalled, unit.captures_stacks || unit.trace.is_some());
    drop(sim);
    if let Some(exceeded) = exceeded {
        record.borrow_mut().violation.get_or_insert(exceeded);
    }
    let objections = objections(&record, &ran.findings);
    let mut record = record.take();
    record.evidence.ended_at = ran.now;
    let weather = take_weather(&mut record);
    let extent = match ran.value {
        Some(()) => Extent::Complete,
        // The run was stopped on purpose: at `until_ns`, or by an exhaustive search that had
        // already seen this order of events.
        None if unit.until_ns.is_some() || unit.schedule == Schedule::Asynchronous => Extent::CutOff,
        None => Extent::Aborted,
    };
    let Record { course, evidence, inconclusive, .. } = record;
    let mut conclusion =
        verdict::conclude(RunRecord { extent, evidence, activity, objections, inconclusive });
    conclusion.tested.absent = executables.absent.into_iter().map(|absent| (absent.feature, 1)).collect();
    conclusion.tested.file_systems.extend(file_system.map(|model| (model.name().to_owned(), 1)));
    conclusion.tested.notes.extend(executables.throttled.iter().map(|node| (limits::throttle_note(node), 1)));
    conclusion.tested.shared_starts.extend(start.map(|start| start.seed.to_string()));

    let mut outcome = outcome_of(story.name(), course.seed, unit.bug.clone(), &ran, conclusion);

    outcome.schedule = course.schedule;
    // The world notices the cut-off only at its next event, which is later.
    outcome.at_ns = outcome.at_ns.min(unit.until_ns.unwrap_or(u64::MAX));
    outcome.weather = weather;
    if backtrace::is_captured(story, unit) {
        backtrace::append(&mut outcome, &ran.findings);
    }
    outcome.converged_ns = record.converged.map(nanos);
    for (event, times) in record.seen {
        *outcome.seen.entry(event).or_default() += times;
    }
    profile.store(&mut outcome.seen);
    if let (Some(trace), Some(found)) = (&mut ran.trace, record.counterexample) {
        trace.extend(order_line(&found, outcome.at_ns).bytes());
    }
    Completed {
        attempt: Attempt { costs: costs::Costs::of(&executables.usage), ..Attempt::new(outcome, mode) },
        trace: ran.trace,
        endless_loop: executables.endless_loop,
    }
}

/// Takes the descriptions of the injected faults out of `record`, for `Outcome::weather`.
fn take_weather(record: &mut Record) -> Vec<String> {
    if let Some(entries) = record.storm.borrow_mut().sequence.take() {
        return entries;
    }
    if let Some(Script::Record(entries)) = record.storm.borrow_mut().script.take() {
        return entries.iter().map(|entry| json!(entry).to_string()).collect();
    }
    let mut lines = std::mem::take(&mut record.weather);
    let struck = record.storm.take().struck;
    lines.extend(struck.iter().take(MAX_LISTED_FAULTS).cloned());
    if struck.len() > MAX_LISTED_FAULTS {
        lines.push(format!("{} more faults", struck.len() - MAX_LISTED_FAULTS));
    }
    let (lies, number) = std::mem::take(&mut record.lies);
    let others = number - lies.len();
    lines.extend(lies);
    if others > 0 {
        lines.push(format!("{others} more lies"));
    }
    lines
}

/// Returns the trace line with the linearization. Operations are numbered in the order of their calls.
fn order_line(found: &Counterexample, at: u64) -> String {
    let Counterexample { explained, operations, culprit, .. } = found;
    let line = json!({
        "at": at, "node": "world", "event": "order", "cause": 0,
        "order": explained, "operations": operations, "culprit": culprit,
    });
    format!("{line}\n")
}

fn outcome_of<T>(
    story: &str,
    seed: u64,
    bug: Option<String>,
    ran: &stormglass_sim::Outcome<T>,
    conclusion: Conclusion,
) -> Outcome {
    let Conclusion { verdict, identities, violation, inconclusive, tested } = conclusion;
    let mut seen = ran.properties.iter().map(|(name, counts)| (name.clone(), counts.held)).collect();
    tested.store(&mut seen);
    store_identities(&identities, &mut seen);
    Outcome {
        story: story.into(),
        seed,
        bug,
        schedule: Schedule::default(),
        verdict,
        fall: violation,
        excuse: inconclusive,
        at_ns: nanos(ran.now),
        digest: Some(ran.digest),
        events: ran.events,
        seen,
        weather: Vec::new(),
        converged_ns: None,
        file: None,
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Collects the violations reported by the story and the simulator, and runs the final checks.
///
/// The history is checked even if the run stalled, since a wrong answer is more severe.
fn objections(record: &RefCell<Record>, findings: &[Finding]) -> Vec<Objection> {
    let mut found = Vec::from_iter(record.borrow_mut().violation.take().map(Objection::from));
    // A story that ends its run leaves a finding in the world, which repeats what the story reported.
    let has_reported = !found.is_empty() || record.borrow().inconclusive.is_some();
    let repeats = |kind| has_reported && matches!(kind, FindingKind::Claim | FindingKind::Invariant);
    found.extend(findings.iter().filter(|finding| !repeats(finding.kind)).map(verdict::violation_of));
    let final_checks = std::mem::take(&mut record.borrow_mut().final_checks);
    if !branch::is_abandoned() && found.iter().all(|objection| objection.verdict < Verdict::Safety) {
        found.extend(final_checks.into_iter().filter_map(run_final_check));
    }
    found
}

fn run_final_check(check: FinalCheck) -> Option<Objection> {
    let found = catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|panic| {
        let message = panic_message(&*panic);
        Some((Verdict::Broken, Violation::new("harness", "the check of the history ends", message)))
    });
    found.map(Objection::from)
}

/// Returns the message of a panic.
pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".into())
}
