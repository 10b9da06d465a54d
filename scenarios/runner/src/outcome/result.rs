//! [`RunResult`], which `run/mod.rs` builds for a finished run, and which campaigns, shrinking and reports read.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_sim::Schedule;

use super::{
    Answer, Clue, Controls, EventCounts, Failure, FailureSignature, MissingEvidence, Remark, RunOptions,
    RunOrigin, StoryKind, Tested, Tolerance, Verdict, Violation, ViolationKind, is_default,
};
use crate::faults::{AppliedFault, InjectedFault, Script};
use crate::support::{printable, shell_word};

/// Everything that one run has shown. Workers send it, and findings store it as the JSON that `compat` defines.
#[derive(Clone, Debug, PartialEq)]
pub struct RunResult {
    /// The name of the story.
    pub story: String,
    /// The seed of the run.
    pub seed: u64,
    /// Whether this is the unmodified run of its seed, or a shrunk or altered one.
    pub lineage: RunOrigin,
    /// The name of the planted bug.
    pub bug: Option<String>,
    /// The schedule of the run.
    pub schedule: Schedule,
    /// Whether `schedule` differs from the one that the seed would choose.
    pub has_explicit_schedule: bool,
    /// The options of the run, such as its fault strategy and the known failures.
    pub rules: RunOptions,
    /// The kind of the story.
    pub profile: StoryKind,
    /// The verdict that follows from the failures, known ones included. Only `edit_failures` changes it.
    pub verdict: Verdict,
    /// The distinct failures. Known ones come last, and otherwise the most severe comes first, unless
    /// the recipe has a focus.
    pub failures: Vec<Failure>,
    /// The missing evidence that no failure explains.
    pub gaps: Vec<MissingEvidence>,
    /// The dead connections and uncaught exceptions at the failure, the most telling first.
    pub clues: Vec<Clue>,
    /// The value that a violated history is about, if a report can search for it.
    pub disputed_value: Option<String>,
    /// Why the run is inconclusive, if it is.
    pub inconclusive: Option<String>,
    /// The virtual time at the end, in nanoseconds; 0 if the process died.
    pub at_ns: u64,
    /// The digest of all events; `None` if the process died.
    pub digest: Option<u64>,
    /// The number of events.
    pub events: u64,
    /// What each phase has cost.
    pub costs: super::PhaseCosts,
    /// What the rehearsals have shown. This is an input of the run, so a repetition needs it.
    pub controls: Controls,
    /// Whether each task had a thread of its own.
    pub had_threads: bool,
    /// The number of times that each `sometimes!` and `reachable!` event occurred.
    pub seen: EventCounts,
    /// What the run has tested.
    pub tested: Tested,
    /// The faults of a story file, as entries of a `sequence`. `tested` counts all faults.
    pub faults: Vec<InjectedFault>,
    /// The duration of the longest fault of each kind, in nanoseconds.
    pub longest_faults_ns: BTreeMap<String, u64>,
    /// The faults of the fault strategy that took effect. The list is empty if the run passed.
    pub steps: Vec<AppliedFault>,
    /// The injector's instructions for each storm that had a fault strategy. The list is empty if the run passed.
    pub scripts: Vec<Script>,
    /// The faults in words, for people.
    pub weather: Vec<String>,
    /// The virtual time from the end of the faults until the recovery, in nanoseconds.
    pub converged_ns: Option<u64>,
    /// The values of the settings that the run has drawn.
    pub settings: BTreeMap<String, String>,
    /// The value of each dimension of the conditions that the seed has drawn.
    pub conditions: BTreeMap<String, String>,
    /// The finding to replay, if story, seed, bug and schedule do not determine the run.
    pub file: Option<String>,
    /// What worked in this run if it is a rehearsal, and otherwise what must be compared with the rehearsal.
    pub examination: super::Examination,
}

impl RunResult {
    /// Returns the controls with which to repeat the run, if it had any and has reported them.
    pub fn known_controls(&self) -> Option<Controls> {
        (!is_default(&self.controls)).then(|| self.controls.clone())
    }

    /// Returns what this run shows, if it is a rehearsal. Known failures make no difference.
    pub fn as_controls(&self) -> Controls {
        let is_new = |it: &Failure| (it.verdict.is_failure() || it.is_of_system()) && !self.rules.knows(it);
        let passes = match self.failures.iter().any(is_new) {
            _ if self.is_cut_short() || self.verdict == Verdict::Broken => Answer::Unknown,
            true => Answer::No,
            false if self.is_complete() => Answer::Yes,
            false => Answer::Unknown,
        };
        let baseline = self.examination.rehearsal.baseline.clone();
        Controls {
            baseline,
            passes,
            repeats_setup: None,
            survives_outage: None,
            settings: self.settings.clone(),
            surveys: self.examination.rehearsal.surveys.clone(),
        }
    }

