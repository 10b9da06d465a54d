//! Failure detectors by heartbeats: a fixed time limit, and φ accrual (Hayashibara et al., 2004).

use std::collections::VecDeque;
use std::time::Duration;

use crate::bugs::{Bug, Bugs};

/// The number of intervals between heartbeats that φ accrual remembers.
const WINDOW: usize = 100;

/// An interval of more periods than this is an outage, and says nothing about the usual delays.
const OUTAGE: u32 = 5;

/// When a silent process is suspected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// After this time without a heartbeat.
    Timeout(Duration),
    /// As soon as the next heartbeat would have come earlier with a probability of 1 − 10^−φ. The intervals are taken for
    /// normally distributed.
    Phi(u32),
}

/// The heartbeats of one process.
#[derive(Debug)]
pub struct Detector {
    rule: Rule,
    /// The time between two heartbeats.
    period: Duration,
    /// The last intervals in seconds.
    intervals: VecDeque<f64>,
    last: Duration,
    /// Whether heartbeats may still arrive that were held up by an outage.
    has_backlog: bool,
    bugs: Bugs,
}

impl Detector {
    /// Creates a detector, which waits for the first heartbeat from now on.
    pub fn new(rule: Rule, period: Duration, now: Duration, bugs: Bugs) -> Detector {
        // Until there are others, intervals of one period with a deviation of a quarter.
        let usual = period.as_secs_f64();
        let intervals = [0.75 * usual, 1.25 * usual].into();
        Detector { rule, period, intervals, last: now, has_backlog: false, bugs }
    }

    /// Takes in a heartbeat.
    pub fn heartbeat(&mut self, now: Duration) {
        let interval = now.saturating_sub(self.last);
        self.last = now;
        // After a pause of either process, many arrive at once.
        self.has_backlog =
            interval > self.period * OUTAGE || (self.has_backlog && interval < self.period / 10);
        if !self.has_backlog || self.bugs.has(Bug::CountsOutages) {
            self.intervals.push_back(interval.as_secs_f64());
        }
        if self.intervals.len() > WINDOW {
            self.intervals.pop_front();
        }
    }

    /// Returns the time from which the process is suspected, if there is no heartbeat before.
    pub fn deadline(&self) -> Duration {
        match self.rule {
            Rule::Timeout(limit) => self.last + limit,
            Rule::Phi(phi) => {
                let count = self.intervals.len() as f64;
                let mean = self.intervals.iter().sum::<f64>() / count;
                let squares = self.intervals.iter().map(|interval| (interval - mean) * (interval - mean));
                let variance = squares.sum::<f64>() / count;
                self.last + Duration::from_secs_f64(mean + deviations(phi) * variance.sqrt())
            }
        }
    }
}

/// Returns by how many standard deviations a normally distributed value is above the mean with a probability of 10^−φ.
///
/// It solves `1 / (1 + exp(1.5976 z + 0.070566 z³)) = 10^−φ`, a known approximation of the distribution, with basic arithmetic
/// only: other functions, also `powi`, may differ in their last bits from machine to machine.
fn deviations(phi: u32) -> f64 {
    let power = |base: f64, exponent: u32| (0..exponent).fold(1.0, |product, _| product * base);
    let tail = power(0.1, phi.clamp(1, 100));
    // ln(1 / tail − 1), by the series of ln(1 − tail).
    let series: f64 = (1..=16).map(|n| power(tail, n) / f64::from(n)).sum();
    let wanted = f64::from(phi.clamp(1, 100)) * std::f64::consts::LN_10 - series;
    let mut z = 1.0;
    for _ in 0..50 {
        // Newton's method.
        z -= (1.5976 * z + 0.070_566 * z * z * z - wanted) / (1.5976 + 3.0 * 0.070_566 * z * z);
    }
    z
}
