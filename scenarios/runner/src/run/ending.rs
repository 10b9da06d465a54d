//! Turns a world that has ended into a [`RunResult`]: reads what the simulator has measured, runs the story's final
//! checks, and lets `outcome/verdict/` decide.

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_checker::{CollectByInsert, export};
use stormglass_sim::{FindingKind, Outcome, Schedule, Sim};

use super::costs::CpuCosts;
use super::deadlock::Deadlocks;
use super::{
    CompletedRun, RunAttempt, RunRequest, backtrace, branch, exercised, limits, panic_message, trace_end,
    unsupported, waits,
};
use crate::faults::log::{FaultLog, FaultRecord};
use crate::outcome::verdict::{self, Conclusion, RunExtent, RunRecord};
use crate::outcome::{Failure, PhaseCosts, Remark, RunResult, StoryKind, StuckNode, Verdict, Violation};
use crate::story::StoryDefinition;
use crate::story::context::evidence::{CollectedEvidence, FinalCheck, RunEvidence};
use crate::story::context::{RunContext, SeedAndSchedule};
use crate::support::{counted, nanos};
use crate::workloads::checking::export::write_typed;

const MAX_LISTED_FAULTS: usize = 12;

/// A run whose story has returned or was stopped.
pub(super) struct EndedRun<'a> {
    pub(super) story: &'a StoryDefinition,
    pub(super) request: &'a RunRequest,
    pub(super) context: &'a RunContext,
    /// The seed with which the world has booted, if it shares its start with other seeds.
    pub(super) shared_seed: Option<u64>,
    /// What the simulator has returned. It has a `value` if the story has returned. Its `findings` are
    /// failures, such as panics and broken invariants.
    pub(super) world: Outcome<()>,
}

