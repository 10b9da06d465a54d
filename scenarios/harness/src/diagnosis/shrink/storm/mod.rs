//! Searches for a shorter storm with fewer faults that gives the same failure.
//!
//! Once a fault is removed, servers take another path, and the failure recurs only by chance. So this search tries many
//! short [`variations`] of the smallest run so far, also under other seeds. A bug often has a second symptom that needs
//! fewer faults, so the smallest run with any symptom is varied too.

mod variations;

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_sim::chance::Overrides;

use self::variations::FailingStorm;
use super::candidates::{RecordedRun, WHOLE_BUDGET};
use super::goal::ShrinkGoal;
use super::search::{PassResult, Shrinker};
use super::{OtherFailure, RunSize};
use crate::campaign::{Recipe, SavedRun, seed_of};
use crate::faults::AppliedFault;
use crate::outcome::{Failure, FailureSignature, RunOrigin, Verdict, ViolationKind};
use crate::support::{CommandError, CommandResult, Kind, SmallRng};

/// The number of seeds that test whether the failure occurs without any fault.
const FAULT_FREE_SEEDS: usize = 3;
/// The most steps of the binary search for the storm's length, at first and after each successful variation.
const BISECTIONS: usize = 4;
const LATER_BISECTIONS: usize = 2;

/// The number of variations that are drawn at once. It must not depend on the number of workers.
const ROUND: usize = 16;

/// The number of seeds with which faults are tried at fixed times.
const TIMED_SEEDS: usize = 12;

/// The number of seeds with which the same faults are tried under other overrides.
const SIMILAR_SEEDS: usize = 24;
/// The part of the budget that these may use.
const SIMILAR_SHARE: f64 = 0.2;

/// The number of times and seeds with which a crash is tried in place of another fault.
const CRASH_VARIANTS: usize = 8;

/// The number of faults that a reader can follow. With so few, removing operations helps as much as removing faults.
const FEW_FAULTS: usize = 4;

/// Below this number of operations, removing them one by one is faster.
const FEW_OPERATIONS: usize = 8;

#[derive(Clone, Copy, PartialEq)]
enum ShrinkPhase {
    Faults,
    Operations,
}

struct SmallestRuns {
    goal: ShrinkGoal,
    max_operations: usize,
    /// The smallest run with the original failure, and with at most `max_operations`.
    same: FailingStorm,
    /// A run with fewer faults than `same`, but with another failure or too many operations.
    other: Option<FailingStorm>,
}

struct StormSearch<'a, 'b> {
    shrinker: &'a mut Shrinker<'b>,
    smallest: SmallestRuns,
    /// The hashes of the recipes that have run.
    tried: BTreeSet<u64>,
    rng: SmallRng,
    /// The part of the whole budget that this search plans with.
    share: f64,
}

