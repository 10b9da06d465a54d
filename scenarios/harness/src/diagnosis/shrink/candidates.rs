//! Runs *candidates*, the smaller variants of a failing run that the shrinker proposes, and checks whether they have
//! the same failure.

use stormglass_sim::chance::{Decision, Overrides};

use super::{ExhaustedBudget, SaveSmaller, ShrinkBudget};
use crate::campaign::batch::read_decisions;
use crate::campaign::{BudgetClock, Pool, Reproduction, RunRequest, SavedRun, TimeBudget, measure};
use crate::outcome::{Failure, RunOrigin, RunResult, StoryKind, Tolerance, Verdict, Violation};
use crate::run::MAX_EVENTS;
use crate::support::{CommandError, LIKELY_CAUSE};

/// The most events that a candidate may have, as a multiple of the failing run's events.
const MAX_GROWTH: u64 = 4;

/// A candidate may always last this many virtual nanoseconds longer than the failing run, so that clients can time out.
const MIN_EXTRA_NS: u64 = 5_000_000_000;

/// After this many candidates in a row have not failed, the next ones run without recording their decisions.
const RARE_FAILURES: u64 = 3;

/// Runs the candidates of a search, within its budget.
pub(super) trait Candidates {
    /// Returns the run of which the candidates are variations.
    fn subject(&mut self) -> &mut RunRequest;

    /// Returns the failures that every smaller run must have.
    fn goal(&self) -> ShrinkGoal;

    /// Runs requests in order, and passes each run with a safety violation or the original failure to `accepts`.
    /// Returns the index of the first accepted run. Stops when `spent` reaches `deadline`, a fraction of the budget.
    fn first_accepted(
        &mut self,
        requests: &[RunRequest],
        deadline: f64,
        accepts: &mut dyn FnMut(RecordedRun) -> bool,
    ) -> Result<Option<usize>, CommandError>;

    /// Derives all later candidates from this run, which must have the failure.
    fn switch_to(&mut self, record: &RecordedRun) -> Result<(), CommandError>;

    /// Stops reusing recorded runs and boot snapshots, which only pays off while runs are slow.
    fn treat_as_cheap(&mut self) {}

    /// Returns the index of the first of `count` candidates that has the same failure. `None` also if the
    /// budget is used up.
    fn first(
        &mut self,
        count: usize,
        candidate: &dyn Fn(usize) -> Overrides,
    ) -> Result<Option<usize>, CommandError>;

    /// Repeats a run that has the same failure, and returns its decisions. An error if the code under test is
    /// not deterministic.
    fn record(&mut self, overrides: &Overrides) -> Result<(RunResult, Vec<Decision>), CommandError>;

    /// Returns whether the run has the same failure if it is cut off at this virtual time, in nanoseconds. If
    /// so, all later runs are cut off there.
    fn end_at(&mut self, overrides: &Overrides, until_ns: u64) -> Result<bool, CommandError>;

    /// See [`ShrinkBudget::keeps_many_delays`].
    fn keeps_many_delays(&self) -> bool {
        false
    }

    /// Limits the events of later candidates. `None` restores the original limit.
    fn limit_events(&mut self, events: Option<u64>);

    /// Reserves a part of the budget for later. Replaces the previous reservation.
    fn reserve(&mut self, runs: u64);

    /// Returns the number of runs so far.
    fn runs(&self) -> u64;

    /// Returns the number of runs that are left.
    fn left(&self) -> u64;

    /// Returns the part of the budget that is used, from 0 to 1.
    fn spent(&self) -> f64;

    /// Returns whether no runs are left.
    fn is_exhausted(&self) -> bool {
        self.left() == 0
    }
}

/// The failures that every smaller run must have, too.
#[derive(Clone)]
pub(crate) struct ShrinkGoal {
    verdict: Verdict,
    failures: Vec<Failure>,
    /// Whether the failures include the run's first violation. It must then stay the first, which reports explain.
    comes_first: bool,
}

impl ShrinkGoal {
    /// Returns the main failures of a run, or an error if it did not fail.
    pub(crate) fn of(outcome: &RunResult) -> Result<Self, CommandError> {
        Self::among(outcome, &[])
    }

    /// Like `of`, but takes the run's failures whose id is in `ids`, if there are any.
    fn among(outcome: &RunResult, ids: &[String]) -> Result<Self, CommandError> {
        let is_named = |failure: &&Failure| ids.contains(&failure.identity.id());
        let named: Vec<_> = outcome.failures.iter().filter(is_named).collect();
        let failures = if named.is_empty() { outcome.main_failures() } else { named };
        // A stall of the system under test can be shrunk too, even if its verdict is no failure.
        let Some(first) =
            failures.first().filter(|failure| failure.verdict.is_failure() || failure.is_of_system())
        else {
            return Err(CommandError::usage(format!(
                "{}: {}, there is no failure to explain or to shrink",
                crate::outcome::result::run_name(outcome),
                failures.first().map_or(outcome.verdict, |failure| failure.verdict)
            )));
        };
        Ok(Self {
            verdict: first.verdict,
            comes_first: outcome.violation() == Some(&first.violation),
            failures: failures.into_iter().cloned().collect(),
        })
    }

