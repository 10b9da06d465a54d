//! Runs *candidates*, the smaller variants of a failing run that the shrinker proposes, to see if they still fail.

use stormglass_sim::chance::{Decision, Overrides};

use super::goal::ShrinkGoal;
use super::{ExhaustedBudget, SaveSmaller, ShrinkBudget};
use crate::campaign::batch::read_decisions;
use crate::campaign::{BudgetClock, Pool, Recipe, Reproduction, RunRequest, SavedRun, TimeBudget, measure};
use crate::outcome::{RunOrigin, RunResult, StoryKind, Verdict, Violation};
use crate::run::MAX_EVENTS;
use crate::support::{CommandError, LIKELY_CAUSE};

/// The most events that a candidate may have, as a multiple of the failing run's events.
const MAX_GROWTH: u64 = 4;

/// A candidate may always last this many virtual nanoseconds longer than the failing run, so that clients can time out.
const MIN_EXTRA_NS: u64 = 5_000_000_000;

/// After this many candidates in a row have not failed, the next ones run without recording their decisions.
const RARE_FAILURES: u64 = 3;

/// The `deadline` of `Candidates::first_accepted` that allows the whole budget.
pub(super) const WHOLE_BUDGET: f64 = 1.0;

/// The index of the first candidate that qualifies, if any does.
pub(super) type FoundIndex = Result<Option<usize>, CommandError>;

/// Runs the candidates of a search, within its budget. Most are the base recipe with other overrides.
pub(super) trait Candidates {
    /// Returns the run of which the candidates are variations.
    fn base_recipe(&mut self) -> &mut Recipe;

    fn goal(&self) -> ShrinkGoal;

    /// Runs recipes in order, and passes each run with a safety violation or the original failure to `accepts`.
    /// Returns the index of the first accepted run. Stops when `spent` reaches `deadline`, a fraction of the budget.
    fn first_accepted(
        &mut self,
        recipes: &[Recipe],
        deadline: f64,
        accepts: &mut dyn FnMut(RecordedRun) -> bool,
    ) -> FoundIndex;

    /// Derives all later candidates from this run, which must have the failure.
    fn switch_to(&mut self, record: &RecordedRun) -> Result<(), CommandError>;

    /// Stops reusing recorded runs and boot snapshots, which only pays off while runs are slow.
    fn treat_as_cheap(&mut self) {}

    /// Returns the index of the first of `count` candidates that has the same failure, if the budget reaches it.
    fn first_failing(&mut self, count: usize, candidate: &dyn Fn(usize) -> Overrides) -> FoundIndex;

    /// Repeats a failing run, and returns its decisions. It is an error if the failure does not recur.
    fn record(&mut self, overrides: &Overrides) -> Result<(RunResult, Vec<Decision>), CommandError>;

    /// Returns whether the run still has its failure if it is cut off at this time. If so, all later runs are.
    fn end_at(&mut self, overrides: &Overrides, until_ns: u64) -> Result<bool, CommandError>;

    /// See [`ShrinkBudget::keeps_many_delays`].
    fn keeps_many_delays(&self) -> bool {
        false
    }

    /// Limits the events of later candidates. `None` restores the original limit.
    fn limit_events(&mut self, events: Option<u64>);

    /// Reserves a part of the budget for later. Replaces the previous reservation.
    fn reserve(&mut self, runs: u64);

    fn runs(&self) -> u64;

    fn runs_left(&self) -> u64;

    /// Returns the part of the budget that is used, from 0 to 1.
    fn spent(&self) -> f64;

    fn is_exhausted(&self) -> bool {
        self.runs_left() == 0
    }
}

/// Runs candidates in worker processes.
pub(super) struct WorkerCandidates<'a> {
    save: SaveSmaller<'a>,
    /// The lineage of every smaller run.
    lineage: RunOrigin,
    pub(super) profile: StoryKind,
    base: Recipe,
    /// The limit on the events of a candidate, which is computed from the failing run.
    max_events: Option<u64>,
    /// The limit for variations of `base`, which a pass may lower.
    current_max_events: Option<u64>,
    /// The limit on the virtual time of a candidate, in nanoseconds.
    max_ns: u64,
    goal: ShrinkGoal,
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
    clock: BudgetClock,
    keeps_many_delays: bool,
    /// Whether there is time for only few candidates.
    pub(super) is_costly: bool,
    latest: RecordedRun,
}

/// The number of events from which a Rust story with fault strategies is reduced like a cluster of real servers.
const LARGE_RUN: u64 = 3000;

fn has_large_storm(outcome: &RunResult) -> bool {
    outcome.profile.has_code_in_worker()
        && !outcome.tested.strategies.is_empty()
        && outcome.events >= LARGE_RUN
}

/// A run with its decisions.
#[derive(Clone)]
pub(super) struct RecordedRun {
    pub(super) recipe: Recipe,
    pub(super) max_events: Option<u64>,
    pub(super) outcome: RunResult,
    pub(super) decisions: Vec<Decision>,
}

