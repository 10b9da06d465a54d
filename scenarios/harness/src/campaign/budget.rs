//! Limits the real time and CPU time of a search, such as shrinking or the verification of a fix.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::Pool;
use crate::support::Stopwatch;

/// An amount of time, and the clock that measures it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeBudget {
    /// Real time, which users set.
    Real(Duration),
    /// CPU time per busy worker. Defaults use it, so that a busy host makes as many runs as an idle one.
    Cpu(Duration),
}

impl TimeBudget {
    pub(crate) const UNLIMITED: TimeBudget = TimeBudget::Real(Duration::MAX);

    pub(crate) fn amount(self) -> Duration {
        let (TimeBudget::Real(time) | TimeBudget::Cpu(time)) = self;
        time
    }

    /// Returns another amount on the same clock.
    pub(crate) fn map(self, change: impl FnOnce(Duration) -> Duration) -> TimeBudget {
        match self {
            TimeBudget::Real(time) => TimeBudget::Real(change(time)),
            TimeBudget::Cpu(time) => TimeBudget::Cpu(change(time)),
        }
    }
}

/// Both clocks of a [`TimeBudget`], for the runs of one pool.
pub(crate) struct BudgetClock {
    began: Stopwatch,
    cpu: Rc<Cell<Duration>>,
    cpu_before: Duration,
}

impl BudgetClock {
    pub(crate) fn start(pool: &Pool) -> Self {
        let cpu = pool.cpu_per_worker();
        Self { began: Stopwatch::start(), cpu_before: cpu.get(), cpu }
    }

    /// Returns what remains of a budget that began when this clock started.
    pub(crate) fn left(&self, budget: TimeBudget) -> TimeBudget {
        let spent = match budget {
            TimeBudget::Real(_) => self.began.elapsed(),
            TimeBudget::Cpu(_) => self.cpu.get() - self.cpu_before,
        };
        budget.map(|time| time.saturating_sub(spent))
    }

    pub(crate) fn is_within(&self, budget: TimeBudget) -> bool {
        !self.left(budget).amount().is_zero()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Limits;

    #[test]
    fn only_runs_use_up_cpu_time() {
        let pool = Limits::default().pool(1);
        let tick = Duration::from_nanos(1);
        pool.cpu_per_worker().set(tick);
        let meter = BudgetClock::start(&pool);
        while meter.is_within(TimeBudget::Real(tick)) {}
        assert!(meter.is_within(TimeBudget::Cpu(tick)));
        pool.cpu_per_worker().set(2 * tick);
        assert!(!meter.is_within(TimeBudget::Cpu(tick)));
    }
}
