//! Decides statistically whether a known failure occurs clearly more often than its listed rate.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The accepted probability that an unchanged rate fails a campaign.
const RISK: f64 = 0.001;

/// The least factor by which the odds of a failure must rise. Any edit shifts a rate a little, and
/// large campaigns would notice that.
const MIN_ODDS_RATIO: f64 = 1.5;

/// How many of some runs had a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureRate {
    pub(crate) failed: u64,
    pub(crate) runs: u64,
}

impl FailureRate {
    /// Parses `FAILED/RUNS`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (failed, runs) = text.split_once('/')?;
        let rate = Self { failed: failed.parse().ok()?, runs: runs.parse().ok()? };
        rate.is_possible().then_some(rate)
    }

    pub(super) fn is_possible(self) -> bool {
        self.failed <= self.runs && self.runs > 0
    }

    /// Returns the least number of failures in `runs` runs that is clearly above this rate, by binary search.
    pub(crate) fn rejected_from(self, runs: u64) -> Option<u64> {
        let is_rejected = |failed| Self { failed, runs }.is_clearly_above(self);
        let mut accepted = 0;
        let mut rejected = is_rejected(runs).then_some(runs)?;
        while rejected - accepted > 1 {
            let middle = accepted.midpoint(rejected);
            if is_rejected(middle) {
                rejected = middle;
            } else {
                accepted = middle;
            }
        }
        Some(rejected)
    }

    fn failed_and_passed(self) -> (f64, f64) {
        (self.failed as f64, (self.runs - self.failed) as f64)
    }

    /// Returns whether this rate is clearly above `earlier`, by Fisher's one-sided exact test.
    pub(super) fn is_clearly_above(self, earlier: Self) -> bool {
        let (failed, passed) = self.failed_and_passed();
        let (failed_before, passed_before) = earlier.failed_and_passed();
        if failed * passed_before <= MIN_ODDS_RATIO * failed_before * passed {
            return false;
        }
        // The p-value is `at_least / (at_least + fewer)`: the chance of at least this many failures at an equal rate.
        let at_least = 1.0 + relative_tail([passed, failed_before], [failed, passed_before]);
        let fewer = relative_tail([failed, passed_before], [passed, failed_before]);
        at_least < RISK * (at_least + fewer)
    }
}

/// Sums the probabilities of the two-by-two tables in which one diagonal is smaller and the other
/// is larger than given, relative to the probability of the given table.
fn relative_tail(mut shrinking: [f64; 2], mut growing: [f64; 2]) -> f64 {
    let mut term = 1.0;
    let mut sum = 0.0;
    // Outside of this range, further terms do not change the answer.
    while (1e-12..1e30).contains(&term) {
        growing = growing.map(|count| count + 1.0);
        term *= shrinking[0] * shrinking[1] / (growing[0] * growing[1]);
        shrinking = shrinking.map(|count| count - 1.0);
        sum += term;
    }
    sum
}

impl fmt::Display for FailureRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.failed, self.runs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_smaller_sample_rejects_later() {
        let counts =
            ["1/2", "1/5", "1/20", "12/200"].map(|it| FailureRate::parse(it).unwrap().rejected_from(30));
        assert_eq!(counts, [None, Some(29), Some(15), Some(9)]);
    }

    #[test]
    fn only_a_clearly_higher_rate_counts() {
        for (earlier, now, is_above) in [
            // The p-values of these two are 1/924 and 1/1716.
            ("0/6", "6/6", false),
            ("0/6", "7/7", true),
            ("3/30", "9/30", false),
            ("3/30", "15/30", true),
            ("1/10000", "1/100", false),
            ("30/30", "999/999", false),
            ("20/30", "0/30", false),
            ("100000/1000000", "120000/1000000", false),
            ("100000/1000000", "200000/1000000", true),
        ] {
            assert_eq!(
                FailureRate::parse(now).unwrap().is_clearly_above(FailureRate::parse(earlier).unwrap()),
                is_above,
                "{earlier} {now}"
            );
        }
    }
}
