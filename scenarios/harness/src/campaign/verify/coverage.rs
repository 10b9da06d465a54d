//! Describes how much the passing runs have tested when a fix is verified, so that the user knows what they rule out.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use crate::campaign::SavedRun;
use crate::outcome::RunResult;
use crate::support::span;

/// The probability with which a failure at the excluded rate would have been seen.
const CONFIDENCE: f64 = 0.95;

/// The number of passing *plain* seeds, which copy nothing from the finding, that rules out a failure rate of 1 %.
pub(super) const ENOUGH_SEEDS: u64 = 300;

/// How much the passing runs of a verification have tested.
#[derive(Default, Serialize)]
pub(crate) struct VerifiedExtent {
    /// The number of plain seeds that passed.
    pub(super) plain_seeds: u64,
    /// The failure rate above which one of the plain seeds would probably have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    excluded_rate: Option<f64>,
    /// The longest duration of a fault in the passing runs. Only the kinds of faults in the finding count, since other
    /// kinds would not expose a fix that merely raises a timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    longest_fault_ns: Option<u64>,
}

impl VerifiedExtent {
    /// Counts a run that has passed.
    pub(super) fn add(&mut self, finding: &SavedRun, run: &RunResult, is_plain: bool) {
        if is_plain {
            self.plain_seeds += 1;
            self.excluded_rate = Some(1.0 - (1.0 - CONFIDENCE).powf(1.0 / self.plain_seeds as f64));
        }
        let original = finding.expected.as_ref().map(|original| &original.longest_faults_ns);
        for (kind, lasted_ns) in &run.longest_faults_ns {
            // Findings of earlier versions do not list their kinds of faults, so all kinds count for them.
            if original.is_none_or(|kinds| kinds.is_empty() || kinds.contains_key(kind)) {
                self.longest_fault_ns = self.longest_fault_ns.max(Some(*lasted_ns));
            }
        }
    }
}

impl fmt::Display for VerifiedExtent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.excluded_rate {
            None => write!(f, "no plain seed has passed, so no failure rate is excluded")?,
            Some(rate) => write!(
                f,
                "plain seeds: {} passed, which excludes a failure rate above {:.0} % with {:.0} % confidence",
                self.plain_seeds,
                (rate * 100.0).ceil(),
                CONFIDENCE * 100.0
            )?,
        }
        let Some(longest) = self.longest_fault_ns else { return Ok(()) };
        write!(f, "; the longest fault tried lasted {}", span(Duration::from_nanos(longest)))
    }
}
