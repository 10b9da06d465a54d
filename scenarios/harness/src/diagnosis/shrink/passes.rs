//! The passes of the shrinker, in their order.

use stormglass_sim::chance::{Decision, DecisionKind};

use super::candidates::Candidates;
use super::part::{RunPart, RunSize, is_fault, is_operation};
use super::search::{PassResult, SHARE, Shrinker};
use super::shorter_run::MAX_SINGLE_DECISIONS;
use super::{Minimality, ShrinkResult};
use crate::support::CommandError;

/// The number of attempts at each removal of faults from a costly run, the first without other changes.
const CONTINUATIONS: usize = 3;

#[derive(Clone, Copy)]
pub(super) enum CandidateCost {
    /// Real servers take seconds, so there is time for some dozens of candidates.
    High,
    /// What remains of a large run of a Rust story is cheap.
    HighAtFirst,
    Low,
}

type ShrinkPass = fn(&mut Shrinker<'_>) -> PassResult;

/// A costly run gains most from a shorter storm. A cheap one keeps the larger part of its budget for single decisions.
const COSTLY_STORM: &[ShrinkPass] = &[|shrinker| shrinker.shrink_storm(1.0)];
const CHEAP_STORM: &[ShrinkPass] = &[|shrinker| shrinker.shrink_storm(0.5)];

/// This lets later passes remove more operations. A costly run has no time for that, and recurs more often with its waits.
const TIMES: &[ShrinkPass] = &[|shrinker| shrinker.detach_from_writes()];

/// These remove the most with the fewest candidates: what follows the violation, faults, operations, and then the timing.
const COARSE: &[ShrinkPass] = &[
    |shrinker| shrinker.forbid_growth(),
    |shrinker| shrinker.cut_after_violation(),
    // Faults of single messages and blocks are too many to begin with one by one.
    |shrinker| shrinker.calm_together(is_small_fault),
    remove_large_faults,
    |shrinker| shrinker.remove(is_small_fault, 1),
    |shrinker| shrinker.reach(Minimality::Faults),
    |shrinker| shrinker.remove(is_operation, 1),
    |shrinker| shrinker.remove(is_of_setup, 1),
    |shrinker| shrinker.reach(Minimality::Operations),
    |shrinker| shrinker.remove_stalls(),
    |shrinker| shrinker.calm_together(|decision| decision.decision_kind() == Some(DecisionKind::Latency)),
    |shrinker| shrinker.calm_together(|decision| RunPart::of(&decision.stream) == RunPart::Schedule),
    remove_timing,
];

/// These try everything. Whole streams come before single faults, since the result then depends on fewer decisions and
/// still replays after more changes of the code.
const THOROUGH: &[ShrinkPass] = &[
    begin_thoroughly,
    |shrinker| shrinker.find_other_run(),
    |shrinker| {
        shrinker.repeat(&[
            |shrinker| shrinker.calm_all_streams(),
            |shrinker| shrinker.end_earlier(),
            |shrinker| shrinker.calm_points(|_| true),
        ])
    },
    |shrinker| shrinker.reach(Minimality::Everything),
    use_reserve,
];

/// Searches for the smallest run.
pub(super) fn search(
    candidates: &mut dyn Candidates,
    cost: CandidateCost,
    progress: &mut dyn FnMut(&RunSize),
) -> Result<ShrinkResult, CommandError> {
    let passes = match cost {
        CandidateCost::High => [COSTLY_STORM, COARSE].concat(),
        CandidateCost::HighAtFirst => [CHEAP_STORM, TIMES, COARSE, THOROUGH].concat(),
        CandidateCost::Low => [CHEAP_STORM, TIMES, THOROUGH].concat(),
    };
    let mut search = Shrinker::new(candidates, progress)?;
    search.replace_redraws()?;
    let before = RunSize::of(&search.decisions);
    passes.iter().try_for_each(|pass| pass(&mut search))?;
    search.finish(before)
}

impl Shrinker<'_> {
    /// Repeats passes until they change nothing. A decision that was necessary may be unnecessary without another one.
    fn repeat(&mut self, passes: &[ShrinkPass]) -> PassResult {
        loop {
            let (overrides, at_ns) = (self.overrides.clone(), self.outcome.at_ns);
            passes.iter().try_for_each(|pass| pass(self))?;
            if self.candidates.is_exhausted() || self.overrides == overrides && self.outcome.at_ns == at_ns {
                return Ok(());
            }
        }
    }
}

fn is_small_fault(decision: &Decision) -> bool {
    RunPart::of(&decision.stream) == RunPart::Fault && is_fault(decision)
}

/// Returns whether a decision adds a client or a server, or changes a setting.
fn is_of_setup(decision: &Decision) -> bool {
    RunPart::of(&decision.stream) == RunPart::Story && !is_fault(decision) && !is_operation(decision)
}

fn remove_large_faults(search: &mut Shrinker<'_>) -> PassResult {
    // The faults of a script have already been tried under other seeds.
    let attempts = if search.outcome.scripts.is_empty() { CONTINUATIONS } else { 1 };
    search.remove(|decision| is_fault(decision) && !is_small_fault(decision), attempts)
}

/// Calms single delays and choices if they are few. Without faults the failure is a race, and they are its cause.
fn remove_timing(search: &mut Shrinker<'_>) -> PassResult {
    if search.remaining() > MAX_SINGLE_DECISIONS && search.decisions.iter().any(is_fault) {
        return Ok(());
    }
    search
        .remove(|decision| matches!(RunPart::of(&decision.stream), RunPart::Fault | RunPart::Schedule), 1)?;
    search.reach(Minimality::Everything)
}

/// Reserves a part of the budget, so that faults and operations are still removed if the timing uses up the rest.
fn begin_thoroughly(search: &mut Shrinker<'_>) -> PassResult {
    if search.candidates.is_exhausted() {
        return Ok(());
    }
    search.candidates.treat_as_cheap();
    search.candidates.reserve(search.candidates.left() / SHARE);
    search.minimal = search.minimal.min(Minimality::Faults);
    search.max_faults = RunSize::of(&search.decisions).faults();
    search.keep_periodic_faults()
}

fn use_reserve(search: &mut Shrinker<'_>) -> PassResult {
    search.candidates.reserve(0);
    if search.minimal < Minimality::Operations {
        search.repeat(&[|shrinker| shrinker.calm_points(RunPart::is_environment)])?;
    }
    search.reach(Minimality::Operations)
}
