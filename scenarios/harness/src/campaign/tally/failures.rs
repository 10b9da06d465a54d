//! Groups a story's failed runs into distinct failures, and chooses the runs to save as findings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;

use super::{StoryTally, add, read_counts};
use crate::campaign::{FailureRate, KnownFailures, RunRequest};
use crate::outcome::{Failure, RunResult};

/// The number of seeds that are listed for one failure.
pub(super) const SEEDS_PER_FAILURE: usize = 20;

/// The maximum number of distinct failures kept per story and shard. A story can reach this limit
/// if its claims contain text that differs from run to run.
pub(super) const MAX_FAILURES: usize = 1000;

/// The number of runs per failure that are saved as findings, lowest seeds first. The run that is easiest to debug is
/// saved too.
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
    seed: u64,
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
    /// The statistics of the campaign's runs with this failure, or `None` if only findings from the
    /// corpus had it.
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
    pub(super) fn merge(&mut self, other: &Self) {
        self.count += other.count;
        add(&mut self.schedules, &other.schedules);
        add(&mut self.strategies, &other.strategies);
        self.seeds.extend(&other.seeds);
        self.seeds.sort_unstable();
        self.seeds.truncate(SEEDS_PER_FAILURE);
        // When another run displaces a saved finding, the displaced file stays on disk, so a
        // failure can have more files than are listed here.
        let saved = &self.seeds[..self.seeds.len().min(FILES_PER_FAILURE)];
        self.findings.extend_from_slice(&other.findings);
        self.findings.sort();
        let smallest = self.findings.first().map(|sample| sample.seed);
        self.findings.retain(|sample| saved.contains(&sample.seed) || Some(sample.seed) == smallest);
        if other.first.seed < self.first.seed {
            self.first = other.first.clone();
        }
    }
}

impl StoryTally {
    /// Adds a run to the statistics of each distinct failure that occurred in it.
    pub(super) fn count_failures(&mut self, outcome: &RunResult) -> TallyUpdate {
        let mut counted = TallyUpdate::default();
        let Some(others) = outcome.failures.len().checked_sub(1) else { return counted };
        let RunResult { seed, schedule, events, .. } = *outcome;
        let file = RunRequest::of(outcome).name() + ".json";
        let faults = outcome.tested.faults.values().sum();
        let run = FailureGroup {
            count: 1,
            schedules: BTreeMap::from([(schedule, 1)]),
            strategies: outcome.tested.strategies.clone(),
            seeds: vec![seed],
            first: outcome.clone(),
            findings: vec![SavedSample { others, faults, events, seed, file }],
        };
        let mut is_uncounted = false;
        for key in outcome.failures.iter().map(|it| it.identity.key()) {
            if let Some(failure) = self.failures.get_mut(&key) {
                // Save the run if it is the easiest to debug so far, or has one of the lowest seeds.
                counted.needs_file |= failure.findings.iter().all(|saved| run.findings[0] < *saved);
                failure.merge(&run);
                counted.needs_file |=
                    failure.seeds.partition_point(|lower| *lower <= seed) <= FILES_PER_FAILURE;
            } else if self.failures.len() < MAX_FAILURES {
                self.failures.insert(key, run.clone());
                counted = TallyUpdate { is_new: true, needs_file: true };
            } else {
                is_uncounted = true;
            }
        }
        self.uncounted_failures += u64::from(is_uncounted);
        counted
    }

    /// Returns each distinct failure once, beginning with those that only occurred in the corpus.
    pub(crate) fn failure_reports(&self) -> impl Iterator<Item = FailureReport<'_>> {
        let mut of_corpus = BTreeMap::new();
        for (replay, outcome) in &self.corpus_failures {
            for failure in &outcome.failures {
                let report =
                    || FailureReport { replay: replay.clone(), ..self.report(failure, outcome, None) };
                of_corpus.entry(failure.identity.key()).or_insert_with(report).kept.push(replay);
            }
        }
        let of_seeds = self.failures.iter().filter_map(|(key, group)| {
            // Pick the run's failure that matches `key`. If none does, take its first one: the
            // result may come from an older version, which computed keys differently.
            let failures = &group.first.failures;
            let failure = failures.iter().find(|it| it.identity.key() == *key).or(failures.first())?;
            let kept = of_corpus.remove(key).map(|it| it.kept).unwrap_or_default();
            Some(FailureReport { kept, ..self.report(failure, &group.first, Some(group)) })
        });
        let of_seeds = Vec::from_iter(of_seeds);
        of_corpus.into_values().chain(of_seeds)
    }

    fn report<'a>(
        &'a self,
        failure: &'a Failure,
        outcome: &'a RunResult,
        runs: Option<&'a FailureGroup>,
    ) -> FailureReport<'a> {
        let key = failure.identity.key();
        let listed = self.known.get(&key);
        let rate = FailureRate { failed: runs.map_or(0, |it| it.count), runs: self.runs };
        let rejection = listed.and(match self.known_rates.get(&key) {
            _ if self.regressions.contains(&key) => Some(Rejection::Regression),
            Some(stated) if rate.is_clearly_above(*stated) => Some(Rejection::AboveRate(*stated)),
            _ => None,
        });
        FailureReport {
            failure,
            outcome,
            replay: outcome.reference(),
            kept: Vec::new(),
            runs,
            known: listed.filter(|_| rejection.is_none()),
            known_rate: self.known_rates.get(&key).copied(),
            rejection,
        }
    }

    /// Marks the failures that `known` lists, replacing any earlier marks.
    pub(crate) fn accept(&mut self, known: &KnownFailures) {
        let listed = self
            .failure_reports()
            .filter_map(|it| Some((it.failure.identity.key(), known.entry(it.failure, &self.story)?)));
        let listed = Vec::from_iter(listed);
        self.known = listed.iter().map(|(key, entry)| (key.clone(), entry.reason.clone())).collect();
        self.known_rates = listed.into_iter().filter_map(|(key, entry)| Some((key, entry.rate?))).collect();
    }

    /// Returns whether the listed failures agree with the counts of runs, as they do unless a file
    /// is damaged.
    pub(in crate::campaign) fn is_consistent(&self) -> bool {
        let listed =
            self.failures.values().fold(self.uncounted_failures, |sum, it| sum.saturating_add(it.count));
        listed >= self.safety_violated.saturating_add(self.liveness_violated)
            && self.failures.values().all(|it| it.count <= self.runs && !it.first.failures.is_empty())
            && self.known_rates.values().all(|rate| rate.is_possible())
    }

    /// Warns if one entry in the `--known` file matches several distinct failures, since it could
    /// hide a new bug.
    pub(super) fn warn_of_shared_ids(&mut self) {
        let mut counts = BTreeMap::<String, u64>::new();
        for failure in self.failure_reports().filter(|failure| failure.known.is_some()) {
            *counts.entry(failure.failure.identity.id()).or_default() += 1;
        }
        for (id, count) in counts.into_iter().filter(|(_, count)| *count > 1) {
            self.warnings.push(format!(
                "the known failure {id} matches {count} panics in one file: give each its own message"
            ));
        }
    }
}
