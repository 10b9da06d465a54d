//! The passes of the shrinker, in their order.

use stormglass_sim::chance::{Decision, DecisionKind};

use super::candidates::Candidates;
use super::part::{Part, Size, is_fault, is_operation};
use super::search::{Done, SHARE, Search};
use super::shorter_run::MAX_SINGLE_DECISIONS;
use super::{Minimal, Shrunk};
use crate::support::error::CommandError;

/// The number of attempts at each removal of faults from a costly run, the first without other changes.
const CONTINUATIONS: usize = 3;

/// What a candidate costs.
#[derive(Clone, Copy)]
pub(super) enum Cost {
    /// Real servers take seconds, so there is time for some dozens of candidates.
    High,
    /// What remains of a large run of a Rust story is cheap.
    HighAtFirst,
    Low,
}

type Pass = fn(&mut Search<'_>) -> Done;

/// A costly run gains most from a shorter storm. A cheap one keeps the larger part of its budget for single decisions.
const COSTLY_STORM: &[Pass] = &[|it| it.shrink_storm(1.0)];
const CHEAP_STORM: &[Pass] = &[|it| it.shrink_storm(0.5)];

/// This lets later passes remove more operations. A costly run has no time for that, and recurs more often with its waits.
const TIMES: &[Pass] = &[|it| it.detach_from_writes()];

/// These remove the most with the fewest candidates: what follows the violation, faults, operations, and then the timing.
const COARSE: &[Pass] = &[
    |it| it.forbid_growth(),
    |it| it.cut_after_violation(),
    // Faults of single messages and blocks are too many to begin with one by one.
    |it| it.calm_together(is_small_fault),
    remove_large_faults,
    |it| it.remove(is_small_fault, 1),
    |it| it.reach(Minimal::Faults),
    |it| it.remove(is_operation, 1),
    |it| it.remove(is_of_setup, 1),
    |it| it.reach(Minimal::Operations),
    |it| it.remove_stalls(),
    |it| it.calm_together(|decision| decision.decision_kind() == Some(DecisionKind::Latency)),
    |it| it.calm_together(|decision| Part::of(&decision.stream) == Part::Schedule),
    remove_timing,
];

/// These try everything. Whole streams come before single faults, since the result then depends on fewer decisions and
/// still replays after more changes of the code.
const THOROUGH: &[Pass] = &[
    begin_thoroughly,
    |it| it.find_other_run(),
    |it| it.repeat(&[|it| it.calm_all_streams(), |it| it.end_earlier(), |it| it.calm_points(|_| true)]),
    |it| it.reach(Minimal::Everything),
    use_reserve,
];

/// Searches for the smallest run.
pub(super) fn search(
    candidates: &mut dyn Candidates,
    cost: Cost,
    progress: &mut dyn FnMut(&Size),
) -> Result<Shrunk, CommandError> {
    let passes = match cost {
        Cost::High => [COSTLY_STORM, COARSE].concat(),
        Cost::HighAtFirst => [CHEAP_STORM, TIMES, COARSE, THOROUGH].concat(),
        Cost::Low => [CHEAP_STORM, TIMES, THOROUGH].concat(),
    };
    let mut search = Search::new(candidates, progress)?;
    search.replace_redraws()?;
    let before = Size::of(&search.decisions);
    passes.iter().try_for_each(|pass| pass(&mut search))?;
    search.finish(before)
}

impl Search<'_> {
    /// Repeats passes until they change nothing. A decision that was necessary may be unnecessary without another one.
    fn repeat(&mut self, passes: &[Pass]) -> Done {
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
    Part::of(&decision.stream) == Part::Fault && is_fault(decision)
}

/// Returns whether a decision adds a client or a server, or changes a setting.
fn is_of_setup(decision: &Decision) -> bool {
    Part::of(&decision.stream) == Part::Story && !is_fault(decision) && !is_operation(decision)
}

fn remove_large_faults(search: &mut Search<'_>) -> Done {
    // The faults of a script have already been tried under other seeds.
    let attempts = if search.outcome.scripts.is_empty() { CONTINUATIONS } else { 1 };
    search.remove(|decision| is_fault(decision) && !is_small_fault(decision), attempts)
}

/// Calms single delays and choices if they are few. Without faults the failure is a race, and they are its cause.
fn remove_timing(search: &mut Search<'_>) -> Done {
    if search.remaining() > MAX_SINGLE_DECISIONS && search.decisions.iter().any(is_fault) {
        return Ok(());
    }
    search.remove(|decision| matches!(Part::of(&decision.stream), Part::Fault | Part::Schedule), 1)?;
    search.reach(Minimal::Everything)
}

/// Reserves a part of the budget, so that faults and operations are still removed if the timing uses up the rest.
fn begin_thoroughly(search: &mut Search<'_>) -> Done {
    if search.candidates.is_exhausted() {
        return Ok(());
    }
    search.candidates.treat_as_cheap();
    search.candidates.reserve(search.candidates.left() / SHARE);
    search.minimal = search.minimal.min(Minimal::Faults);
    search.max_faults = Size::of(&search.decisions).faults();
    search.keep_rhythms()
}

fn use_reserve(search: &mut Search<'_>) -> Done {
    search.candidates.reserve(0);
    if search.minimal < Minimal::Operations {
        search.repeat(&[|it| it.calm_points(Part::is_environment)])?;
    }
    search.reach(Minimal::Operations)
}