impl RecordedRun {
    fn make(pool: &mut Pool, request: RunRequest) -> Result<Self, CommandError> {
        let (outcome, decisions) = pool.record(request.clone())?;
        Ok(Self { recipe: request.recipe, max_events: request.limits.max_events, outcome, decisions })
    }
}

impl<'a> WorkerCandidates<'a> {
    /// Runs the original recipe. Returns an error if it does not fail.
    pub(super) fn new(
        mut recipe: Recipe,
        limits: &ShrinkBudget,
        save: SaveSmaller<'a>,
    ) -> Result<Self, CommandError> {
        let ShrinkBudget { workers, budget, time, is_costly, keeps_many_delays } = *limits;
        // The goal needs the failures of each candidate in their natural order.
        let ids = std::mem::take(&mut recipe.focus);
        let mut pool = workers.pool();
        let clock = BudgetClock::start(&pool);
        let latest = RecordedRun::make(&mut pool, recipe.clone().request())?;
        let outcome = latest.outcome.clone();
        let goal = ShrinkGoal::among(&outcome, &ids)?;
        let max_events = event_limit(&outcome);

        Ok(WorkerCandidates {
            save,
            lineage: outcome.lineage_of_shrunk(),
            profile: outcome.profile,
            max_ns: max_virtual_ns(&recipe, &outcome),
            base: recipe,
            max_events,
            current_max_events: max_events,
            goal,
            pool,
            workers: workers.count(),
            left: budget.saturating_sub(1),
            reserved: 0,
            runs: 1,
            last_failure: 0,
            time,
            clock,
            keeps_many_delays,
            is_costly: is_costly || has_large_storm(&outcome),
            latest,
        })
    }

    /// Removes from the finding all failures that shrinking did not have to preserve, and notes where it came from.
    pub(super) fn keep_only_goal(&self, finding: &mut SavedRun) {
        if let Some(outcome) = &mut finding.expected {
            outcome.failures.retain(|failure| self.goal.includes(failure));
            outcome.lineage = self.lineage;
            finding.signature = outcome.signature();
        }
        finding.recipe.inherited = self.lineage;
    }

    /// Saves a candidate that still fails. Skips one whose random choices were drawn again, since it may be larger.
    fn save(&mut self, recipe: &Recipe, outcome: &RunResult) -> Result<(), CommandError> {
        if !recipe.overrides.redraws.is_empty() {
            return Ok(());
        }
        let mut finding = SavedRun::new(recipe, outcome.clone());
        self.keep_only_goal(&mut finding);
        (self.save)(finding)
    }

    /// Measures how often a finding reproduces, with the remaining runs and until `time` since shrinking began.
    pub(super) fn measure(
        &mut self,
        finding: &SavedRun,
        time: TimeBudget,
    ) -> Result<Reproduction, CommandError> {
        measure(finding, &mut self.pool, self.left.saturating_sub(1), self.clock.left(time))
    }

    /// Returns the limit that has been reached, if any.
    pub(super) fn reached_limit(&self) -> Option<ExhaustedBudget> {
        let budget = if self.left == 0 { ExhaustedBudget::Runs } else { ExhaustedBudget::Time };
        self.is_exhausted().then_some(budget)
    }

    fn request(&self, overrides: Overrides) -> RunRequest {
        let request = Recipe { overrides, ..self.base.clone() }.request();
        // Costly runs save time by continuing from a snapshot.
        request.branching(self.is_costly).within_events(self.current_max_events)
    }

