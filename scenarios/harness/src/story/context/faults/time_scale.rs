//! Stretches a storm with idle periods, as far as the servers make that affordable. An idle second is nearly free for a
//! database that sleeps, and as expensive as a busy one for a cluster with fast heartbeats.

use std::convert::Infallible;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;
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

/// The events that the idle periods of a stretched storm may add on average: those of this many busy seconds, which is
/// about half a seed, but at least `MIN_ALLOWANCE`. A single server gets twice as many, since its timers are all that
/// it does by itself.
const BUSY_SECONDS: u64 = 10;
const MIN_ALLOWANCE: u64 = 15_000;

/// No run may exceed the allowance by more than this factor.
const MAX_EXCESS: u64 = 20;

/// The time scale that a seed has drawn, before its price is considered.
pub(super) struct WantedScale {
    scale: Condition,
    storm: Duration,
    busy_seconds: u64,
    /// The events of an idle second, or `None` if the user has chosen the scale.
    price: Option<u64>,
}

/// Returns the events that a time scale adds to a storm, if an idle second has `price` events.
pub(crate) fn added_events(price: u64, storm: Duration, scale: Condition) -> u64 {
    price * (storm * (scale.time_factor() - 1)).as_secs()
}

impl FaultControl {
    pub(crate) fn idle_periods(&self) -> Rc<IdlePeriods> {
        self.storm.borrow().idle.clone()
    }

    /// Returns the virtual time without the idle periods.
    pub fn busy_time(&self) -> Duration {
        self.idle_periods().busy_time(self.world)
    }

    /// Notes that these clients rest during idle periods.
    pub(crate) fn add_paced_clients(&self, clients: impl IntoIterator<Item = NodeId>) {
        self.paced_clients.borrow_mut().extend(clients);
    }

    /// Returns whether the storm has clients, and all of them rest during idle periods. One with its own pace would see
    /// outages of minutes, and might give up.
    pub(super) fn are_clients_paced(&self, of_storm: &[NodeId]) -> bool {
        let paced = self.paced_clients.borrow();
        !paced.is_empty()
            && self.clients.client_nodes().chain(of_storm.iter().copied()).all(|node| paced.contains(&node))
    }

    /// Keeps the clients idle for a moment, and returns the events of an idle second.
    pub(crate) async fn measure_idle_price(&self) -> u64 {
        let idle = self.idle_periods();
        let _period = idle.begin(self.world);
        self.clients.postpone_timeouts(SETTLE + BUSY);
        sleep(SETTLE).await;
        self.events_of_next_second().await
    }

    async fn events_of_next_second(&self) -> u64 {
        let before = self.world.events();
        sleep(BUSY).await;
        self.world.events() - before
    }

    /// Draws the time scale of a storm of this length. Returns `None` for the plain one.
    pub(super) async fn draw_time_scale(
        &self,
        storm: Duration,
        inputs: ConditionInputs,
    ) -> Option<WantedScale> {
        let scale = self.conditions.draw(Dimension::TimeScale, inputs);
        if scale == Condition::UsualTime {
            return None;
        }
        let is_chosen = self.conditions.chosen(Dimension::TimeScale).is_some();
        // The run has this scale only from its first idle period on.
        self.conditions.replace(Condition::UsualTime);
        let price = if is_chosen { None } else { Some(self.measure_idle_price().await) };
        let busy_seconds = BUSY_SECONDS * if inputs.has_single_server { 2 } else { 1 };
        Some(WantedScale { scale, storm, busy_seconds, price })
    }

    /// Returns the largest scale up to the wanted one that this seed can afford. A scale that exceeds the allowance
    /// becomes rarer in proportion, so that a long campaign still has some seeds with it.
    fn affordable_scale(&self, wanted: &WantedScale, busy_events: u64) -> Condition {
        let Some(price) = wanted.price else { return wanted.scale };
        let allowance = MIN_ALLOWANCE.max(wanted.busy_seconds * busy_events);
        let percentile = RandomStream::Weather("idle price").open(self.world).below(100);
        let most = (100 * allowance / (percentile + 1)).min(MAX_EXCESS * allowance);
        let is_affordable = |scale: &Condition| {
            scale.time_factor() <= wanted.scale.time_factor()
                && self.world.now() + wanted.storm * scale.time_factor() <= self.setup.time_limit / 2
                && added_events(price, wanted.storm, *scale) <= most
        };
        Dimension::TimeScale.values().into_iter().rfind(is_affordable).unwrap_or(Condition::UsualTime)
    }

    /// Alternates between busy and idle periods, until it is dropped.
    pub(super) async fn stretch_time(&self, wanted: WantedScale) -> Infallible {
        let scale = self.affordable_scale(&wanted, self.events_of_next_second().await);
        self.conditions.replace(scale);
        let (idle, length) = (self.idle_periods(), BUSY * (scale.time_factor() - 1));
        while !length.is_zero() {
            let period = idle.begin(self.world);
            self.clients.postpone_timeouts(length);
            sleep(length).await;
            drop(period);
            sleep(BUSY).await;
        }
        pending().await
    }
}