    fn includes(&self, failure: &Failure) -> bool {
        self.failures.iter().any(|own| own.recurs_as(failure, Tolerance::SameBuild))
    }

    /// Returns whether a run had this failure before its event limit. A history that was cut off at the limit
    /// does not count, since it could fail differently if the run continued.
    pub(super) fn matches_within(&self, outcome: &RunResult, max_events: Option<u64>) -> bool {
        let is_complete =
            outcome.verdict != Verdict::Safety || max_events.is_none_or(|max| outcome.events <= max);
        is_complete && self.matches(outcome)
    }

    /// Returns whether a run had this failure.
    pub(crate) fn matches(&self, outcome: &RunResult) -> bool {
        let is_first =
            |failure: &Failure| outcome.violation() == Some(&failure.violation) && self.includes(failure);
        self.failures.iter().all(|failure| outcome.has(failure, Tolerance::SameBuild))
            && (!self.comes_first || outcome.failures.iter().any(is_first))
    }
}

/// Runs candidates in worker processes.
pub(super) struct WorkerCandidates<'a> {
    save: SaveSmaller<'a>,
    /// The lineage of every smaller run.
    lineage: RunOrigin,
    pub(super) profile: StoryKind,
    request: RunRequest,
    /// The limit on the events of a candidate, which is computed from the failing run.
    max_events: Option<u64>,
    /// The limit on the virtual time of a candidate, in nanoseconds.
    max_ns: u64,
    failure: ShrinkGoal,
    pool: Pool,
    workers: usize,
    /// The budget that is left, including the reserved part.
    left: u64,
    reserved: u64,
    runs: u64,
    /// The number of the latest run that `first_accepted` has seen fail.
    last_failure: u64,
    /// The time budget of the search. While any runs are reserved, so is the last quarter of this time.
    time: TimeBudget,
    meter: BudgetClock,
    keeps_many_delays: bool,
    /// Whether there is time for only few candidates.
    pub(super) is_costly: bool,
    /// The latest recorded run, which is reused if runs are costly or the time budget is spent.
    latest: RecordedRun,
}

/// The number of events from which a Rust story with fault strategies is reduced like a cluster of real servers.
const LARGE_RUN: u64 = 3000;

/// Returns whether this is a large run of a Rust story whose faults a fault strategy has planned.
fn has_large_storm(outcome: &RunResult) -> bool {
    outcome.profile.has_code_in_worker()
        && !outcome.tested.strategies.is_empty()
        && outcome.events >= LARGE_RUN
}

/// A run with its decisions.
#[derive(Clone)]
pub(super) struct RecordedRun {
    pub(super) request: RunRequest,
    pub(super) outcome: RunResult,
    pub(super) decisions: Vec<Decision>,
}

impl RecordedRun {
    fn make(pool: &mut Pool, request: RunRequest) -> Result<Self, CommandError> {
        let (outcome, decisions) = pool.record(request.clone())?;
        Ok(Self { request, outcome, decisions })
    }
}

impl<'a> WorkerCandidates<'a> {
    /// Runs the original request. Returns an error if it does not fail.
    pub(super) fn new(
        mut request: RunRequest,
        ids: &[String],
        effort: &ShrinkBudget,
        save: SaveSmaller<'a>,
    ) -> Result<Self, CommandError> {
        let ShrinkBudget { workers, budget, time, is_costly, keeps_many_delays } = *effort;
        let mut pool = workers.pool();
        let meter = BudgetClock::start(&pool);
        let latest = RecordedRun::make(&mut pool, request.clone())?;
        let outcome = latest.outcome.clone();
        let failure = ShrinkGoal::among(&outcome, ids)?;
        let max_events = event_limit(&outcome);
        request.max_events = max_events;
        Ok(WorkerCandidates {
            save,
            lineage: outcome.lineage_of_shrunk(),
            profile: outcome.profile,
            max_ns: max_virtual_ns(&request, &outcome),
            request,
            max_events,
            failure,
            pool,
            workers: workers.count(),
            left: budget.saturating_sub(1),
            reserved: 0,
            runs: 1,
            last_failure: 0,
            time,
            meter,
            keeps_many_delays,
            is_costly: is_costly || has_large_storm(&outcome),
            latest,
        })
    }

