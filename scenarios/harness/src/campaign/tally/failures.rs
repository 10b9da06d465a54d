//! Groups a story's failed runs into distinct failures, and chooses the runs to save as findings. Also decides
//! which of them are accepted as *known*, because the user has listed them with `--known` or in the test.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;

use super::{StoryTally, add_counts, read_counts};
use crate::campaign::{FailureRate, KnownFailures, Recipe};
use crate::outcome::{Failure, RunFeature, RunResult};

/// The number of seeds that are listed for one failure.
const SEEDS_PER_FAILURE: usize = 20;

/// The maximum number of distinct failures kept per story and shard. A story can reach this limit
/// if its claims contain text that differs from run to run.
pub(super) const MAX_FAILURES: usize = 1000;

/// The number of a failure's lowest seeds that are saved as findings, besides the run that is easiest to debug.
const FILES_PER_FAILURE: usize = 3;

/// One distinct failure, with statistics about all runs that failed with the same signature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FailureGroup {
    pub(crate) count: u64,
    /// The number of runs with this failure, per schedule.
    #[serde(deserialize_with = "read_counts")]
    pub(crate) schedules: BTreeMap<Schedule, u64>,
    /// The number of runs with this failure, per fault strategy.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) strategies: BTreeMap<String, u64>,
    /// The conditions, settings and kinds of faults that all these runs had.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) common: Vec<RunFeature>,
    /// The lowest seeds that failed.
    pub(crate) seeds: Vec<u64>,
    /// The run with the lowest seed.
    pub(crate) first: RunResult,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) findings: Vec<SavedSample>,
}

/// A failing run that was saved as a finding. The derived order puts the run that is easiest to
/// debug first: fewest other failures, then fewest faults, then fewest events.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SavedSample {
    /// The number of other distinct failures that occurred in the same run.
    others: usize,
    faults: u64,
    events: u64,
    pub(crate) seed: u64,
    /// The name of the file in the folder of findings.
    pub(crate) file: String,
}

/// What a run added to a tally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TallyUpdate {
    /// Whether the run has a failure that no earlier run had.
    pub(crate) is_new: bool,
    /// Whether the run must be saved as a finding.
    pub(crate) needs_file: bool,
}

/// A distinct failure, for reports.
pub(crate) struct FailureReport<'a> {
    pub(crate) failure: &'a Failure,
    /// The failing run with the lowest seed, or else a run from the corpus.
    pub(crate) outcome: &'a RunResult,
    /// The arguments of `replay`.
    pub(crate) replay: String,
    /// The `replay` arguments of each finding in the corpus that has this failure.
    pub(crate) kept: Vec<&'a str>,
    /// The campaign's runs with this failure, or `None` if only findings of the corpus had it.
    pub(crate) runs: Option<&'a FailureGroup>,
    /// The reason that the file of known failures gives for accepting this failure.
    pub(crate) known: Option<&'a String>,
    /// The failure rate that the file of known failures states.
    pub(crate) known_rate: Option<FailureRate>,
    /// Why the failure is not accepted although it is listed as known.
    pub(crate) rejection: Option<Rejection>,
}

/// Why a failure fails a campaign although it is listed as known.
#[derive(Clone, Copy)]
pub(crate) enum Rejection {
    /// The failure is clearly more frequent than this rate, which its entry states.
    AboveRate(FailureRate),
    /// The failure has a finding in the corpus, so it was considered fixed and has come back.
    Regression,
}

impl FailureGroup {
    /// Adds the runs of `other`. Keeps the findings with the lowest seeds, and the one that is easiest to debug.
    fn merge(&mut self, other: &Self) {
        self.count += other.count;
        add_counts(&mut self.schedules, &other.schedules);
        add_counts(&mut self.strategies, &other.strategies);
        self.common.retain(|feature| other.common.contains(feature));
        self.seeds.extend(&other.seeds);
        self.seeds.sort_unstable();
        self.seeds.truncate(SEEDS_PER_FAILURE);
        // The file of a finding that is dropped here stays on disk.
        let lowest = &self.seeds[..self.seeds.len().min(FILES_PER_FAILURE)];
        self.findings.extend_from_slice(&other.findings);
        self.findings.sort();
        let easiest = self.findings.first().map(|sample| sample.seed);
        self.findings.retain(|sample| lowest.contains(&sample.seed) || Some(sample.seed) == easiest);
        if other.first.seed < self.first.seed {
            self.first = other.first.clone();
        }
    }
}

