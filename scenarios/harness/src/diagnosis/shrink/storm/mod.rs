//! Searches for a shorter storm with fewer faults that gives the same failure.
//!
//! Once a fault is removed, servers take another path, and the failure recurs only by chance. So this search tries many
//! short [`variations`] of the smallest run so far, also under other seeds. A bug often has a second symptom that needs
//! fewer faults, so the smallest run with any symptom is varied too.

mod variations;

use std::collections::BTreeSet;
use std::time::Duration;

use self::variations::FailingStorm;
use super::candidates::{RecordedRun, ShrinkGoal};
use super::search::{PassResult, Shrinker};
use super::{OtherFailure, RunSize};
use crate::campaign::{RunRequest, SavedRun, seed_of};
use crate::faults::AppliedFault;
use crate::outcome::{Failure, FailureSignature, RunOrigin, Verdict, ViolationKind};
use crate::support::{CommandError, SmallRng};

/// The number of seeds that test whether the failure occurs without any fault.
const FAULT_FREE_SEEDS: usize = 3;
/// The most steps of the binary search for the storm's length.
const BISECTIONS: usize = 4;

/// The number of variations that are drawn at once. It must not depend on the number of workers.
const ROUND: usize = 16;

/// The number of seeds with which faults are tried at fixed times.
const TIMED_SEEDS: usize = 12;

/// The number of faults that a reader can follow. With so few, removing operations helps as much as removing faults.
const FEW_FAULTS: usize = 4;

/// Below this number of operations, removing them one by one is faster.
const FEW_OPERATIONS: usize = 8;

/// What a phase of the search reduces.
#[derive(Clone, Copy)]
enum ShrinkPhase {
    Faults,
    Operations,
}

/// The smallest runs so far.
struct SmallestRuns {
    goal: ShrinkGoal,
    max_operations: usize,
    /// The smallest run with the original failure, and with no more operations than the original run.
    own: FailingStorm,
    /// A run with fewer faults than `own`, but with another failure or too many operations.
    other: Option<FailingStorm>,
}

struct StormSearch<'a, 'b> {
    search: &'a mut Shrinker<'b>,
    smallest: SmallestRuns,
    /// The hashes of the requests that have run.
    tried: BTreeSet<u64>,
    rng: SmallRng,
    /// The part of the whole budget that this search plans with.
    share: f64,
}

impl Shrinker<'_> {
    /// Shrinks the last storm that a fault strategy has planned, within this share of the budget.
    pub(super) fn shrink_storm(&mut self, share: f64) -> PassResult {
        self.pin_scripts()?;
        // Start from the current run, if it has a recorded storm to vary.
        let Some(own) = self.sample() else { return Ok(()) };
        let goal = self.candidates.goal();
        let smallest = SmallestRuns { goal, max_operations: self.max_operations, own, other: None };
        let rng = SmallRng(self.outcome.digest.unwrap_or_default());
        let tried = BTreeSet::from([hash(&smallest.own.record.request)]);
        let mut storm = StormSearch { search: self, smallest, tried, rng, share };
        storm.remove_all_faults()?;
        storm.bisect_length()?;
        // Try the smallest run without the faults that occur periodically or at a rate, such as lost messages.
        storm.try_requests(vec![storm.smallest.of_all().without_background()])?;
        storm.vary(ShrinkPhase::Faults)?;
        storm.vary(ShrinkPhase::Operations)?;
        self.other = storm.smallest.into_other_failure();
        self.max_faults = RunSize::of(&self.decisions).faults();
        Ok(())
    }

    /// Gives fixed times to the faults that wait for a number of writes. Otherwise removing any write would move them.
    pub(super) fn detach_from_writes(&mut self) -> PassResult {
        if !self.outcome.steps.iter().any(AppliedFault::follows_progress) {
            return Ok(());
        }
        let Some(current) = self.sample() else { return Ok(()) };
        let requests: Vec<_> = (0..TIMED_SEEDS).map(|seed| current.at_fixed_times(seed)).collect();
        let goal = self.candidates.goal();
        let mut found = None;
        // The deadline 1.0 allows the whole budget.
        self.candidates.first_accepted(&requests, 1.0, &mut |record| {
            found = FailingStorm::new(record)
                .filter(|sample| sample.has(&goal) && sample.size.faults() <= current.size.faults());
            found.is_some()
        })?;
        found.map_or(Ok(()), |sample| self.switch_to(&sample.record))
    }

    /// Replaces the planners with their recorded steps (scripts), so that removing one fault does not change the
    /// others.
    fn pin_scripts(&mut self) -> PassResult {
        if self.candidates.is_exhausted() {
            return Ok(());
        }
        let pinned = self.request().with_scripts(&self.outcome.scripts);
        let before = std::mem::replace(&mut self.overrides, pinned.overrides.clone());
        *self.candidates.subject() = pinned;
        if self.overrides == before { Ok(()) } else { self.refresh() }
    }

    fn request(&mut self) -> RunRequest {
        RunRequest { overrides: self.overrides.clone(), ..self.candidates.subject().clone() }
    }

    /// Returns the current run, unless it has no script or the budget is used up.
    fn sample(&mut self) -> Option<FailingStorm> {
        if self.candidates.is_exhausted() || !self.overrides.redraws.is_empty() {
            return None;
        }
        FailingStorm::new(RecordedRun {
            request: self.request(),
            outcome: self.outcome.clone(),
            decisions: self.decisions.clone(),
        })
    }

    fn switch_to(&mut self, record: &RecordedRun) -> PassResult {
        self.candidates.switch_to(record)?;
        self.overrides.clone_from(&record.request.overrides);
        self.refresh()
    }
}

