//! Sums up the runs of one story, and derives the story's verdict from them.
//!
//! A *known* failure is one that the user has listed as accepted, so it does not affect the verdict. A *warning* is a
//! reason why the runs prove too little, and makes the story undecided.

mod failures;
pub(crate) mod known;
pub(crate) mod rehearsal;

use std::collections::{BTreeMap, BTreeSet};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use stormglass_checker::CollectByInsert;
use stormglass_sim::Schedule;

use self::failures::{FailureGroup, MAX_FAILURES, TallyUpdate};
pub(crate) use self::failures::{FailureReport, Rejection};
use self::rehearsal::RehearsalSummary;
use super::FailureRate;
use crate::outcome::verdict::is_mostly_untested;
use crate::outcome::{
    EventCounts, MissingEvidence, PhaseCosts, Remark, RunResult, Severity, StoryKind, Tested, Verdict,
    ViolationKind, is_default,
};
use crate::story::StoryDefinition;
use crate::support::printable;

/// The percentage of inconclusive runs above which a story gets a warning.
const MAX_INCONCLUSIVE_PERCENT: u64 = 2;

/// The minimum number of runs for that percentage to apply.
const MIN_RUNS_FOR_PERCENTAGE: u64 = 100;

/// An operation or action that works in the rehearsal may fail in this many runs by bad luck, without any success.
const MAX_UNLUCKY_RUNS: u64 = 20;

/// The sum of all runs of one story. A *signature key* is the text that identifies a distinct failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoryTally {
    pub(crate) story: String,
    pub(crate) runs: u64,
    pub(crate) holds: u64,
    pub(crate) safety_violated: u64,
    pub(crate) liveness_violated: u64,
    /// The runs that lacked the evidence for a pass, or reached a limit.
    pub(crate) undecided: u64,
    /// The runs that the story itself gave up, because their faults exceeded what its system tolerates.
    #[serde(rename = "excused")]
    pub(crate) inconclusive: u64,
    /// The number of runs that Stormglass could not carry out, for example because of an internal error.
    pub(crate) broken: u64,
    pub(crate) events: u64,
    /// Virtual time of all runs, in nanoseconds.
    #[serde(default)]
    pub(crate) simulated_ns: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) costs: PhaseCosts,
    /// The number of runs under each schedule.
    #[serde(deserialize_with = "read_counts")]
    pub(crate) schedules: BTreeMap<Schedule, u64>,
    /// The longest time from the end of the faults until the system had recovered, in virtual nanoseconds.
    pub(crate) slowest_convergence_ns: u64,
    /// How often each event occurred. The events that the story declares are listed even with 0.
    pub(crate) seen: EventCounts,
    #[serde(default, skip_serializing_if = "Tested::is_empty")]
    pub(crate) tested: Tested,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) rehearsal: RehearsalSummary,
    /// The distinct failures, indexed by signature key.
    pub(crate) failures: BTreeMap<String, FailureGroup>,
    /// The number of failed runs beyond [`MAX_FAILURES`] distinct failures.
    #[serde(default, rename = "further")]
    pub(crate) uncounted_failures: u64,
    /// The findings of the corpus that still fail, by their replay arguments. They count in no field above.
    #[serde(default, rename = "again", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) corpus_failures: BTreeMap<String, RunResult>,
    /// Whether a finding of the corpus has not run because its story is gone, or is not shown to be fixed.
    #[serde(default, rename = "corpus_orphaned", skip_serializing_if = "is_default")]
    pub(crate) has_unverified_finding: bool,
    /// The known failures that occurred: for each signature key, the reason in the `--known` file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) known: BTreeMap<String, String>,
    /// The failure rates that the `--known` file states, by signature key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    known_rates: BTreeMap<String, FailureRate>,
    /// The signature keys of the corpus's failures that have come back. No known entry accepts them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) regressions: BTreeSet<String>,
    /// The number of runs that a failure ended before their last checks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) ended_early: u64,
    /// The number of failed runs that have nevertheless reached all their checks.
    #[serde(default, skip_serializing_if = "is_default")]
    failed_with_all_checks: u64,
    /// The number of runs that tested nothing only because their partitions blocked no message, or because no read
    /// followed their faults.
    #[serde(default, rename = "unblocked", skip_serializing_if = "is_default")]
    runs_with_unnoticed_faults: u64,
    /// The checks that did not run in some failed run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    skipped_checks: BTreeSet<String>,
    /// The number of failed runs that also lacked the evidence for a pass, by the missing evidence. If all failures are
    /// known, these count as runs that tested nothing.
    #[serde(default, rename = "nothing_else", skip_serializing_if = "BTreeMap::is_empty")]
    failed_without_evidence: BTreeMap<String, u64>,
    /// The reasons why the story is undecided although no run failed.
    #[serde(rename = "reproaches")]
    pub(crate) warnings: Vec<String>,
    /// The events that the story declares.
    pub(crate) expected: Vec<String>,
    /// The number of runs after which an event that never occurred causes a warning.
    #[serde(rename = "enough")]
    pub(crate) min_runs: u64,
    /// The kind of system that was tested. `None` for `StoryKind::Linked` and in results of older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    profile: Option<StoryKind>,
}