impl StoryTally {
    /// Adds a run to the statistics of each distinct failure that occurred in it.
    pub(super) fn count_failures(&mut self, outcome: &RunResult) -> TallyUpdate {
        let mut update = TallyUpdate::default();
        let Some(others) = outcome.failures.len().checked_sub(1) else { return update };
        let RunResult { seed, schedule, events, .. } = *outcome;
        let file = Recipe::of(outcome).name() + ".json";
        let sample = SavedSample { others, faults: outcome.tested.faults.values().sum(), events, seed, file };
        let this_run = FailureGroup {
            count: 1,
            schedules: BTreeMap::from([(schedule, 1)]),
            strategies: outcome.tested.strategies.clone(),
            common: outcome.tested.exercised.features().into_keys().collect(),
            seeds: vec![seed],
            first: outcome.clone(),
            findings: vec![sample.clone()],
        };
        let mut is_uncounted = false;
        for key in outcome.failures.iter().map(|failure| failure.key()) {
            if let Some(group) = self.failures.get_mut(&key) {
                let is_easiest = group.findings.iter().all(|saved| sample < *saved);
                group.merge(&this_run);
                let has_low_seed = group.seeds.partition_point(|other| *other <= seed) <= FILES_PER_FAILURE;
                update.needs_file |= is_easiest || has_low_seed;
            } else if self.failures.len() < MAX_FAILURES {
                self.failures.insert(key, this_run.clone());
                update = TallyUpdate { is_new: true, needs_file: true };
            } else {
                is_uncounted = true;
            }
        }
        self.uncounted_failures += u64::from(is_uncounted);
        update
    }

    /// Returns the file name of the finding that this seed has for a failure, if it is to have one.
    pub(in crate::campaign) fn file_of(&mut self, failure: &Failure, seed: u64) -> Option<&mut String> {
        let samples = &mut self.failures.get_mut(&failure.key())?.findings;
        samples.iter_mut().find(|sample| sample.seed == seed).map(|sample| &mut sample.file)
    }

    /// Adds the failures of another shard. One stays known only if every shard in which it occurred has listed it.
    pub(super) fn merge_failures(&mut self, other: &StoryTally) {
        let reports = self.failure_reports().chain(other.failure_reports());
        let unlisted = reports.filter(|report| report.known.is_none() && report.rejection.is_none());
        let unlisted: Vec<_> = unlisted.map(|report| report.failure.key()).collect();
        self.known.extend(other.known.clone());
        self.known.retain(|key, _| !unlisted.contains(key));
        self.known_rates.extend(other.known_rates.clone());
        for (key, group) in &other.failures {
            self.failures
                .entry(key.clone())
                .and_modify(|own| own.merge(group))
                .or_insert_with(|| group.clone());
        }
        self.regressions.extend(other.regressions.clone());
        self.corpus_failures.extend(other.corpus_failures.clone());
    }

    /// Returns each distinct failure once, beginning with those that only occurred in the corpus.
    pub(crate) fn failure_reports(&self) -> impl Iterator<Item = FailureReport<'_>> {
        let mut of_corpus = BTreeMap::new();
        for (replay, outcome) in &self.corpus_failures {
            for failure in &outcome.failures {
                let report =
                    || FailureReport { replay: replay.clone(), ..self.report(failure, outcome, None) };
                of_corpus.entry(failure.key()).or_insert_with(report).kept.push(replay);
            }
        }
        let mut of_seeds = Vec::new();
        for (key, group) in &self.failures {
            // If no failure of the run has `key`, take its first one: an older version computed keys differently.
            let failures = &group.first.failures;
            let matching = failures.iter().find(|failure| failure.key() == *key);
            let Some(failure) = matching.or(failures.first()) else { continue };
            let kept = of_corpus.remove(key).map(|report| report.kept).unwrap_or_default();
            of_seeds.push(FailureReport { kept, ..self.report(failure, &group.first, Some(group)) });
        }
        of_corpus.into_values().chain(of_seeds)
    }

    fn report<'a>(
        &'a self,
        failure: &'a Failure,
        outcome: &'a RunResult,
        runs: Option<&'a FailureGroup>,
    ) -> FailureReport<'a> {
        let key = failure.key();
        let reason = self.known.get(&key);
        let known_rate = self.known_rates.get(&key).copied();
        let rate = FailureRate { failed: runs.map_or(0, |group| group.count), runs: self.runs };
        let rejection = if reason.is_none() {
            None
        } else if self.regressions.contains(&key) {
            Some(Rejection::Regression)
        } else {
            known_rate.filter(|stated| rate.is_clearly_above(*stated)).map(Rejection::AboveRate)
        };
        let known = if rejection.is_none() { reason } else { None };
        let replay = outcome.reference();
        FailureReport { failure, outcome, replay, kept: Vec::new(), runs, known, known_rate, rejection }
    }

    /// Marks the failures that `known` lists, replacing any earlier marks.
    pub(crate) fn accept(&mut self, known: &KnownFailures) {
        let mut reasons = BTreeMap::new();
        let mut rates = BTreeMap::new();
        for FailureReport { failure, .. } in self.failure_reports() {
            let Some(entry) = known.entry(failure, &self.story) else { continue };
            reasons.insert(failure.key(), entry.reason.clone());
            rates.extend(entry.rate.map(|rate| (failure.key(), rate)));
        }
        self.known = reasons;
        self.known_rates = rates;
    }

    /// Returns whether the listed failures agree with the counts of runs, as they do unless a file is damaged.
    pub(in crate::campaign) fn is_consistent(&self) -> bool {
        let is_valid = |group: &FailureGroup| group.count <= self.runs && !group.first.failures.is_empty();
        let counts = self.failures.values().map(|group| group.count);
        let listed = counts.fold(self.uncounted_failures, u64::saturating_add);
        listed >= self.safety_violated.saturating_add(self.liveness_violated)
            && self.failures.values().all(is_valid)
            && self.known_rates.values().all(|rate| rate.is_possible())
    }
}