impl StormSearch<'_, '_> {
    fn remove_all_faults(&mut self) -> PassResult {
        let own = &self.smallest.own;
        let seeds = if own.size.faults() > 0 { FAULT_FREE_SEEDS } else { 0 };
        self.try_requests((0..seeds).map(|seed| own.without_faults(seed)).collect()).map(drop)
    }

    /// Bisects for the shortest storm after which the run still fails.
    fn bisect_length(&mut self) -> PassResult {
        let mut too_short = Duration::ZERO;
        for _ in 0..BISECTIONS {
            let smallest = self.smallest.of_all();
            if smallest.size.faults() <= 1 && smallest.size.operations <= FEW_OPERATIONS {
                break;
            }
            let middle = (too_short + smallest.length()) / 2;
            if !self.try_requests(vec![smallest.ending_at(middle)])? {
                too_short = middle;
            }
        }
        Ok(())
    }

    /// Tries random variations until the phase has used its budget, or several rounds have found nothing.
    fn vary(&mut self, phase: ShrinkPhase) -> PassResult {
        let mut idle_rounds = 0;
        loop {
            let SmallestRuns { own, other, max_operations, .. } = &self.smallest;
            let has_work = |sample: &&FailingStorm| idle_rounds < phase.max_idle_rounds(&sample.size);
            // `other` is closer to a useful result, so it gets four times the weight while the phase can gain much.
            let preferred = other.iter().filter(|sample| {
                sample.size.faults() > FEW_FAULTS || matches!(phase, ShrinkPhase::Operations)
            });
            let all = [own].into_iter().chain(other).chain(preferred.flat_map(|sample| [sample; 3]));
            let parents: Vec<_> = all.filter(has_work).collect();
            let deadline = self.share * phase.deadline(&self.smallest);
            if parents.is_empty() || self.search.candidates.spent() >= deadline {
                return Ok(());
            }
            let rng = &mut self.rng;
            // A run with few faults but too many operations sometimes loses operations even in the phase `Faults`.
            let variation = |_| {
                let parent = rng.pick(&parents)?;
                Some(match phase {
                    ShrinkPhase::Faults
                        if parent.size.operations <= *max_operations
                            || parent.size.faults() > 2 * FEW_FAULTS
                            || rng.percent(60) =>
                    {
                        parent.with_fewer_faults(rng)
                    }
                    _ => parent.with_fewer_operations(rng),
                })
            };
            let requests = (0..ROUND).filter_map(variation).collect();
            idle_rounds = if self.try_until(requests, deadline)? { 0 } else { idle_rounds + 1 };
        }
    }

    fn try_requests(&mut self, requests: Vec<RunRequest>) -> Result<bool, CommandError> {
        // The deadline 1.0 allows the whole budget.
        self.try_until(requests, 1.0)
    }