    fn has_failure(&self, outcome: &RunResult) -> bool {
        outcome.at_ns <= self.max_ns && self.goal.matches_within(outcome, self.current_max_events)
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
    fn base_recipe(&mut self) -> &mut Recipe {
        &mut self.base
    }

    fn goal(&self) -> ShrinkGoal {
        self.goal.clone()
    }

    fn first_accepted(
        &mut self,
        recipes: &[Recipe],
        deadline: f64,
        accepts: &mut dyn FnMut(RecordedRun) -> bool,
    ) -> FoundIndex {
        let max_events = self.max_events;
        let folder = tempfile::tempdir()?;
        let file = |index: usize| folder.path().join(format!("{index}.jsonl"));
        let request = |index: usize| recipes[index].clone().request().within_events(max_events);
        for from in (0..recipes.len()).step_by(self.workers) {
            if self.spent() >= deadline {
                break;
            }
            // Recording slows a run down. While few candidates fail, it is cheaper to run those a second time.
            let is_recorded = self.runs < self.last_failure + RARE_FAILURES;
            let batch = from..recipes.len().min(from + self.workers);
            let sent = |index| {
                let mut request = request(index);
                request.outputs.decisions = is_recorded.then(|| file(index));
                request
            };
            let outcomes = self.pool.run_all(batch.clone().map(sent).collect())?;
            for (index, outcome) in batch.zip(outcomes) {
                self.count_runs(1);
                let has_failed = outcome.verdict == Verdict::Safety || self.goal.matches(&outcome);
                if has_failed && outcome.at_ns <= self.max_ns {
                    self.last_failure = self.runs;
                    let record = if is_recorded {
                        let decisions = read_decisions(&file(index))?;
                        RecordedRun { recipe: recipes[index].clone(), max_events, outcome, decisions }
                    } else {
                        RecordedRun::make(&mut self.pool, request(index))?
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
        (self.base, self.current_max_events) = (record.recipe.clone(), record.max_events);
        self.latest = record.clone();
        self.save(&record.recipe, &record.outcome)
    }

    fn treat_as_cheap(&mut self) {
        self.is_costly = false;
    }

    /// Runs as many candidates at once as there are workers. The result and the count of runs do not depend on that.
    fn first_failing(&mut self, count: usize, candidate: &dyn Fn(usize) -> Overrides) -> FoundIndex {
        let count = count.min(usize::try_from(self.runs_left()).unwrap_or(usize::MAX));
        for from in (0..count).step_by(self.workers) {
            if self.is_exhausted() {
                break;
            }
            let batch =
                (from..count.min(from + self.workers)).map(|nth| self.request(candidate(nth))).collect();
            let outcomes = self.pool.run_all(batch)?;
            if let Some(found) = outcomes.iter().position(|outcome| self.has_failure(outcome)) {
                self.count_runs(found + 1);
                self.save(&self.request(candidate(from + found)).recipe, &outcomes[found])?;
                return Ok(Some(from + found));
            }
            self.count_runs(outcomes.len());
        }
        Ok(None)
    }

    fn record(&mut self, overrides: &Overrides) -> Result<(RunResult, Vec<Decision>), CommandError> {
        let request = self.request(overrides.clone());
        let (recipe, latest) = (&request.recipe, &self.latest.recipe);
        let is_latest = latest.seed == recipe.seed
            && latest.rules == recipe.rules
            && latest.overrides == recipe.overrides
            && latest.until_ns == recipe.until_ns;
        // If there is time, run it again anyway, which reveals nondeterminism in the code under test.
        if !is_latest || !self.is_costly && self.clock.is_within(self.time) {
            self.count_runs(1);
            self.latest = RecordedRun::make(&mut self.pool, request)?;
        }
        let (outcome, decisions) = (self.latest.outcome.clone(), self.latest.decisions.clone());
        if !self.goal.matches(&outcome) {
            return Err(CommandError::Internal(format!(
                "{0} did not repeat its failure;\n    `determinism {0}` finds the reason{LIKELY_CAUSE}",
                outcome.story
            )));
        }
        Ok((outcome, decisions))
    }

    fn end_at(&mut self, overrides: &Overrides, until_ns: u64) -> Result<bool, CommandError> {
        // A liveness violation must run until its deadline.
        if self.is_exhausted() || self.goal.verdict != Verdict::Safety {
            return Ok(false);
        }
        let mut request = self.request(overrides.clone()).branching(false);
        request.recipe.until_ns = Some(until_ns);
        self.count_runs(1);
        let outcome = self.pool.run(request.clone())?;
        let fails = self.has_failure(&outcome);
        if fails {
            self.base.until_ns = Some(until_ns);
            self.save(&request.recipe, &outcome)?;
        }
        Ok(fails)
    }

    fn spent(&self) -> f64 {
        let time_left = self.clock.left(self.time).amount().div_duration_f64(self.time.amount());
        if self.is_exhausted() { 1.0 } else { self.spent_runs().max(1.0 - time_left) }
    }

    fn limit_events(&mut self, events: Option<u64>) {
        self.current_max_events = events.or(self.max_events);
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

    fn runs_left(&self) -> u64 {
        let time = if self.reserved > 0 { self.time.map(|time| time / 4 * 3) } else { self.time };
        if self.clock.is_within(time) { self.left.saturating_sub(self.reserved) } else { 0 }
    }
}

/// Returns the latest end of a candidate. A cluster test with a wrong history has run through all its phases, so a
/// candidate that takes much longer waits for something that was removed. Other failures may just come later.
fn max_virtual_ns(recipe: &Recipe, outcome: &RunResult) -> u64 {
    // Only cluster tests count their operations by kind.
    let is_cluster = !outcome.tested.exercised.operations.is_empty();
    if is_cluster && recipe.until_ns.is_none() && outcome.violation().is_some_and(Violation::is_of_history) {
        outcome.at_ns.saturating_add(outcome.at_ns.max(MIN_EXTRA_NS))
    } else {
        u64::MAX
    }
}

/// Returns the most events of a run with the same failure. They are unknown if the run ended its process.
pub(crate) fn event_limit(outcome: &RunResult) -> Option<u64> {
    let limit = outcome.events.saturating_mul(MAX_GROWTH).saturating_add(10_000);
    outcome.digest.map(|_| limit.min(MAX_EVENTS))
}
