//! The idle periods with which a seed stretches its storm. In one, clients begin no operation and the storm's clock
//! stands still, so the operations and faults stay the same, while the timers of the servers keep running.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use stormglass_sim::World;

#[derive(Default)]
pub(crate) struct IdlePeriods {
    /// The total length of those that have ended.
    ended: Cell<Duration>,
    current: RefCell<Option<CurrentPeriod>>,
}

struct CurrentPeriod {
    since: Duration,
    end: Shared<oneshot::Receiver<()>>,
}

/// An idle period, which ends when this is dropped.
pub(crate) struct IdlePeriod<'a> {
    all: &'a IdlePeriods,
    world: World,
    _wakes_waiters: oneshot::Sender<()>,
}

impl IdlePeriods {
    pub(crate) fn begin(&self, world: World) -> IdlePeriod<'_> {
        let (sender, end) = oneshot::channel();
        let earlier = self.current.replace(Some(CurrentPeriod { since: world.now(), end: end.shared() }));
        assert!(earlier.is_none(), "idle periods do not overlap");
        IdlePeriod { all: self, world, _wakes_waiters: sender }
    }

    /// Returns the virtual time without the idle periods.
    pub(crate) fn busy_time(&self, world: World) -> Duration {
        self.current.borrow().as_ref().map_or_else(|| world.now(), |period| period.since) - self.ended.get()
    }

    pub(crate) fn total(&self, world: World) -> Duration {
        world.now() - self.busy_time(world)
    }

    /// Waits for the end of the current idle period, if there is one.
    pub(crate) async fn await_end(&self) {
        let end = self.current.borrow().as_ref().map(|period| period.end.clone());
        if let Some(end) = end {
            _ = end.await;
        }
    }
}

impl Drop for IdlePeriod<'_> {
    fn drop(&mut self) {
        let period = self.all.current.take().expect("an idle period ends once");
        self.all.ended.update(|ended| ended + (self.world.now() - period.since));
    }
}
