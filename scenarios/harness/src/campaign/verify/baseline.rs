//! How often runs that are similar to a finding fail with the original program.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The accepted probability that all tries miss a bug that is still there.
const RISK: f64 = 0.01;

/// The factor by which the true rate may be below the measured one: the sample is small, and an
/// edit may make a bug rarer without fixing it.
const MARGIN: f64 = 3.0;

/// How often a finding's failure reproduces, stored under the JSON key `reproduction`. The default
/// value means that the rate was not measured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    /// The number of tries that had the finding's failure.
    pub(crate) failed: u64,
    pub(crate) tries: u64,
    /// The ids of the other failures that the tries had.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) others: BTreeSet<String>,
}

impl Baseline {
    pub(crate) fn is_unmeasured(&self) -> bool {
        self.tries == 0
    }

    /// Returns the number of passing tries after which the failure counts as fixed, or `None` if
    /// the search has never reproduced it.
    pub(crate) fn needed_tries(&self) -> Option<u64> {
        // Adding 2 to the number of tries keeps a tiny sample from giving a rate of 100 %.
        let rate = self.failed as f64 / (self.tries as f64 + 2.0) / MARGIN;
        // All of n tries pass with a probability below exp(-n * rate).
        (self.failed > 0).then(|| (-RISK.ln() / rate).ceil() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rarer_failure_needs_more_tries() {
        let needed = |failed, tries| Baseline { failed, tries, ..Baseline::default() }.needed_tries();
        assert_eq!(
            [needed(8, 8), needed(1, 1), needed(8, 40), needed(0, 200)],
            [Some(18), Some(42), Some(73), None]
        );
    }
}