    /// Returns the fault sites of the only command, if the run has listed them.
    pub fn survey(&self) -> Option<&super::survey::Survey> {
        self.examination.rehearsal.surveys.values().next()
    }

    /// Returns the hashes of the lines that the scripts of a survey have printed while they passed.
    pub fn usual_lines(&self) -> Vec<String> {
        self.examination.rehearsal.usual_lines.iter().cloned().collect()
    }

    /// Returns whether the run has reached its last checks, or the time at which it was to be cut off.
    pub(crate) fn is_complete(&self) -> bool {
        let has_ended_early =
            self.inconclusive.is_some() || self.gaps.contains(&MissingEvidence::StoryUnfinished);
        self.digest.is_some() && !self.is_cut_short() && !has_ended_early
    }

    /// Adds a warning that remains if the seed is executed again.
    pub(crate) fn warn_of_outage(&mut self, remark: Remark<'_>) {
        self.keep_warning(remark.to_string());
    }

    /// Does the same for the text of a remark that another execution has made.
    pub(crate) fn keep_warning(&mut self, text: String) {
        self.tested.notes.insert(text.clone(), 1);
        self.examination.warnings.insert(text);
    }

    /// Changes the failures, and derives the verdict from them.
    #[doc(hidden)]
    pub fn edit_failures(&mut self, edit: impl FnOnce(&mut Vec<Failure>)) {
        edit(&mut self.failures);
        self.verdict = super::verdict::verdict_of(&self.failures, self.inconclusive.is_some());
    }

    /// Returns the result with these failures instead of its own.
    pub(crate) fn with_failures(mut self, failures: Vec<Failure>) -> RunResult {
        self.edit_failures(|own| *own = failures);
        self
    }

    /// Records missing evidence, so that the run cannot pass. This does nothing if the run already has a failure that is
    /// not listed as known.
    pub(crate) fn lacks(&mut self, gap: MissingEvidence) {
        if self.failures.iter().all(|failure| self.rules.knows(failure)) && !self.gaps.contains(&gap) {
            self.edit_failures(|all| {
                all.insert(0, super::verdict::failure_of_gap(&gap, &Default::default()))
            });
            self.tested.nothing = [(gap.summary(), 1)].into();
            self.gaps.push(gap);
        }
    }

    /// Creates the result of a run whose process ended before it answered.
    pub fn lost(
        story: &str,
        seed: u64,
        bug: Option<&str>,
        verdict: Verdict,
        violation: Violation,
    ) -> RunResult {
        RunResult {
            story: story.into(),
            seed,
            lineage: RunOrigin::Seed,
            bug: bug.map(str::to_owned),
            schedule: Schedule::default(),
            has_explicit_schedule: false,
            rules: RunOptions::default(),
            profile: StoryKind::of_stored_name(story),
            verdict,
            failures: vec![Failure::new(verdict, violation)],
            gaps: Vec::new(),
            clues: Vec::new(),
            disputed_value: None,
            inconclusive: None,
            at_ns: 0,
            digest: None,
            events: 0,
            costs: Default::default(),
            controls: Controls::default(),
            had_threads: false,
            seen: EventCounts::new(),
            tested: Tested::default(),
            faults: Vec::new(),
            longest_faults_ns: BTreeMap::new(),
            steps: Vec::new(),
            scripts: Vec::new(),
            weather: Vec::new(),
            converged_ns: None,
            settings: BTreeMap::new(),
            conditions: BTreeMap::new(),
            file: None,
            examination: Default::default(),
        }
    }

    /// Returns the violation of the first failure, which reports explain in full.
    pub fn violation(&self) -> Option<&Violation> {
        self.failures.first().map(|failure| &failure.violation)
    }

    /// Returns the kind of the first violation.
    pub fn violation_kind(&self) -> Option<ViolationKind> {
        self.violation().map(Violation::kind)
    }

    /// Returns the signature of the first violation.
    pub fn signature(&self) -> Option<String> {
        self.violation().map(Violation::signature)
    }

    /// Returns the signatures of all failures that share the first violation.
    pub fn identities(&self) -> Vec<FailureSignature> {
        let own = self.failures.iter().filter(|failure| Some(&failure.violation) == self.violation());
        own.map(|failure| failure.identity.clone()).collect()
    }

    /// Returns the failures that a finding of this run stands for, which shrinking keeps and
    /// verification looks for: the first one, and the other new ones of its violation.
    pub fn main_failures(&self) -> Vec<&Failure> {
        let Some((first, others)) = self.failures.split_first() else { return Vec::new() };
        let belongs = |failure: &&Failure| {
            failure.violation == first.violation
                && self.rules.knows(failure) == self.rules.knows(first)
                // The milder symptoms of a history may be those of another bug.
                && !matches!(failure.identity, FailureSignature::History { .. })
        };
        std::iter::once(first).chain(others.iter().filter(belongs)).collect()
    }