    /// Removes from the finding all failures that shrinking did not have to preserve, and notes where it came from.
    pub(super) fn narrow(&self, finding: &mut SavedRun) {
        if let Some(outcome) = &mut finding.expected {
            outcome.failures.retain(|failure| self.failure.includes(failure));
            outcome.lineage = self.lineage;
        }
    }

    /// Saves a candidate that still fails. Skips one whose random choices were drawn again, since it may be larger.
    fn save(&mut self, request: RunRequest, outcome: &RunResult) -> Result<(), CommandError> {
        if !request.overrides.redraws.is_empty() {
            return Ok(());
        }
        let mut finding =
            SavedRun { until_ns: request.until_ns, ..SavedRun::new(outcome.clone(), request.overrides) };
        self.narrow(&mut finding);
        (self.save)(finding)
    }

    /// Measures the shrunk finding's reproduction rate, using what is left of the run budget. Stops
    /// once `time` has passed since shrinking began.
    pub(super) fn measure(
        &mut self,
        finding: &SavedRun,
        time: TimeBudget,
    ) -> Result<Reproduction, CommandError> {
        measure(finding, &mut self.pool, self.left.saturating_sub(1), self.meter.left(time))
    }

    /// Returns the limit that has been reached, if any.
    pub(super) fn reached_limit(&self) -> Option<ExhaustedBudget> {
        let budget = if self.left == 0 { ExhaustedBudget::Runs } else { ExhaustedBudget::Time };
        self.is_exhausted().then_some(budget)
    }

    fn request(&self, overrides: &Overrides) -> RunRequest {
        // Costly runs save time by continuing from a snapshot.
        RunRequest { overrides: overrides.clone(), may_branch: self.is_costly, ..self.request.clone() }
    }

    /// Runs as many candidates at once as there are workers. Neither the result nor the count of runs depends
    /// on their number.
    fn first_failing(
        &mut self,
        count: usize,
        candidate: &dyn Fn(usize) -> RunRequest,
    ) -> Result<Option<usize>, CommandError> {
        let count = count.min(usize::try_from(self.left()).unwrap_or(usize::MAX));
        for from in (0..count).step_by(self.workers) {
            if self.is_exhausted() {
                break;
            }
            let outcomes =
                self.pool.run_all((from..count.min(from + self.workers)).map(candidate).collect())?;
            let found = outcomes.iter().position(|outcome| self.has_failure(outcome));
            self.count_runs(found.map_or(outcomes.len(), |found| found + 1));
            if let Some(found) = found {
                self.save(candidate(from + found), &outcomes[found])?;
                return Ok(Some(from + found));
            }
        }
        Ok(None)
    }

    /// Runs a request with a record of its decisions, unless that has just been done.
    fn recorded(&mut self, request: RunRequest) -> Result<(RunResult, Vec<Decision>), CommandError> {
        let known = &self.latest.request;
        let is_same = known.seed == request.seed
            && known.rules == request.rules
            && known.overrides == request.overrides
            && known.until_ns == request.until_ns;
        // Reuse the latest record only if runs are costly or time is up. Otherwise run again, which
        // also reveals nondeterminism in the code under test.
        if !is_same || !self.is_costly && self.meter.is_within(self.time) {
            self.count_runs(1);
            self.latest = RecordedRun::make(&mut self.pool, request)?;
        }
        Ok((self.latest.outcome.clone(), self.latest.decisions.clone()))
    }

    fn has_failure(&self, outcome: &RunResult) -> bool {
        outcome.at_ns <= self.max_ns && self.failure.matches_within(outcome, self.request.max_events)
    }

    fn spent_runs(&self) -> f64 {
        self.runs as f64 / self.runs.saturating_add(self.left) as f64
    }

    fn count_runs(&mut self, runs: usize) {
        self.runs += runs as u64;
        self.left = self.left.saturating_sub(runs as u64);
    }
}