impl StoryTally {
    pub(crate) fn new(story: &StoryDefinition) -> StoryTally {
        StoryTally {
            story: story.name().into(),
            seen: story.expected().iter().map(|event| ((*event).to_owned(), 0)).collect_by_insert(),
            expected: story.expected().iter().map(|event| (*event).to_owned()).collect(),
            min_runs: story.seeds_needed(),
            ..StoryTally::default()
        }
    }

    /// Adds the tally of the same story from another shard of the campaign.
    pub(crate) fn merge(&mut self, other: &StoryTally) {
        for (sum, count) in [
            (&mut self.runs, other.runs),
            (&mut self.holds, other.holds),
            (&mut self.safety_violated, other.safety_violated),
            (&mut self.liveness_violated, other.liveness_violated),
            (&mut self.undecided, other.undecided),
            (&mut self.inconclusive, other.inconclusive),
            (&mut self.broken, other.broken),
            (&mut self.uncounted_failures, other.uncounted_failures),
            (&mut self.ended_early, other.ended_early),
            (&mut self.failed_with_all_checks, other.failed_with_all_checks),
            (&mut self.runs_with_unnoticed_faults, other.runs_with_unnoticed_faults),
            (&mut self.events, other.events),
        ] {
            *sum += count;
        }
        self.simulated_ns = self.simulated_ns.saturating_add(other.simulated_ns);
        self.slowest_convergence_ns = self.slowest_convergence_ns.max(other.slowest_convergence_ns);
        self.profile = self.profile.or(other.profile);
        add_counts(&mut self.seen, &other.seen);
        self.tested.add(&other.tested);
        self.costs.add(&other.costs);
        add_counts(&mut self.schedules, &other.schedules);
        self.merge_failures(other);
        self.skipped_checks.extend(other.skipped_checks.clone());
        if is_default(&self.rehearsal) {
            self.rehearsal.clone_from(&other.rehearsal);
        }
        self.has_unverified_finding |= other.has_unverified_finding;
        add_counts(&mut self.failed_without_evidence, &other.failed_without_evidence);
    }

    /// Adds a run: its statistics, its verdict and its failures.
    pub(crate) fn count(&mut self, outcome: &RunResult) -> TallyUpdate {
        self.runs += 1;
        self.events += outcome.events;
        self.costs.add(&outcome.costs);
        self.simulated_ns = self.simulated_ns.saturating_add(outcome.at_ns);
        self.slowest_convergence_ns = self.slowest_convergence_ns.max(outcome.converged_ns.unwrap_or(0));
        self.tested.add(&outcome.tested);
        if let [MissingEvidence::NoTrafficBlocked | MissingEvidence::FaultsUnobserved] = outcome.gaps[..] {
            self.runs_with_unnoticed_faults += 1;
        }
        if outcome.profile != StoryKind::Linked {
            self.profile = Some(outcome.profile);
        }
        add_counts(&mut self.seen, &outcome.seen);
        *self.schedules.entry(outcome.schedule).or_default() += 1;
        if outcome.violation_kind() == Some(ViolationKind::Untested) && outcome.tested.untested_runs() > 0 {
            // A run that tested nothing is not counted as undecided. Such runs matter only if they are the majority.
            return TallyUpdate::default();
        }
        match outcome.verdict {
            Verdict::Holds => self.holds += 1,
            Verdict::Excused => self.inconclusive += 1,
            Verdict::Undecided => self.undecided += 1,
            Verdict::Liveness => self.liveness_violated += 1,
            Verdict::Safety => self.safety_violated += 1,
            Verdict::Broken => self.broken += 1,
        }
        if outcome.failures.iter().any(|failure| failure.is_of_system()) {
            self.count_missing_evidence(&outcome.gaps);
            // A run without a digest lost its process, and so did not reach its checks.
            self.failed_with_all_checks += u64::from(outcome.gaps.is_empty() && outcome.digest.is_some());
        }
        self.count_failures(outcome)
    }