impl Shrinker<'_> {
    /// Shrinks the last storm that a fault strategy has planned, within this share of the budget. It first tries no
    /// faults at all and an earlier end, and then random variations with fewer faults, and with fewer operations.
    pub(super) fn shrink_storm(&mut self, share: f64) -> PassResult {
        self.pin_scripts()?;
        self.remove_watch()?;
        let Some(same) = self.current_storm() else { return Ok(()) };
        let goal = self.candidates.goal();
        let smallest = SmallestRuns { goal, max_operations: self.max_operations, same, other: None };
        let rng = SmallRng(self.outcome.digest.unwrap_or_default());
        let tried = BTreeSet::from([hash(&smallest.same.record.recipe)]);
        let mut search = StormSearch { shrinker: self, smallest, tried, rng, share };
        search.remove_all_faults()?;
        search.bisect_length(BISECTIONS)?;
        // Try the smallest run without the faults that occur periodically or at a rate, such as lost messages.
        search.try_recipes(vec![search.smallest.with_any_failure().without_background()])?;
        search.vary(ShrinkPhase::Faults)?;
        search.vary(ShrinkPhase::Operations)?;
        self.other = search.smallest.into_other_failure();
        self.max_faults = RunSize::of(&self.decisions).faults();
        Ok(())
    }

    /// Gives fixed times to the faults that wait for a number of writes. Otherwise removing any write would move them.
    pub(super) fn detach_from_writes(&mut self) -> PassResult {
        if !self.outcome.steps.iter().any(AppliedFault::follows_progress) {
            return Ok(());
        }
        let Some(current) = self.current_storm() else { return Ok(()) };
        let recipes: Vec<_> = (0..TIMED_SEEDS).map(|seed| current.at_fixed_times(seed)).collect();
        let found = self
            .first_with_failure(&recipes, WHOLE_BUDGET, |run| run.size.faults() <= current.size.faults())?;
        found.map_or(Ok(()), |run| self.switch_to(&run.record))
    }

    /// Tries the same faults under several seeds with changed overrides, since the change moves all events of the run.
    pub(super) fn try_similar_storms(&mut self, change: fn(Overrides) -> Overrides) -> PassResult {
        let Some(current) = self.current_storm() else { return Ok(()) };
        let changed = |recipe: Recipe| Recipe { overrides: change(recipe.overrides), ..recipe };
        let recipes: Vec<_> = (0..SIMILAR_SEEDS).map(|seed| changed(current.with_seed(seed))).collect();
        let Some(run) = self.first_with_failure(&recipes, SIMILAR_SHARE, |_| true)? else { return Ok(()) };
        self.max_faults = self.max_faults.max(run.size.faults());
        self.max_operations = self.max_operations.max(run.size.operations);
        self.switch_to(&run.record)
    }

    /// Tries a plain crash in place of each kind of fault that a report could advise to leave out. A disk error often
    /// matters only because it makes a server restart.
    pub(super) fn replace_by_crashes(&mut self) -> PassResult {
        for kind in Kind::all() {
            let may_be_blamed =
                kind.fails_disk() || kind == Kind::PowerLosses && self.outcome.is_down_after_power_loss();
            if !may_be_blamed || !self.outcome.has_drawn(kind) {
                continue;
            }
            let Some(current) = self.current_storm() else { return Ok(()) };
            let recipes: Vec<_> =
                (0..CRASH_VARIANTS).map(|variant| current.with_crashes_for(kind, variant)).collect();
            let lacks_kind = |run: &FailingStorm| !run.record.outcome.has_drawn(kind);
            if let Some(run) = self.first_with_failure(&recipes, WHOLE_BUDGET, lacks_kind)? {
                self.switch_to(&run.record)?;
                self.max_faults = self.max_faults.max(run.size.faults());
            }
        }
        self.has_tried_crashes = !self.candidates.is_exhausted();
        Ok(())
    }

    /// Removes the *watch*, the minutes for which some seeds observe the servers after the storm, unless the failure
    /// needs it. This speeds up shrinking, because each later candidate that passes would run through the whole watch.
    fn remove_watch(&mut self) -> PassResult {
        // Only cluster tests watch, and only they count their operations by kind.
        let is_cluster = !self.outcome.tested.exercised.operations.is_empty();
        let Some(current) = self.current_storm().filter(|_| is_cluster) else { return Ok(()) };
        let found = self.first_with_failure(&[current.without_watch()], WHOLE_BUDGET, |_| true)?;
        found.map_or(Ok(()), |run| self.switch_to(&run.record))
    }

    /// Runs the recipes in order, until one has the failure and `fits`, or the budget is used up to `deadline`.
    fn first_with_failure(
        &mut self,
        recipes: &[Recipe],
        deadline: f64,
        fits: impl Fn(&FailingStorm) -> bool,
    ) -> CommandResult<Option<FailingStorm>> {
        let (goal, mut found) = (self.candidates.goal(), None);
        self.candidates.first_accepted(recipes, deadline, &mut |record| {
            found = FailingStorm::new(record).filter(|run| run.has(&goal) && fits(run));
            found.is_some()
        })?;
        Ok(found)
    }

    /// Replaces the planners with their recorded steps (scripts), so that removing one fault changes no other.
    fn pin_scripts(&mut self) -> PassResult {
        if self.candidates.is_exhausted() {
            return Ok(());
        }
        let pinned = self.recipe().with_scripts(&self.outcome.scripts);
        let before = std::mem::replace(&mut self.overrides, pinned.overrides.clone());
        *self.candidates.base_recipe() = pinned;
        if self.overrides == before { Ok(()) } else { self.refresh() }
    }

    /// Returns the current run, unless it has no recorded storm or the budget is used up.
    fn current_storm(&mut self) -> Option<FailingStorm> {
        if self.candidates.is_exhausted() || !self.overrides.redraws.is_empty() {
            return None;
        }
        FailingStorm::new(RecordedRun {
            recipe: self.recipe(),
            max_events: None,
            outcome: self.outcome.clone(),
            decisions: self.decisions.clone(),
        })
    }

    fn switch_to(&mut self, record: &RecordedRun) -> PassResult {
        self.candidates.switch_to(record)?;
        self.overrides.clone_from(&record.recipe.overrides);
        self.refresh()
    }
}

