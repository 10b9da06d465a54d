//! Lists the passes of the shrinker, and chooses among them by how long a run takes.
//!
//! A *pass* tries one kind of simplification. It runs *candidates*, which are variants of the smallest failing run so
//! far, and keeps those that still have the failure. Most passes *calm* random decisions, which means that they set
//! them to their fault-free values. `search` joins the lists of passes below and runs them in order.

use stormglass_sim::chance::{Decision, DecisionKind};

use super::candidates::Candidates;
use super::part::{RunPart, RunSize, is_fault, is_operation};
use super::search::{BUDGET_DIVISOR, PassResult, Shrinker};
use super::shorter_run::MAX_SINGLE_DECISIONS;
use super::{Minimality, ShrinkResult};
use crate::support::CommandError;

/// The number of attempts at each removal of large faults, such as crashes. The first attempt only removes the faults.
/// The others also change some delays, because the failure may recur only with another timing.
const LARGE_FAULT_ATTEMPTS: usize = 3;

#[derive(Clone, Copy)]
pub(super) enum CandidateCost {
    /// A run of real servers takes seconds, so the budget allows only some dozens of candidates.
    High,
    /// The run is a large one of a Rust story, and becomes cheap once the first passes have shortened it.
    HighAtFirst,
    Low,
}

