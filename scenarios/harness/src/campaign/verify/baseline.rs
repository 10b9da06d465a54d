//! Finds out how often a finding's failure occurred before the change that may have fixed it.
//!
//! This failure rate decides how many runs must pass to confirm a fix, so it must be measured with the current simulator.
//! For example, if a bug failed every second run in an older version, but fails one in a thousand now, a few dozen
//! passing runs would wrongly confirm a fix.

use std::path::Path;

use super::{measure, measure_if_rare};
use crate::campaign::reproduction::REVISION;
use crate::campaign::{
    Attachments, BudgetClock, Pool, Reproduction, SavedRun, TimeBudget, replayable_manifest,
};
use crate::outcome::Tolerance;
use crate::run::inputs;
use crate::support::CommandError;

/// Returns the rate in the finding's file, or an unmeasured one if another simulator has measured it.
pub(crate) fn stored_rate(finding: &SavedRun, path: &Path) -> Reproduction {
    if has_same_simulator(finding, path) {
        Attachments::read(path).reproduction
    } else {
        Reproduction::default()
    }
}

/// Returns whether the finding was saved under this revision of the simulation. The build cannot tell, since that of a
/// Rust test includes the user's code, and so changes with every fix.
pub(crate) fn has_same_simulator(finding: &SavedRun, path: &Path) -> bool {
    // Format 9 was written under several sets of rules. Only the one that became revision 1 drew conditions.
    let has_conditions = finding.expected.as_ref().is_some_and(|run| !run.conditions.is_empty());
    let revision = Attachments::read(path).revision.or((finding.format == 9 && has_conditions).then_some(1));
    finding.is_of_this_build() || revision == Some(REVISION)
}

/// Measures a finding's rate with the programs that were recorded with it, if this host can replay them. `new_pool`
/// must start fresh workers, since those read the recording.
pub(crate) fn measure_recorded(
    path: &Path,
    new_pool: impl FnOnce() -> Pool,
    time: TimeBudget,
) -> Result<Option<Reproduction>, CommandError> {
    let Some(manifest) = replayable_manifest(path) else { return Ok(None) };
    let original = SavedRun::load(path).map_err(CommandError::Usage)?;
    let measured = inputs::with_recorded(manifest, || {
        let pool = &mut new_pool();
        let clock = BudgetClock::start(pool);
        let rate = measure(&original, pool, u64::MAX, time)?;
        // Thousands of further runs are worth their time only if this build still has the failure.
        let is_rare = rate.is_vague()
            && !rate.is_unmeasured()
            && original.recurs_in(&pool.run(original.replay())?, Tolerance::OtherBuild);
        if is_rare { measure_if_rare(&original, rate, pool, clock.left(time)) } else { Ok(rate) }
    })?;
    measured.map(Some)
}