impl StormSearch<'_, '_> {
    fn remove_all_faults(&mut self) -> PassResult {
        let same = &self.smallest.same;
        let seeds = if same.size.faults() > 0 { FAULT_FREE_SEEDS } else { 0 };
        self.try_recipes((0..seeds).map(|seed| same.without_faults(seed)).collect()).map(drop)
    }

    /// Bisects for the shortest storm after which the run still fails.
    fn bisect_length(&mut self, bisections: usize) -> PassResult {
        let mut too_short = Duration::ZERO;
        for _ in 0..bisections {
            let smallest = self.smallest.with_any_failure();
            if smallest.size.faults() <= 1 && smallest.size.operations <= FEW_OPERATIONS {
                break;
            }
            let middle = (too_short + smallest.length()) / 2;
            if !self.try_recipes(vec![smallest.ending_at(middle)])? {
                too_short = middle;
            }
        }
        Ok(())
    }

    /// Tries random variations until the phase has used its budget, or several rounds have found nothing.
    fn vary(&mut self, phase: ShrinkPhase) -> PassResult {
        let mut idle_rounds = 0;
        loop {
            let parents = self.smallest.parents(phase, idle_rounds);
            let deadline = self.share * phase.deadline(&self.smallest);
            if parents.is_empty() || self.shrinker.candidates.spent() >= deadline {
                return Ok(());
            }
            let mut recipes = Vec::new();
            for _ in 0..ROUND {
                let parent = self.rng.pick(&parents).expect("there are parents");
                recipes.push(phase.draw_variation(parent, self.smallest.max_operations, &mut self.rng));
            }
            let has_improved = self.try_until(recipes, deadline)?;
            idle_rounds = if has_improved { 0 } else { idle_rounds + 1 };
            // The new run has the cause of its failure anywhere in its storm. An earlier end leaves all before it as it
            // is, so it is the one cut that needs no luck.
            if has_improved && self.smallest.with_any_failure().has_more_steps_than(FEW_FAULTS) {
                self.bisect_length(LATER_BISECTIONS)?;
            }
        }
    }

    fn try_recipes(&mut self, recipes: Vec<Recipe>) -> Result<bool, CommandError> {
        self.try_until(recipes, WHOLE_BUDGET)
    }

    /// Runs the recipes that are new, until one is kept. Returns whether one is.
    fn try_until(&mut self, mut recipes: Vec<Recipe>, deadline: f64) -> Result<bool, CommandError> {
        recipes.retain(|recipe| self.tried.insert(hash(recipe)));
        let before = self.smallest.same.storm_size();
        let mut offer = |record| self.smallest.offer(record);
        let kept = self.shrinker.candidates.first_accepted(&recipes, deadline, &mut offer)?;
        let Some(kept) = kept else { return Ok(false) };
        for skipped in &recipes[kept + 1..] {
            self.tried.remove(&hash(skipped));
        }
        if self.smallest.same.storm_size() < before {
            self.shrinker.max_operations = self.smallest.max_operations;
            self.shrinker.switch_to(&self.smallest.same.record)?;
        }
        Ok(true)
    }
}