    /// Runs the requests that are new, until one is kept. Returns whether one is.
    fn try_until(&mut self, mut requests: Vec<RunRequest>, deadline: f64) -> Result<bool, CommandError> {
        requests.retain(|request| self.tried.insert(hash(request)));
        // `rank` orders runs by their number of faults, and then of operations.
        let before = self.smallest.own.rank();
        let kept = self
            .search
            .candidates
            .first_accepted(&requests, deadline, &mut |record| self.smallest.offer(record))?;
        let Some(kept) = kept else { return Ok(false) };
        for skipped in &requests[kept + 1..] {
            self.tried.remove(&hash(skipped));
        }
        if self.smallest.own.rank() < before {
            self.search.switch_to(&self.smallest.own.record)?;
        }
        Ok(true)
    }
}

impl ShrinkPhase {
    /// Returns after how many rounds without success a run is left alone. A larger run has more variations.
    fn max_idle_rounds(self, size: &RunSize) -> usize {
        match self {
            Self::Faults if size.faults() > FEW_FAULTS => 32,
            Self::Faults => size.faults().saturating_sub(1),
            Self::Operations => (size.operations / FEW_OPERATIONS).min(3),
        }
    }

    /// Returns the part of the budget at which the phase ends. The later passes only help a run with few faults.
    fn deadline(self, smallest: &SmallestRuns) -> f64 {
        match self {
            Self::Faults if smallest.of_all().size.faults() > FEW_FAULTS + 1 => 0.9,
            Self::Faults if smallest.own.size.faults() > FEW_FAULTS => 0.7,
            Self::Faults => 0.55,
            Self::Operations if smallest.own.size.faults() > FEW_FAULTS + 1 => 1.0,
            Self::Operations => 0.85,
        }
    }
}

impl SmallestRuns {
    /// Returns the smallest run with any failure.
    fn of_all(&self) -> &FailingStorm {
        self.other.as_ref().unwrap_or(&self.own)
    }

    /// Stores a run as `own` or `other` if it is an improvement, and returns whether it was stored.
    fn offer(&mut self, record: RecordedRun) -> bool {
        let Some(sample) = FailingStorm::new(record) else { return false };
        let is_same = sample.has(&self.goal);
        if is_same && sample.size.operations <= self.max_operations && sample.rank() < self.own.rank() {
            self.other.take_if(|other| other.size.faults() >= sample.size.faults());
            self.own = sample;
            return true;
        }
        let is_kept = (is_same || shows_bug(&sample.record))
            && sample.size.faults() < self.own.size.faults()
            && sample.rank() < self.of_all().rank();
        if is_kept {
            self.other = Some(sample);
        }
        is_kept
    }

    fn into_other_failure(self) -> Option<OtherFailure> {
        let FailingStorm { record: RecordedRun { request, mut outcome, .. }, size, .. } =
            self.other.filter(|sample| sample.size.operations <= self.max_operations)?;
        // The original seed does not have this failure.
        outcome.lineage = RunOrigin::Altered;
        Some(OtherFailure {
            finding: SavedRun { until_ns: request.until_ns, ..SavedRun::new(outcome, request.overrides) },
            size,
        })
    }
}

/// Returns whether a run has a safety violation that is not a known failure. The test's own checks do not count, since
/// they may fail merely because a shortened storm completes too little work.
fn shows_bug(RecordedRun { request, outcome, .. }: &RecordedRun) -> bool {
    let is_of_test = |failure: &Failure| match &failure.identity {
        FailureSignature::Check { violation, .. } => violation.kind() == ViolationKind::Claim,
        identity => matches!(identity, FailureSignature::Test { .. } | FailureSignature::Unexplained { .. }),
    };
    request.max_events.is_none_or(|max| outcome.events <= max)
        && !outcome.is_cut_short()
        && outcome.failures.first().is_some_and(|failure| {
            failure.verdict == Verdict::Safety && !is_of_test(failure) && !outcome.rules.knows(failure)
        })
}

fn hash(request: &RunRequest) -> u64 {
    seed_of(&serde_json::to_string(request).unwrap_or_default())
}
