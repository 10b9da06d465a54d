//! Stores how often runs similar to a finding (*tries*) failed before a fix, and how many must pass to confirm it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The accepted probability of declaring a bug fixed although it is still there.
const RISK: f64 = 0.01;

/// The measured failure rate is divided by this safety factor, because the sample is small and an
/// edit may make a bug rarer without fixing it.
const MARGIN: f64 = 3.0;

/// The revision of the simulation. Raise it with any change of the models, faults or checks that may make a failure
/// rarer: the rates that findings of other revisions store do not count, so that the upgrade is not taken for a fix.
pub(super) const REVISION: u32 = 9;

/// How often a finding's failure reproduces. The default value means that this was not measured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reproduction {
    /// How many of the `tries` runs reproduced the finding's failure.
    pub(crate) failed: u64,
    pub(crate) tries: u64,
    /// The ids of any other failures that occurred during the measurement.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) others: BTreeSet<String>,
}

impl Reproduction {
    /// A rate that rests on fewer failures than this is measured further, if possible.
    pub(super) const FEW_FAILURES: u64 = 3;

    pub(crate) fn is_vague(&self) -> bool {
        self.failed < Self::FEW_FAILURES
    }

    pub(crate) fn is_unmeasured(&self) -> bool {
        self.tries == 0
    }

    /// Returns how many tries must pass to show a fix, or `None` if none has ever reproduced the failure.
    pub(crate) fn needed_tries(&self) -> Option<u64> {
        // Adding 2 to the number of tries keeps a tiny sample from giving a rate of 100 %.
        let rate = self.failed as f64 / (self.tries as f64 + 2.0) / MARGIN;
        // If the bug is still there, n runs all pass with a probability below exp(-n * rate).
        // Choose the smallest n for which that bound is at most `RISK`.
        (self.failed > 0).then(|| (-RISK.ln() / rate).ceil() as u64)
    }

    /// Returns how many tries detect the bug with a probability of 90 % if it returns, or `None` without a rate.
    pub(crate) fn regression_tries(&self) -> Option<u64> {
        // The sample may overstate the rate, so one standard error is subtracted from its failures.
        let failed = self.failed as f64;
        let rate = (failed - failed.sqrt()).max(failed / MARGIN) / (self.tries as f64 + 2.0);
        (self.failed > 0).then(|| (std::f64::consts::LN_10 / rate).ceil() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rarer_failure_needs_more_tries() {
        let needed = |failed, tries| Reproduction { failed, tries, ..Reproduction::default() }.needed_tries();
        assert_eq!(
            [needed(8, 8), needed(1, 1), needed(8, 40), needed(0, 200)],
            [Some(18), Some(42), Some(73), None]
        );
    }

    #[test]
    fn a_better_sample_needs_less_margin() {
        let runs =
            |failed, tries| Reproduction { failed, tries, ..Reproduction::default() }.regression_tries();
        assert_eq!([runs(1, 23), runs(8, 198), runs(0, 200)], [Some(173), Some(90), None]);
    }
}
