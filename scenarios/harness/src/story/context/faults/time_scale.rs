//! Stretches a storm with idle periods, as far as the servers make that affordable. An idle second is nearly free for a
//! database that sleeps, and as expensive as a busy one for a cluster with fast heartbeats.

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::time::sleep;

use super::FaultControl;
use crate::faults::idle::IdlePeriods;
use crate::story::context::ConditionInputs;
use crate::support::RandomStream;
use crate::weather::conditions::{Condition, Dimension};

/// The time between two idle periods.
const BUSY: Duration = Duration::from_secs(1);

/// The time in which the requests in flight end, before the events of an idle second are counted.
const SETTLE: Duration = Duration::from_millis(250);

/// The events that the idle periods of a stretched storm may add on average. A server whose start is expensive gets
/// more, since its seeds cost more anyway.
const MIN_ALLOWANCE: u64 = 15_000;
const STARTS_PER_ALLOWANCE: u64 = 4;

/// No run may exceed the allowance by more than this factor.
const MAX_EXCESS: u64 = 20;

/// What the idle time of a test costs.
pub(crate) struct IdlePrice {
    pub(crate) events_per_second: u64,
    allowance: u64,
}

impl IdlePrice {
    /// Returns how many in a hundred of the seeds that draw this time scale keep it. Expensive ones are rarer in
    /// proportion, so a long campaign still has some.
    pub(crate) fn percent_kept(&self, storm: Duration, scale: Condition) -> u64 {
        let added = self.events_per_second * (storm * (scale.time_factor() - 1)).as_secs();
        if added > MAX_EXCESS * self.allowance { 0 } else { (100 * self.allowance / added.max(1)).min(100) }
    }
}

impl FaultControl {
    pub(crate) fn idle_periods(&self) -> Rc<IdlePeriods> {
        self.storm.borrow().idle.clone()
    }

    /// Notes that some clients obey the idle periods, without which a storm is not stretched.
    pub(crate) fn note_paced_clients(&self) {
        self.has_paced_clients.set(true);
    }

    /// Keeps the clients idle for a moment, and counts the events.
    pub(crate) async fn measure_idle_price(&self) -> IdlePrice {
        let (world, idle) = (self.world, self.idle_periods());
        let allowance = MIN_ALLOWANCE.max(STARTS_PER_ALLOWANCE * world.events());
        let _period = idle.begin(world);
        sleep(SETTLE).await;
        let before = world.events();
        sleep(Duration::from_secs(1)).await;
        IdlePrice { events_per_second: world.events() - before, allowance }
    }

    /// Draws the time scale of a storm of this length, and returns its factor.
    pub(super) async fn draw_time_scale(&self, storm: Duration, inputs: ConditionInputs) -> u32 {
        let (world, conditions) = (self.world, &self.conditions);
        let drawn = conditions.draw(Dimension::TimeScale, inputs);
        if drawn.time_factor() == 1 || conditions.chosen(Dimension::TimeScale).is_some() {
            return drawn.time_factor();
        }
        let price = self.measure_idle_price().await;
        let luck = RandomStream::Weather("idle price").open(world).below(100);
        let is_affordable = |scale: &Condition| {
            scale.time_factor() <= drawn.time_factor()
                && world.now() + storm * scale.time_factor() <= self.setup.time_limit / 2
                && luck < price.percent_kept(storm, *scale)
        };
        let scale =
            Dimension::TimeScale.values().into_iter().rfind(is_affordable).unwrap_or(Condition::UsualTime);
        conditions.replace(scale);
        scale.time_factor()
    }

    /// Alternates between busy and idle periods, until it is dropped.
    pub(super) async fn stretch_time(&self, factor: u32) -> Infallible {
        let idle = self.idle_periods();
        loop {
            sleep(BUSY).await;
            let _period = idle.begin(self.world);
            self.clients.postpone_timeouts(BUSY * (factor - 1));
            sleep(BUSY * (factor - 1)).await;
        }
    }
}