impl Candidates for WorkerCandidates<'_> {
    fn subject(&mut self) -> &mut RunRequest {
        &mut self.request
    }

    fn goal(&self) -> ShrinkGoal {
        self.failure.clone()
    }

    fn first_accepted(
        &mut self,
        requests: &[RunRequest],
        deadline: f64,
        accepts: &mut dyn FnMut(RecordedRun) -> bool,
    ) -> Result<Option<usize>, CommandError> {
        let max_events = self.max_events;
        let folder = tempfile::tempdir()?;
        let file = |index: usize| folder.path().join(format!("{index}.jsonl"));
        let request = |index: usize| RunRequest { max_events, ..requests[index].clone() };
        for from in (0..requests.len()).step_by(self.workers) {
            if self.spent() >= deadline {
                break;
            }
            // Recording slows a run down. While few candidates fail, it is cheaper to run those a second time.
            let is_recorded = self.runs < self.last_failure + RARE_FAILURES;
            let batch = from..requests.len().min(from + self.workers);
            let sent = batch
                .clone()
                .map(|index| RunRequest { decisions: is_recorded.then(|| file(index)), ..request(index) });
            for (index, outcome) in batch.zip(self.pool.run_all(sent.collect())?) {
                self.count_runs(1);
                let has_failed = outcome.verdict == Verdict::Safety || self.failure.matches(&outcome);
                if has_failed && outcome.at_ns <= self.max_ns {
                    self.last_failure = self.runs;
                    let record = match is_recorded {
                        true => RecordedRun {
                            request: request(index),
                            outcome,
                            decisions: read_decisions(&file(index))?,
                        },
                        false => RecordedRun::make(&mut self.pool, request(index))?,
                    };
                    if accepts(record) {
                        return Ok(Some(index));
                    }
                }
                // The result must not depend on the number of workers.
                if self.spent_runs() >= deadline {
                    return Ok(None);
                }
            }
        }
        Ok(None)
    }

    fn switch_to(&mut self, record: &RecordedRun) -> Result<(), CommandError> {
        self.request = record.request.clone();
        self.latest = record.clone();
        self.save(record.request.clone(), &record.outcome)
    }

    fn treat_as_cheap(&mut self) {
        self.is_costly = false;
    }

    fn first(
        &mut self,
        count: usize,
        candidate: &dyn Fn(usize) -> Overrides,
    ) -> Result<Option<usize>, CommandError> {
        let request = self.request(&Overrides::default());
        self.first_failing(count, &|nth| RunRequest { overrides: candidate(nth), ..request.clone() })
    }

    fn record(&mut self, overrides: &Overrides) -> Result<(RunResult, Vec<Decision>), CommandError> {
        let (outcome, decisions) = self.recorded(self.request(overrides))?;
        if !self.failure.matches(&outcome) {
            return Err(CommandError::Internal(format!(
                "{0} did not repeat its failure;\n    `determinism {0}` finds the reason{LIKELY_CAUSE}",
                outcome.story
            )));
        }
        Ok((outcome, decisions))
    }

    fn end_at(&mut self, overrides: &Overrides, until_ns: u64) -> Result<bool, CommandError> {
        // A liveness violation must run until its deadline.
        if self.is_exhausted() || self.failure.verdict != Verdict::Safety {
            return Ok(false);
        }
        let request = RunRequest { until_ns: Some(until_ns), ..self.request(overrides) };
        self.count_runs(1);
        let outcome = self.pool.run_all(vec![RunRequest { may_branch: false, ..request }])?.remove(0);
        let fails = self.has_failure(&outcome);
        if fails {
            self.request.until_ns = Some(until_ns);
            self.save(self.request(overrides), &outcome)?;
        }
        Ok(fails)
    }

    fn spent(&self) -> f64 {
        let time_left = self.meter.left(self.time).amount().div_duration_f64(self.time.amount());
        if self.is_exhausted() { 1.0 } else { self.spent_runs().max(1.0 - time_left) }
    }

    fn limit_events(&mut self, events: Option<u64>) {
        self.request.max_events = events.or(self.max_events);
    }

    fn keeps_many_delays(&self) -> bool {
        self.keeps_many_delays
    }

    fn reserve(&mut self, runs: u64) {
        self.reserved = runs;
    }

    fn runs(&self) -> u64 {
        self.runs
    }

    fn left(&self) -> u64 {
        let time = if self.reserved > 0 { self.time.map(|time| time / 4 * 3) } else { self.time };
        if self.meter.is_within(time) { self.left.saturating_sub(self.reserved) } else { 0 }
    }
}

/// Returns the latest end of a candidate. A cluster test with a wrong history has run through all its phases, so a
/// candidate that takes much longer waits for something that was removed. Other failures may just come later.
fn max_virtual_ns(request: &RunRequest, outcome: &RunResult) -> u64 {
    // Only cluster tests count their operations by kind.
    let is_cluster = !outcome.tested.exercised.operations.is_empty();
    if is_cluster && request.until_ns.is_none() && outcome.violation().is_some_and(Violation::is_of_history) {
        outcome.at_ns.saturating_add(outcome.at_ns.max(MIN_EXTRA_NS))
    } else {
        u64::MAX
    }
}

/// Returns the most events of a run with the same failure. `None` if the run ended its process, so that its
/// events are unknown.
pub(crate) fn event_limit(outcome: &RunResult) -> Option<u64> {
    let limit = outcome.events.saturating_mul(MAX_GROWTH).saturating_add(10_000);
    outcome.digest.map(|_| limit.min(MAX_EVENTS))
}