impl EndedRun<'_> {
    /// Drops the simulator, checks the run, and builds its result.
    pub(super) fn conclude(mut self, sim: Sim) -> CompletedRun {
        let Self { story, request, context, .. } = self;
        let evidence = &context.evidence;

        // Read all that the result needs from the simulator.
        let excused_panics = context.describe_excused_panics(sim.excused_panics());
        let executables = sim.executables();
        evidence.note_executed(&executables.usage);
        let (activity, serial_nodes) = (sim.activity(), sim.serial_nodes());
        let stuck_node = StuckNode::among(sim.repeated_lines());
        let (missing_points, survivors) = (sim.missing_points(), sim.surviving_statics());
        let costs = PhaseCosts::new(sim.phase_costs());
        let file_system = sim.file_system_relied_on();
        let story_kind = story.profile().of_run(!executables.usage.is_empty());
        let reached_limit =
            limits::take_violation(story_kind, &executables, self.world.events, &mut self.world.findings);
        let deadlocks = self.examine_waits(&sim);
        drop(sim);
        if let Some((verdict, violation)) = reached_limit
            && evidence.ended_by().is_none()
        {
            evidence.note_ending(verdict, violation);
        }

        // Decide the verdict.
        let (mut failures, mut collected) =
            self.check(request.outputs.history.is_some() && story_kind.has_code_in_worker());
        deadlocks.add_to(&mut failures);
        stuck_node.inspect(|node| node.take_blame_for_limit(&mut failures));
        collected.facts.ended_at = self.world.now;
        collected.examination.refused_clients = collected.facts.refused_clients();
        let exercised = exercised::of(context, &collected.facts, &activity, serial_nodes);
        // A Rust story without servers, such as a test of threads, may have nothing for a fault to strike.
        let lacks_faults = activity.faults.is_empty()
            && collected.facts.has_servers
            && !collected.facts.wants_no_faults
            && !context.is_rehearsal();
        let mut conclusion = verdict::conclude(RunRecord {
            extent: self.extent(),
            evidence: std::mem::take(&mut collected.facts),
            activity,
            failures,
            rules: request.recipe.rules.clone(),
            inconclusive: collected.inconclusive.take(),
        });

        // Say what the run has tested. These maps count runs, so that a campaign can add them up.
        let once = |text: String| (text, 1);
        let has_passed = conclusion.verdict() == Verdict::Holds;
        let tested = &mut conclusion.tested;
        tested.exercised = exercised;
        tested.exits.extend(excused_panics.iter().cloned().map(once));
        tested.excused_exits.extend(excused_panics.into_iter().map(once));
        tested.exercised.passed_without_faults = lacks_faults && has_passed;
        tested.absent = executables.absent.into_iter().map(|absent| once(absent.feature)).collect_by_insert();
        tested.file_systems.extend(file_system.map(|model| once(model.name().to_owned())));
        let throttled = executables.throttled.iter().map(|node| Remark::Throttled { node });
        let remarks = throttled.chain(missing_points.map(|why| Remark::NoPreemptionPoints { why }));
        tested.notes.extend(remarks.map(|remark| once(remark.to_string())));
        tested.shared_starts.extend(self.shared_seed.map(|seed| seed.to_string()));
        let mut faults = context.faults.take_log();
        tested.strategies.extend(faults.scripts.iter().flat_map(|it| it.strategies.clone()).map(once));

        let (history, dispute) = (collected.history.take(), collected.dispute.take());
        faults.close(self.world.now);
        trace_end::add_faults(self.world.trace.as_mut(), &faults.entries, self.world.now);
        let mut outcome =
            RunResult { profile: story_kind, costs, ..self.result(collected, conclusion, faults) };
        context.clear();
        if backtrace::is_captured(story, request) {
            backtrace::append(&mut outcome, &self.world.findings);
        }
        trace_end::add_dispute(request, &mut outcome, self.world.trace.as_mut(), dispute);
        let mut attempt = RunAttempt::from(unsupported::explain(outcome));
        (attempt.costs, attempt.survivors) = (CpuCosts::of(&executables.usage), survivors);
        attempt.lacks_places = deadlocks.lacks_places;
        attempt.has_panic_in_initialiser = backtrace::has_panic_in_initialiser(&self.world.findings);
        CompletedRun { attempt, trace: self.world.trace, history }
    }

    /// Looks for deadlocks. If the run hangs, adds what each task waits for to its failure and its trace.
    fn examine_waits(&mut self, sim: &Sim) -> Deadlocks {
        let Self { request, context, .. } = *self;
        let deadlocks = Deadlocks::of(sim, &self.world, context, request);
        let is_stalled =
            context.evidence.ended_by() == Some(Verdict::Liveness) || deadlocks.has_stuck_process();
        let has_places = request.attempt.locates_futures
            || request.attempt.captures_stacks
            || request.outputs.trace.is_some();
        waits::add(sim, &mut self.world, is_stalled, has_places);
        deadlocks
    }

    /// Returns all failures and the other evidence. With `exports_history`, that includes the file for `--history`.
    fn check(&self, exports_history: bool) -> (Vec<Failure>, CollectedEvidence) {
        let evidence = &self.context.evidence;
        let find_failures = || all_failures(evidence, &self.world);
        if !exports_history {
            return (find_failures(), evidence.take_collected());
        }
        let mut failures = Vec::new();
        let checked = export::capture(|| failures = find_failures());
        let mut collected = evidence.take_collected();
        // A cluster test may have kept a file of its own. Otherwise use the history that the final checks have seen.
        if let Some(checked) = checked
            && (collected.history.is_none() || (collected.prefers_violated_history && checked.is_violated))
        {
            collected.history = Some(write_typed(checked));
        }
        (failures, collected)
    }

    fn extent(&self) -> RunExtent {
        // An exhaustive search stops a run whose order of events it has already seen.
        let is_search = self.request.recipe.schedule == Schedule::Asynchronous;
        match self.world.value {
            Some(()) if self.context.evidence.ended_by().is_none() => RunExtent::Complete,
            None if is_search || self.request.recipe.until_ns.is_some() => RunExtent::CutOff,
            _ => RunExtent::Aborted,
        }
    }

    /// Combines the conclusion with the run's settings, faults and counts.
    fn result(
        &self,
        mut collected: CollectedEvidence,
        conclusion: Conclusion,
        mut fault_log: FaultLog,
    ) -> RunResult {
        let Self { story, request, context, world, .. } = self;
        let verdict = conclusion.verdict();
        let Conclusion { failures, gaps, inconclusive, mut tested } = conclusion;
        if verdict.is_failure() {
            tested.exercised.fail();
        }
        let drawn = context.conditions.all();
        let conditions = drawn.iter().map(|it| (it.dimension().name().into(), it.name().into())).collect();
        for name in request.recipe.rules.settings.pinned.keys() {
            let is_condition = drawn.iter().any(|condition| condition.dimension().setting() == *name);
            if !is_condition && !context.settings().contains_key(name) {
                tested.notes.insert(Remark::SettingUnused { name }.to_string(), 1);
            }
        }
        let weather = take_weather(&mut collected, &fault_log.entries);
        let longest_faults_ns = fault_log.longest_faults_ns();
        let mut faults = Vec::new();
        if story.profile() == StoryKind::StoryFile {
            faults.extend(fault_log.entries.iter().flat_map(FaultRecord::as_sequence));
        }
        // The result of a passing run omits the steps and scripts that would replay its faults.
        if verdict == Verdict::Holds {
            fault_log = Default::default();
        }
        for (name, counts) in &world.properties {
            *collected.seen.entry(name.clone()).or_default() += counts.held;
        }
        let SeedAndSchedule { seed, schedule } = context.setup.random.get();
        let settings = context.settings();
        let settings = settings.iter().map(|(name, drawn)| (name.clone(), drawn.value().to_owned()));
        RunResult {
            story: story.name().into(),
            seed,
            lineage: request.recipe.lineage(),
            bug: request.recipe.bug.clone(),
            schedule,
            has_explicit_schedule: schedule != story.schedule_of(seed),
            rules: request.recipe.rules.clone(),
            profile: story.profile(),
            verdict,
            failures,
            gaps,
            clues: collected.clues,
            disputed_value: None,
            inconclusive,
            // The world notices the cut-off only at its next event, which is later.
            at_ns: nanos(world.now).min(request.recipe.until_ns.unwrap_or(u64::MAX)),
            digest: Some(world.digest),
            events: world.events,
            costs: PhaseCosts::default(),
            controls: context.setup.controls.clone(),
            had_threads: false,
            seen: collected.seen,
            tested,
            faults,
            longest_faults_ns,
            steps: fault_log.entries.into_iter().filter_map(|entry| entry.applied).collect(),
            scripts: fault_log.scripts,
            weather,
            converged_ns: context.clients.longest_wait().map(nanos),
            settings: settings.collect_by_insert(),
            conditions,
            file: None,
            examination: collected.examination,
        }
    }
}