    /// Records which evidence a failed run lacks. That matters if its failures are accepted as known.
    fn count_missing_evidence(&mut self, missing: &[MissingEvidence]) {
        for evidence in missing {
            if let MissingEvidence::CheckSkipped { check } = evidence {
                self.skipped_checks.insert(check.clone());
            }
        }
        match MissingEvidence::worst(missing) {
            Some(
                MissingEvidence::StoryUnfinished
                | MissingEvidence::ClientsEndedBeforeStorm
                | MissingEvidence::ClientsEndedBeforeFault,
            ) => self.ended_early += 1,
            // If the lack is suspicious, it is a failure of its own.
            Some(worst) if worst.weight() != Severity::Suspicious => {
                *self.failed_without_evidence.entry(worst.summary()).or_default() += 1
            }
            _ => {}
        }
    }

    fn has_only_known_failures(&self) -> bool {
        self.failure_reports().all(|failure| failure.known.is_some())
    }

    /// Counts the runs that tested nothing, by reason. If all failures are known, this includes the failed runs that
    /// lacked the evidence for a pass.
    pub(crate) fn untested(&self) -> BTreeMap<String, u64> {
        let mut nothing = self.tested.nothing.clone();
        if self.has_only_known_failures() {
            add_counts(&mut nothing, &self.failed_without_evidence);
        }
        nothing
    }

    /// Returns whether too few runs tested something. A test cannot control whether a partition blocks a message, so
    /// the runs with unnoticed faults are left out, provided that another run tested something.
    pub(crate) fn is_mostly_untested(&self) -> bool {
        let unnoticed = self.runs_with_unnoticed_faults;
        let left_out = if unnoticed < self.runs && self.tested_runs() > 0 { unnoticed } else { 0 };
        let untested: u64 = self.untested().values().sum();
        is_mostly_untested(self.runs - left_out, untested.saturating_sub(left_out))
    }

    /// Returns the number of runs that tested something and reached a verdict.
    fn tested_runs(&self) -> u64 {
        let untested: u64 = self.untested().values().sum();
        self.runs.saturating_sub(untested + self.undecided + self.broken + self.inconclusive)
    }

    /// Returns the number of runs that tested something and reached all their checks.
    pub(crate) fn fully_checked_runs(&self) -> u64 {
        let others =
            self.safety_violated + self.liveness_violated + self.broken + self.undecided + self.inconclusive;
        self.runs.saturating_sub(others + self.tested.untested_runs()) + self.failed_with_all_checks
    }

    /// Returns a line for each reason why runs tested nothing.
    pub(crate) fn untested_lines(&self) -> Vec<String> {
        let line = |(why, count): (String, u64)| {
            let share =
                if count < self.runs { format!(" in {count} of {} runs", self.runs) } else { String::new() };
            Remark::UntestedRuns { share: &share, why: &printable(&why) }.to_string()
        };
        self.untested().into_iter().map(line).collect()
    }

    /// Returns whether the story has no runs, and neither the corpus nor the rehearsal has decided its verdict.
    pub(crate) fn is_untried(&self) -> bool {
        self.runs == 0 && self.corpus_failures.is_empty() && !self.cannot_work()
    }

