//! Measures the findings that a campaign has saved.

use std::time::Duration;

use stormglass_checker::Sort;

use super::{MAX_MEASURED, measure};
use crate::campaign::{Attachments, Campaign, Finding, Pool, build, write_atomically};
use crate::support::error::CommandError;
use crate::support::wall::Stopwatch;

/// The real time for all measurements is a tenth of the campaign's, but at least this.
const MIN_TIME: Duration = Duration::from_secs(1);

impl Campaign {
    /// Adds a baseline to the findings of Rust stories now, because the next build replaces their program.
    /// The findings of story files record their programs, so `replay` can measure them on demand.
    pub(crate) fn measure_findings(&self, pool: &mut Pool) -> Result<(), CommandError> {
        if self.plan().bug.is_some() {
            return Ok(());
        }
        let failures = self.state.tallies.iter().flat_map(|tally| tally.failures.values());
        let failures = failures.filter(|failure| !failure.first.profile().is_loaded_from_file());
        // The best finding of every failure comes first.
        let mut ranked = Vec::from_iter(failures.flat_map(|failure| failure.findings.iter().enumerate()));
        ranked.order_by_key(|(rank, _)| *rank);
        let time = MIN_TIME.max(self.elapsed() / 10);
        let began = Stopwatch::start();
        for (_, sample) in ranked {
            let Some(left) = time.checked_sub(began.elapsed()) else { break };
            let path = self.folder.join(&sample.file);
            let finding = Finding::load(&path).map_err(CommandError::Usage)?;
            // A resumed campaign may have findings of another build.
            if finding.stormglass == build() {
                let baseline = measure(&finding, pool, MAX_MEASURED, left)?;
                write_atomically(&path, &finding.text(Some(Attachments::of(baseline)))?)?;
            }
        }
        Ok(())
    }
}
