//! Periodic ticks.

use std::time::Duration;

use super::{Instant, sleep_until};

/// The delay up to which a tick does not count as missed.
const ON_TIME: Duration = Duration::from_millis(5);

/// The handling of ticks that were missed, as in tokio.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissedTickBehavior {
    /// Ticks immediately, once for each missed tick.
    #[default]
    Burst,
    /// Skips missed ticks and counts the period from the late tick.
    Delay,
    /// Skips missed ticks and continues at multiples of the period.
    Skip,
}

/// Creates an interval that ticks immediately and then every `period`.
///
/// # Panics
/// If `period` is zero.
pub fn interval(period: Duration) -> Interval {
    interval_at(Instant::now(), period)
}

/// Creates an interval that ticks at `start` and then every `period`.
///
/// # Panics
/// If `period` is zero.
pub fn interval_at(start: Instant, period: Duration) -> Interval {
    assert!(!period.is_zero(), "the period of an interval must be above zero");
    Interval { next: start, period, missed: MissedTickBehavior::default() }
}

/// A series of ticks. [`interval`] creates one.
#[derive(Debug)]
pub struct Interval {
    next: Instant,
    period: Duration,
    missed: MissedTickBehavior,
}

impl Interval {
    /// Waits for the next tick. No tick is lost if the future is dropped.
    pub async fn tick(&mut self) -> Instant {
        sleep_until(self.next).await;
        let (tick, now) = (self.next, Instant::now());
        self.next = match self.missed {
            MissedTickBehavior::Burst => tick + self.period,
            // As in tokio; otherwise wake-up latency would accumulate.
            MissedTickBehavior::Delay if now.saturating_duration_since(tick) <= ON_TIME => tick + self.period,
            MissedTickBehavior::Delay => now + self.period,
            MissedTickBehavior::Skip => {
                let late = now.saturating_duration_since(tick).as_nanos();
                let beats = late / self.period.as_nanos() + 1;
                tick + self.period.saturating_mul(u32::try_from(beats).unwrap_or(u32::MAX))
            }
        };
        tick
    }

    /// Sets the handling of missed ticks.
    pub fn set_missed_tick_behavior(&mut self, behavior: MissedTickBehavior) {
        self.missed = behavior;
    }

    /// Restarts the interval: the next tick is one period from now.
    pub fn reset(&mut self) {
        self.next = Instant::now() + self.period;
    }

    /// Returns the period.
    pub fn period(&self) -> Duration {
        self.period
    }
}