    /// Returns whether this run has a failure that an earlier run had.
    pub fn has(&self, earlier: &Failure, tolerance: Tolerance) -> bool {
        self.recurrences(earlier, tolerance).next().is_some()
    }

    /// Returns the failures that repeat `earlier`. A failure that is listed as known under a different id counts as
    /// another bug, even if the less specific signature of `earlier` matches it.
    pub fn recurrences(&self, earlier: &Failure, tolerance: Tolerance) -> impl Iterator<Item = &Failure> {
        let is_other_bug = |failure: &Failure| {
            // An older failure without details may match several newer ids, so none of those counts as another bug.
            let is_successor = earlier.is_predecessor_of(failure);
            self.rules.known.contains(&failure.id()) && failure.id() != earlier.id() && !is_successor
        };
        self.failures
            .iter()
            .filter(move |failure| earlier.recurs_as(failure, tolerance) && !is_other_bug(failure))
    }

    /// Moves the failures with these ids to the front, in this order. Reports explain the first failure.
    pub fn put_first(&mut self, ids: &[String]) {
        for id in ids.iter().rev() {
            if let Some(index) = self.failures.iter().position(|failure| failure.id() == *id) {
                self.failures[..=index].rotate_right(1);
            }
        }
    }

    /// Returns the result with only one of its failures, for a report about that failure.
    pub fn focused_on(&self, failure: &Failure) -> RunResult {
        self.clone().with_failures(vec![failure.clone()])
    }

    /// Returns whether the run ended early because it ran out of CPU time or memory.
    pub fn is_cut_short(&self) -> bool {
        let mut kinds = self.failures.iter().map(|failure| failure.violation.kind());
        kinds.any(|kind| matches!(kind, ViolationKind::OutOfTime | ViolationKind::OutOfMemory))
    }

    /// Returns whether a program of a story file does not recover after a power loss. Many servers want to be repaired by
    /// hand then. A wrong answer is different, since it is what that fault is there to find.
    pub fn is_down_after_power_loss(&self) -> bool {
        use FailureSignature::{Exit, Signal, Stall};
        let is_outage =
            |failure: &Failure| matches!(failure.identity, Exit { .. } | Signal { .. } | Stall { .. });
        self.has_drawn(crate::support::Kind::PowerLosses)
            && self.profile == StoryKind::StoryFile
            && self.failures.first().is_some_and(is_outage)
    }

    /// Returns whether a random fault of this kind has struck.
    pub fn has_drawn(&self, kind: crate::support::Kind) -> bool {
        self.tested.exercised.faults.get(&kind.written()).is_some_and(|runs| *runs > 0)
    }

    /// Returns the virtual time at the end of the run.
    pub fn at(&self) -> Duration {
        Duration::from_nanos(self.at_ns)
    }

    /// Returns the schedule, unless the seed implies it.
    pub(crate) fn explicit_schedule(&self) -> Option<Schedule> {
        self.has_explicit_schedule.then_some(self.schedule)
    }

    /// Returns the lineage of a run that is shrunk from this one.
    pub fn lineage_of_shrunk(&self) -> RunOrigin {
        match self.lineage {
            RunOrigin::Seed => RunOrigin::Shrunk { seed: self.seed, schedule: self.explicit_schedule() },
            inherited => inherited,
        }
    }

    /// Returns the arguments with which `replay` repeats the run: `STORY:SEED[:BUG]` with its options, or a file.
    pub fn reference(&self) -> String {
        if let Some(file) = &self.file {
            return shell_word(file);
        }
        let mut reference = format!("{}:{}", shell_word(&self.story), self.seed);
        if let Some(bug) = &self.bug {
            reference.push_str(&format!(":{bug}"));
        }
        if let Some(schedule) = self.explicit_schedule() {
            reference.push_str(&format!(" --schedule {schedule}"));
        }
        if !is_default(&self.rules.strategy) {
            reference.push_str(&format!(" --strategy {}", self.rules.strategy));
        }
        reference + &crate::outcome::pinning_options(&self.rules.settings.pinned)
    }
}

/// Names a run by all that is needed to reproduce its failure: `raft/generic, shrunk from seed 7, bug NAME`.
pub fn run_name(run: &RunResult) -> String {
    let (origin, schedule) = match run.lineage {
        RunOrigin::Seed => (format!("seed {}", run.seed), run.explicit_schedule()),
        RunOrigin::Shrunk { seed, schedule } => (format!("shrunk from seed {seed}"), schedule),
        RunOrigin::Altered => ("saved run".to_owned(), None),
    };
    let mut parts = vec![run.story.clone(), origin];
    parts.extend(run.bug.as_ref().map(|bug| format!("bug {bug}")));
    parts.extend(schedule.map(|schedule| format!("schedule {schedule}")));
    if !is_default(&run.rules.strategy) {
        parts.push(format!("strategy {}", run.rules.strategy));
    }
    printable(&parts.join(", "))
}