impl ShrinkPhase {
    fn draw_variation(self, parent: &FailingStorm, max_operations: usize, rng: &mut SmallRng) -> Recipe {
        // A run with few faults but too many operations sometimes loses operations even in the phase `Faults`.
        let is_too_busy = parent.size.operations > max_operations && parent.size.faults() <= 2 * FEW_FAULTS;
        if self == Self::Faults && (!is_too_busy || rng.percent(60)) {
            parent.with_fewer_faults(rng)
        } else {
            parent.with_fewer_operations(rng)
        }
    }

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
            Self::Faults if smallest.with_any_failure().size.faults() > FEW_FAULTS + 1 => 0.9,
            Self::Faults if smallest.same.size.faults() > FEW_FAULTS => 0.7,
            Self::Faults => 0.55,
            Self::Operations if smallest.same.size.faults() > FEW_FAULTS + 1 => 1.0,
            Self::Operations => 0.85,
        }
    }
}

impl SmallestRuns {
    fn with_any_failure(&self) -> &FailingStorm {
        self.other.as_ref().unwrap_or(&self.same)
    }

    /// Returns the runs that are still worth varying, each as often as its weight.
    fn parents(&self, phase: ShrinkPhase, idle_rounds: usize) -> Vec<&FailingStorm> {
        let mut parents = vec![&self.same];
        if let Some(other) = &self.other {
            // `other` is closer to a useful result, so it gets four times the weight while the phase can gain much.
            let can_gain_much = other.size.faults() > FEW_FAULTS || phase == ShrinkPhase::Operations;
            // The failure that was asked for comes first, as long as it has too many faults to be understood.
            let is_same_urgent = self.same.size.faults() > FEW_FAULTS + 1 && phase == ShrinkPhase::Faults;
            parents.extend(std::iter::repeat_n(other, if can_gain_much && !is_same_urgent { 4 } else { 1 }));
            parents.extend((is_same_urgent && !can_gain_much).then_some(&self.same));
        }
        parents.retain(|parent| idle_rounds < phase.max_idle_rounds(&parent.size));
        parents
    }

    /// Stores a run as `same` or `other` if it is an improvement, and returns whether it was stored.
    fn offer(&mut self, record: RecordedRun) -> bool {
        let Some(run) = FailingStorm::new(record) else { return false };
        let is_same = run.has(&self.goal);
        let is_smaller = run.storm_size() < self.same.storm_size();
        // A cluster with fewer faults completes more operations. While faults are many, that is a good trade.
        let is_worth_operations =
            self.same.size.faults() > FEW_FAULTS + 1 && run.size.is_much_smaller_than(&self.same.size);
        if is_same && is_smaller && (run.size.operations <= self.max_operations || is_worth_operations) {
            self.max_operations = self.max_operations.max(run.size.operations);
            self.other.take_if(|other| other.size.faults() >= run.size.faults());
            self.same = run;
            return true;
        }
        let is_kept = (is_same || shows_bug(&run.record))
            && run.size.faults() < self.same.size.faults()
            && run.storm_size() < self.with_any_failure().storm_size();
        if is_kept {
            self.other = Some(run);
        }
        is_kept
    }

    fn into_other_failure(self) -> Option<OtherFailure> {
        let FailingStorm { record: RecordedRun { recipe, mut outcome, .. }, size, .. } =
            self.other.filter(|run| run.size.operations <= self.max_operations)?;
        // The original seed does not have this failure.
        outcome.lineage = RunOrigin::Altered;
        let finding = SavedRun::new(&recipe, outcome);
        Some(OtherFailure { finding, size })
    }
}

/// Returns whether a run has a safety violation that is not a known failure. The test's own checks do not count, since
/// they may fail merely because a shortened storm completes too little work.
fn shows_bug(RecordedRun { max_events, outcome, .. }: &RecordedRun) -> bool {
    let is_of_test = |failure: &Failure| match &failure.identity {
        FailureSignature::Check { violation, .. } => violation.kind() == ViolationKind::Claim,
        identity => matches!(identity, FailureSignature::Test { .. } | FailureSignature::Unexplained { .. }),
    };
    max_events.is_none_or(|max| outcome.events <= max)
        && !outcome.is_cut_short()
        && outcome.failures.first().is_some_and(|failure| {
            failure.verdict == Verdict::Safety && !is_of_test(failure) && !outcome.rules.knows(failure)
        })
}

fn hash(recipe: &Recipe) -> u64 {
    seed_of(&serde_json::to_string(recipe).unwrap_or_default())
}