/// Describes the injected faults and the lies of Byzantine nodes, for `RunResult::weather`.
fn take_weather(collected: &mut CollectedEvidence, faults: &[FaultRecord]) -> Vec<String> {
    let mut lines = std::mem::take(&mut collected.weather);
    let (earlier, latest) = faults.split_at(faults.len().saturating_sub(MAX_LISTED_FAULTS));
    if !earlier.is_empty() {
        lines.push(counted(earlier.len() as u64, "earlier fault"));
    }
    lines.extend(latest.iter().map(ToString::to_string));
    let (listed_lies, lie_count) = std::mem::take(&mut collected.lies);
    let unlisted = lie_count - listed_lies.len();
    lines.extend(listed_lies);
    if unlisted > 0 {
        lines.push(format!("{unlisted} more lies"));
    }
    lines
}

/// Collects the failures that the story and the simulator have reported, and runs the final checks.
fn all_failures(evidence: &RunEvidence, world: &Outcome<()>) -> Vec<Failure> {
    let ended_by = evidence.ended_by();
    // A story that ends its run leaves a finding in the world, which repeats what the story reported.
    let has_reported = ended_by.is_some() || evidence.is_inconclusive();
    let is_duplicate = |kind| has_reported && matches!(kind, FindingKind::Claim | FindingKind::Invariant);
    let findings = world.findings.iter().filter(|finding| !is_duplicate(finding.kind));
    let of_world: Vec<_> = findings.map(|finding| verdict::failure_of(finding, &world.properties)).collect();
    let ended_by = of_world.iter().map(|failure| failure.verdict).chain(ended_by).max();
    let (mut found, final_checks) = evidence.take_failures();
    found.extend(of_world);
    // Skip the final checks if the world has only served as a snapshot, or if the run could not be carried out.
    if !branch::is_abandoned() && ended_by != Some(Verdict::Broken) {
        // A safety violation has ended the run early, so only further safety violations are reliable.
        let is_reliable =
            |failure: &Failure| ended_by != Some(Verdict::Safety) || failure.verdict == Verdict::Safety;
        found.extend(final_checks.into_iter().flat_map(run_final_check).filter(is_reliable));
    }
    found
}

fn run_final_check(check: FinalCheck) -> Vec<Failure> {
    catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|panic| {
        let violation = Violation::new("harness", "the check of the history ends", panic_message(&*panic));
        vec![Failure::new(Verdict::Broken, violation)]
    })
}
