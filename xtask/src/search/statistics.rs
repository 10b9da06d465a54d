//! Failure rates and their ratios, with intervals.

use std::fmt;

/// The 97.5 % quantiles of the normal distribution, and of Student's t for 1 to 5 degrees of freedom.
const NORMAL: f64 = 1.96;
const STUDENT: [f64; 5] = [12.71, 4.30, 3.18, 2.78, 2.57];

/// The result of one campaign.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) failures: u64,
    pub(super) runs: u64,
    pub(super) seconds: f64,
}

/// The two campaigns for one bug.
pub(super) struct Pair {
    pub(super) baseline: Sample,
    pub(super) candidate: Sample,
}

/// The logarithm of a ratio, and half the width of its 95 % interval.
#[derive(Clone, Copy)]
pub(super) struct Estimate {
    log: f64,
    margin: f64,
}

impl Sample {
    pub(super) fn pooled(samples: &[Sample]) -> Sample {
        Sample {
            failures: samples.iter().map(|it| it.failures).sum(),
            runs: samples.iter().map(|it| it.runs).sum(),
            seconds: samples.iter().map(|it| it.seconds).sum(),
        }
    }

    /// Returns the percentage of failing runs and its 95 % Wilson confidence interval, such as `6.4 (4.3 to 9.4)`.
    /// Returns `None` if there are no runs.
    pub(super) fn percentage(&self) -> Option<String> {
        let [failures, runs] = [self.failures, self.runs].map(|count| count as f64);
        let square = NORMAL * NORMAL;
        let margin = NORMAL * (failures * (runs - failures) / runs + square / 4.0).sqrt();
        let [low, high] = [-margin, margin]
            .map(|offset| 100.0 * (failures + square / 2.0 + offset).max(0.0) / (runs + square));
        (self.runs > 0).then(|| format!("{:.1} ({low:.1} to {high:.1})", 100.0 * failures / runs))
    }
}

impl Pair {
    /// Returns the candidate's rate divided by the baseline's, unless neither has a failure. Half a failure is added
    /// to each count, which keeps the ratio finite and pulls it towards 1.
    pub(super) fn ratio(&self) -> Option<Estimate> {
        let Pair { baseline, candidate } = self;
        let [old, new] = [baseline, candidate].map(|sample| sample.failures as f64 + 0.5);
        (baseline.failures + candidate.failures > 0).then(|| Estimate {
            log: (new / candidate.seconds).ln() - (old / baseline.seconds).ln(),
            margin: NORMAL * (1.0 / old + 1.0 / new).sqrt(),
        })
    }
}

impl Estimate {
    /// Returns the geometric mean of at least two ratios. Its interval treats the bugs as a sample of all bugs.
    pub(super) fn mean(ratios: &[Estimate]) -> Option<Estimate> {
        let count = ratios.len() as f64;
        // The approximation is within 1 % beyond the table.
        let quantile =
            STUDENT.get(ratios.len().checked_sub(2)?).copied().unwrap_or(NORMAL + 2.4 / (count - 2.0));
        let log = ratios.iter().map(|it| it.log).sum::<f64>() / count;
        let variance = ratios.iter().map(|it| (it.log - log).powi(2)).sum::<f64>() / (count - 1.0);
        Some(Estimate { log, margin: quantile * (variance / count).sqrt() })
    }

    pub(super) fn high(&self) -> f64 {
        (self.log + self.margin).exp()
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.failures, self.runs)
    }
}

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2} ({:.2} to {:.2})", self.log.exp(), (self.log - self.margin).exp(), self.high())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ratio(old: u64, new: u64, seconds: f64) -> Option<Estimate> {
        let baseline = Sample { failures: old, runs: 1000, seconds: 10.0 };
        Pair { baseline, candidate: Sample { failures: new, seconds, ..baseline } }.ratio()
    }

    #[test]
    fn rates_are_compared_by_cpu_time() {
        assert!(ratio(0, 0, 10.0).is_none());
        assert_eq!(ratio(12, 12, 5.0).unwrap().to_string(), "2.00 (0.91 to 4.38)");
        let ratios = [10.0, 5.0, 2.5].map(|seconds| ratio(12, 12, seconds).unwrap());
        assert_eq!(Estimate::mean(&ratios).unwrap().to_string(), "2.00 (0.36 to 11.18)");
        assert!(Estimate::mean(&ratios[..1]).is_none());
    }
}