type ShrinkPass = fn(&mut Shrinker<'_>) -> PassResult;

/// The search for a shorter storm, whose argument is the share of the budget that it may use. A costly run gains most
/// from this search, while a cheap run saves half of its budget for removing single decisions.
const COSTLY_STORM: &[ShrinkPass] = &[|shrinker| shrinker.shrink_storm(1.0)];
const CHEAP_STORM: &[ShrinkPass] = &[|shrinker| shrinker.shrink_storm(0.5)];

const ONE_WORKER: &[ShrinkPass] = &[|shrinker| shrinker.try_one_worker()];

const PLAIN_CRASHES: &[ShrinkPass] = &[|shrinker| shrinker.replace_by_crashes()];

/// Gives fixed times to the faults that wait for a number of writes, so that removing operations does not move them.
/// Costly runs skip this pass: it takes too long, and their failures recur more often if the faults wait for writes.
const FIXED_TIMES: &[ShrinkPass] = &[|shrinker| shrinker.detach_from_writes()];

/// The passes that remove the most with the fewest candidates.
const COARSE: &[ShrinkPass] = &[
    |shrinker| shrinker.forbid_growth(),
    |shrinker| shrinker.cut_after_violation(),
    // There are many faults of single messages and disk operations, so first try to remove all of them at once.
    |shrinker| shrinker.calm_together(is_small_fault),
    remove_large_faults,
    |shrinker| shrinker.remove(is_small_fault),
    |shrinker| shrinker.note_minimal(Minimality::Faults),
    |shrinker| shrinker.remove(is_operation),
    |shrinker| shrinker.remove(is_of_setup),
    |shrinker| shrinker.note_minimal(Minimality::Operations),
    |shrinker| shrinker.remove_stalls(),
    |shrinker| shrinker.calm_together(|decision| decision.decision_kind() == Some(DecisionKind::Latency)),
    |shrinker| shrinker.calm_together(|decision| RunPart::of(&decision.stream) == RunPart::Schedule),
    remove_timing,
];

/// The passes for cheap runs, which can afford to test single decisions. They calm whole random streams first, because
/// the result then depends on fewer decisions, and is more likely to replay after a change of the code.
const THOROUGH: &[ShrinkPass] = &[
    begin_thoroughly,
    calm_everything,
    |shrinker| shrinker.note_minimal(Minimality::Everything),
    use_reserve,
    |shrinker| shrinker.try_single_preemptions(),
    |shrinker| shrinker.shorten_stalls(),
];

pub(super) fn search(
    candidates: &mut dyn Candidates,
    cost: CandidateCost,
    progress: &mut dyn FnMut(&RunSize),
) -> Result<ShrinkResult, CommandError> {
    let passes = match cost {
        CandidateCost::High => [COSTLY_STORM, PLAIN_CRASHES, COARSE].concat(),
        CandidateCost::HighAtFirst => {
            [ONE_WORKER, CHEAP_STORM, PLAIN_CRASHES, FIXED_TIMES, COARSE, THOROUGH].concat()
        }
        CandidateCost::Low => [ONE_WORKER, CHEAP_STORM, PLAIN_CRASHES, FIXED_TIMES, THOROUGH].concat(),
    };
    let mut shrinker = Shrinker::new(candidates, progress)?;
    // If the run draws its decisions again from some point, turn them into overrides, which passes can remove.
    shrinker.replace_redraws()?;
    let before = RunSize::of(&shrinker.decisions);
    passes.iter().try_for_each(|pass| pass(&mut shrinker))?;
    shrinker.finish(before)
}

impl Shrinker<'_> {
    /// Repeats passes until they change nothing, because removing one decision may make another unnecessary.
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

/// Returns whether a decision causes a fault of a single message, disk operation or `buggify!` call.
fn is_small_fault(decision: &Decision) -> bool {
    RunPart::of(&decision.stream) == RunPart::Fault && is_fault(decision)
}

/// Returns whether a decision adds a client or a server, or changes a setting.
fn is_of_setup(decision: &Decision) -> bool {
    RunPart::of(&decision.stream) == RunPart::Story && !is_fault(decision) && !is_operation(decision)
}

fn remove_large_faults(shrinker: &mut Shrinker<'_>) -> PassResult {
    // If the storm's steps were recorded, `shrink_storm` has already tried to remove them under other seeds.
    let attempts = if shrinker.outcome.scripts.is_empty() { LARGE_FAULT_ATTEMPTS } else { 1 };
    shrinker.remove_retrying(&|decision| is_fault(decision) && !is_small_fault(decision), attempts)
}

/// Removes message delays and choices of the schedule one by one, unless there are too many. A run without faults
/// always gets this pass, because its failure is a race that these decisions cause.
fn remove_timing(shrinker: &mut Shrinker<'_>) -> PassResult {
    if shrinker.count_removable() > MAX_SINGLE_DECISIONS && shrinker.decisions.iter().any(is_fault) {
        return Ok(());
    }
    let parts = [RunPart::Fault, RunPart::Schedule];
    shrinker.remove(|decision| parts.contains(&RunPart::of(&decision.stream)))?;
    shrinker.note_minimal(Minimality::Everything)
}

/// Prepares the thorough passes. Reserves some runs for `use_reserve`, in case the delays use up all others.
fn begin_thoroughly(shrinker: &mut Shrinker<'_>) -> PassResult {
    if shrinker.candidates.is_exhausted() {
        return Ok(());
    }
    shrinker.candidates.treat_as_cheap();
    shrinker.candidates.reserve(shrinker.candidates.runs_left() / BUDGET_DIVISOR);
    shrinker.minimal = shrinker.minimal.min(Minimality::Faults);
    shrinker.max_faults = RunSize::of(&shrinker.decisions).faults();
    Ok(())
}

/// Looks for a shorter run, and calms all of its decisions that it can.
fn calm_everything(shrinker: &mut Shrinker<'_>) -> PassResult {
    let passes: &[ShrinkPass] = &[
        |shrinker| shrinker.calm_all_streams(),
        |shrinker| shrinker.end_earlier(),
        |shrinker| shrinker.calm_single_decisions(|_| true),
        |shrinker| shrinker.remove_retried_cancellations(),
    ];
    let until_ns = shrinker.candidates.base_recipe().until_ns;
    let before = (shrinker.overrides.clone(), shrinker.all_overridden);
    shrinker.find_other_run()?;
    shrinker.repeat(passes)?;
    if shrinker.is_within_bounds() || shrinker.candidates.is_exhausted() {
        return Ok(());
    }
    // The shorter run needs more faults or operations, so it would be discarded. Reduce the earlier one instead.
    (shrinker.overrides, shrinker.all_overridden) = before;
    shrinker.candidates.base_recipe().until_ns = until_ns;
    shrinker.refresh()?;
    shrinker.forbid_growth()?;
    shrinker.repeat(passes)
}

/// Spends the reserved runs on removing faults and operations, unless these are already minimal.
fn use_reserve(shrinker: &mut Shrinker<'_>) -> PassResult {
    shrinker.candidates.reserve(0);
    if shrinker.minimal < Minimality::Operations {
        shrinker.repeat(&[|shrinker| shrinker.calm_single_decisions(RunPart::is_environment)])?;
    }
    shrinker.note_minimal(Minimality::Operations)
}
