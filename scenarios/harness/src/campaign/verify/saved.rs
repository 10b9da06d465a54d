//! Measures how often each finding saved by a campaign or a test reproduces.

use std::path::Path;
use std::time::Duration;

use stormglass_checker::Sort;

use super::{MAX_MEASURED, measure, measure_if_rare, stored_rate};
use crate::campaign::{Campaign, Pool, SavedRun, TimeBudget, build};
use crate::support::{CommandError, Stopwatch};

/// Measuring all findings may take a tenth of the campaign's real time, but at least this long.
const MIN_TIME: Duration = Duration::from_secs(1);

/// Continues to measure the finding at `path` if its rate is vague. The fix will replace the only program that has the
/// failure, and without a rate no number of runs could verify it.
pub(crate) fn measure_rare_finding(
    path: &Path,
    pool: &mut Pool,
    time: TimeBudget,
) -> Result<(), CommandError> {
    let finding = SavedRun::load(path).map_err(CommandError::Usage)?;
    let rate = stored_rate(&finding, path);
    if rate.is_vague() {
        let rate = measure_if_rare(&finding, rate, pool, time)?;
        finding.write(path, None, rate)?;
    }
    Ok(())
}

impl Campaign {
    /// Measures how often each Rust finding reproduces, before a rebuild replaces the failing
    /// binary. Findings from story files record their programs, so `replay` can measure them later.
    pub(crate) fn measure_findings(&self, pool: &mut Pool) -> Result<(), CommandError> {
        // A planted bug has no fix to verify.
        if self.plan().bug.is_some() {
            return Ok(());
        }
        let failures = self.state.tallies.iter().flat_map(|tally| tally.failures.values());
        let failures = failures.filter(|failure| !failure.first.profile.is_loaded_from_file());
        // Each failure lists its easiest finding first. Time may run out, so measure all of these before any second.
        let mut ranked: Vec<_> = failures.flat_map(|failure| failure.findings.iter().enumerate()).collect();
        ranked.order_by_key(|(rank, _)| *rank);
        let time = MIN_TIME.max(self.timer().read().real / 10);
        let began = Stopwatch::start();
        for (_, sample) in ranked {
            let Some(left) = time.checked_sub(began.elapsed()) else { break };
            let path = self.folder.join(&sample.file);
            let finding = SavedRun::load(&path).map_err(CommandError::Usage)?;
            // Skip findings saved by another build, which a resumed campaign may contain.
            if finding.stormglass == build() {
                let baseline = measure(&finding, pool, MAX_MEASURED, TimeBudget::Real(left))?;
                finding.write(&path, None, baseline)?;
            }
        }
        Ok(())
    }
}