    /// Replaces the warnings. With a planted bug, a story is not expected to reach everything.
    pub(crate) fn add_warnings(&mut self, has_planted_bug: bool) {
        self.warnings.clear();
        self.warnings.extend(self.rehearsal_obstacle());
        if self.has_unverified_finding {
            self.warnings
                .push("some findings of the corpus did not run, or are not shown to be fixed".to_owned());
        }
        if self.uncounted_failures > 0 {
            self.warnings.push(format!(
                "{} more runs failed, with other signatures than the first {MAX_FAILURES}: a claim should not contain text that \
                 differs in each run",
                self.uncounted_failures
            ));
        }
        if self.is_mostly_untested() {
            self.warnings.extend(self.untested_lines());
        }
        if self.ended_early == self.runs && self.has_only_known_failures() {
            let unchecked =
                self.skipped_checks.iter().filter(|check| !self.tested.checks.contains_key(*check));
            self.warnings.extend(unchecked.map(|check| {
                format!("{} was never checked, because a known failure ended every run", printable(check))
            }));
        }
        if !has_planted_bug {
            self.warn_of_inconclusive_runs();
            self.warn_of_unseen_events();
        }
    }

    fn warn_of_inconclusive_runs(&mut self) {
        if self.runs > 0 && self.inconclusive == self.runs {
            self.warnings.push(format!("all {} runs were inconclusive", self.runs));
        } else if self.runs >= MIN_RUNS_FOR_PERCENTAGE
            && self.inconclusive * 100 > self.runs * MAX_INCONCLUSIVE_PERCENT
        {
            self.warnings.push(format!(
                "{} of {} runs were inconclusive, more than {MAX_INCONCLUSIVE_PERCENT} %: inject fewer faults",
                self.inconclusive, self.runs
            ));
        }
    }

    fn warn_of_unseen_events(&mut self) {
        for event in &self.expected {
            if self.runs >= self.min_runs && self.seen.get(event).is_none_or(|times| *times == 0) {
                self.warnings.push(format!("never seen in {} runs: {event}", self.runs));
            }
        }
    }

    /// Warns of the events that a cluster test or the programs of a story file have declared and never reached.
    pub(crate) fn warn_of_missed_assertions(&mut self, has_planted_bug: bool) {
        let is_file =
            self.profile.unwrap_or_else(|| StoryKind::of_stored_name(&self.story)).is_loaded_from_file();
        // A story file must reach all its events. A cluster test lists the required ones that it lacks in `missed`.
        let is_required = |event| match self.tested.missed.get(event) {
            // The rehearsal has no planted bug, so it says nothing about the runs with one.
            Some(runs) => {
                has_planted_bug || *runs > MAX_UNLUCKY_RUNS || !self.rehearsal.events.contains(event)
            }
            None => is_file,
        };
        for (event, _) in self.seen.iter().filter(|(event, times)| **times == 0 && is_required(*event)) {
            self.warnings.push(format!("never seen in {} runs: {}", self.runs, printable(event)));
        }
    }

    /// Returns the most severe verdict of the runs, without known failures. A warning makes it at least undecided.
    pub(crate) fn verdict(&self) -> Verdict {
        let unexpected = self.failure_reports().filter(|report| report.known.is_none());
        let mut verdicts: Vec<_> = unexpected.map(|report| report.failure.verdict).collect();
        // The counts of failed runs include known failures. If there are any, rely on the distinct failures above,
        // provided that none was dropped.
        let uses_counts = self.known.is_empty() || self.uncounted_failures > 0;
        if self.broken > 0 {
            verdicts.push(Verdict::Broken);
        } else if uses_counts && self.safety_violated > 0 {
            verdicts.push(Verdict::Safety);
        } else if uses_counts && self.liveness_violated > 0 {
            verdicts.push(Verdict::Liveness);
        } else if uses_counts && self.undecided > 0 || !self.warnings.is_empty() {
            verdicts.push(Verdict::Undecided);
        }
        verdicts.into_iter().max().unwrap_or(Verdict::Holds)
    }
}

fn add_counts<K: Ord + Clone>(sums: &mut BTreeMap<K, u64>, counts: &BTreeMap<K, u64>) {
    for (key, count) in counts {
        *sums.entry(key.clone()).or_default() += count;
    }
}

/// Reads the number of runs under each schedule. In files of version 0.1.0 several names mean one schedule.
pub(super) fn read_counts<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<Schedule, u64>, D::Error> {
    let mut counts = BTreeMap::new();
    for (name, runs) in BTreeMap::<String, u64>::deserialize(from)? {
        *counts.entry(Schedule::try_from(name).map_err(D::Error::custom)?).or_default() += runs;
    }
    Ok(counts)
}

#[cfg(test)]
mod tests;
