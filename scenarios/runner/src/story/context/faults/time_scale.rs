//! Stretches a storm with idle periods, as far as the servers make that affordable. An idle second is nearly free for a
//! database that sleeps, and as expensive as a busy one for a cluster with fast heartbeats.

use std::convert::Infallible;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::chance::Ratio;
use stormglass_sim::time::sleep;

use super::FaultControl;
use crate::faults::idle::IdlePeriods;
use crate::faults::plan::PlanInputs;
use crate::outcome::verdict::ProgramState;
use crate::story::context::ConditionInputs;
use crate::support::RandomStream;
use crate::weather::conditions::{Condition, Dimension};

const SECOND: Duration = Duration::from_secs(1);

/// The time in which the requests in flight end, before the events of an idle second are counted.
const SETTLE: Duration = Duration::from_millis(250);

/// The events that idle periods may add to a run, on average.
#[derive(Clone, Copy)]
struct IdleBudget {
    /// The events of this many busy seconds.
    busy_seconds: u64,
    /// What any run may add.
    min_events: u64,
}

impl IdleBudget {
    /// Returns the events that may be added, given those of a busy second.
    fn events(self, busy_events: u64) -> u64 {
        self.min_events.max(self.busy_seconds * busy_events)
    }
}

/// That is about a quarter of a run's events.
const BUDGET_OF_CLUSTER: IdleBudget = IdleBudget { busy_seconds: 5, min_events: 5000 };

/// A single server may add more, since its timers are all that it does by itself.
const BUDGET_OF_SINGLE_SERVER: IdleBudget = IdleBudget { busy_seconds: 20, min_events: 15_000 };

/// No run may exceed its budget by more than this factor.
const MAX_EXCESS: u64 = 20;

/// The most seconds that the quiet periods after restarts add to a storm.
const MAX_QUIET_SECONDS: u64 = 24;

/// The idle period that follows each restart, in some seeds with the plain time scale.
pub(super) struct QuietPeriod {
    seconds: u64,
    budget: IdleBudget,
}

/// The time scale that a seed has drawn, before its cost is considered.
pub(super) struct WantedScale {
    scale: Condition,
    storm: Duration,
    budget: IdleBudget,
    /// The events of an idle second, or `None` if the user has set the scale, so that its cost does not matter.
    idle_events: Option<u64>,
}

/// Returns the events that a time scale adds to a storm, given those of an idle second.
pub(crate) fn added_events(idle_events: u64, storm: Duration, scale: Condition) -> u64 {
    idle_events * (storm * (scale.time_factor() - 1)).as_secs()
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

    /// Returns why the storm cannot have idle periods. All running clients must rest during them, since one with its
    /// own pace would see outages of minutes, and might give up.
    pub(super) fn obstacle_to_idle_periods(&self, of_storm: &[NodeId]) -> Option<String> {
        if self.paced_clients.borrow().is_empty() {
            return Some("a client has a pace of its own, or the workload is steady".to_owned());
        }
        let is_running = |node: &NodeId| self.clients.program_state(*node) == ProgramState::Running;
        let mut running = self.clients.client_nodes().chain(of_storm.iter().copied()).filter(is_running);
        let unpaced = running.find(|node| !self.paced_clients.borrow().contains(node))?;
        Some(format!("the client {} has a pace of its own", self.world.name(unpaced)))
    }

    /// Keeps the clients idle for a moment, and returns the events of an idle second.
    pub(crate) async fn count_idle_events(&self) -> u64 {
        let idle = self.idle_periods();
        let _period = idle.begin(self.world);
        self.clients.postpone_timeouts(SETTLE + SECOND);
        sleep(SETTLE).await;
        self.events_of_next_second().await
    }

    async fn events_of_next_second(&self) -> u64 {
        let before = self.world.events();
        sleep(SECOND).await;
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
        let is_set_by_user = self.conditions.set_by_user(Dimension::TimeScale).is_some();
        // If the run fails before its first idle period, its result must not name a scale.
        self.conditions.settle(Condition::UsualTime);
        let idle_events = if is_set_by_user { None } else { Some(self.count_idle_events().await) };
        let budget = if inputs.has_single_server { BUDGET_OF_SINGLE_SERVER } else { BUDGET_OF_CLUSTER };
        Some(WantedScale { scale, storm, budget, idle_events })
    }

    /// Returns the largest scale up to the wanted one that this seed can afford, given the events of a busy second.
    fn affordable_scale(&self, wanted: &WantedScale, busy_events: u64) -> Condition {
        let Some(idle_events) = wanted.idle_events else { return wanted.scale };
        let budget = wanted.budget.events(busy_events);
        // One seed in n may spend n times the budget, so a long campaign has some seeds with an expensive scale.
        let percentile = 1 + RandomStream::Weather("idle price").open(self.world).below(100);
        let max_events = (budget * 100 / percentile).min(MAX_EXCESS * budget);
        // The other half of the run's limit is for the recovery and the final reads.
        let latest_end = self.setup.time_limit / 2;
        let is_affordable = |scale: &Condition| {
            scale.time_factor() <= wanted.scale.time_factor()
                && self.world.now() + wanted.storm * scale.time_factor() <= latest_end
                && added_events(idle_events, wanted.storm, *scale) <= max_events
        };
        let affordable = Dimension::TimeScale.values().into_iter().filter(is_affordable);
        affordable.max_by_key(|scale| scale.time_factor()).unwrap_or(Condition::UsualTime)
    }

    /// Draws whether clients rest after restarts in this storm, and for how long.
    pub(super) fn draw_quiet_period(&self, inputs: &PlanInputs<'_>) -> Option<QuietPeriod> {
        // A storm that has drawn its time scale may have idle periods.
        if !self.conditions.has(Condition::UsualTime)
            || self.conditions.set_by_user(Dimension::TimeScale).is_some()
        {
            return None;
        }
        let (percent, budget) = if inputs.topology.servers.len() == 1 {
            (50, BUDGET_OF_SINGLE_SERVER)
        } else {
            (5, BUDGET_OF_CLUSTER)
        };
        let stream = RandomStream::Weather("quiet after restarts").open(self.world);
        let doublings = stream.rarely_below(Ratio::percent(percent), 3)?;
        Some(QuietPeriod { seconds: 3 << doublings, budget })
    }

    /// Lets the clients rest after each restart, until it is dropped or the budget is used up. The servers' timers then
    /// fire, for a snapshot or a compaction, before any new write has touched what they have recovered.
    pub(super) async fn rest_after_restarts(&self, servers: &[NodeId], quiet: QuietPeriod) -> Infallible {
        let starts = || servers.iter().map(|server| self.world.starts(*server)).sum::<u64>();
        let (idle, began, events_before) = (self.idle_periods(), self.world.now(), self.world.events());
        let (mut known_starts, mut idle_events, mut idle_seconds) = (starts(), 0, 0);
        while idle_seconds + quiet.seconds <= MAX_QUIET_SECONDS {
            self.next_fault_change().await;
            if std::mem::replace(&mut known_starts, starts()) == known_starts {
                continue;
            }
            let busy_seconds = (self.world.now() - began).as_secs().saturating_sub(idle_seconds).max(1);
            let busy_events = (self.world.events() - events_before - idle_events) / busy_seconds;
            let _period = idle.begin(self.world);
            for _ in 0..quiet.seconds {
                if idle_events >= quiet.budget.events(busy_events) {
                    break;
                }
                self.clients.postpone_timeouts(SECOND);
                idle_events += self.events_of_next_second().await;
                idle_seconds += 1;
            }
        }
        pending().await
    }

    /// Alternates between a busy second and an idle period, until it is dropped.
    pub(super) async fn stretch_time(&self, wanted: WantedScale) -> Infallible {
        let scale = self.affordable_scale(&wanted, self.events_of_next_second().await);
        self.conditions.settle(scale);
        if scale != wanted.scale {
            self.conditions.exclude(wanted.scale, "it would cost too many events or too much virtual time");
        }
        let (idle, length) = (self.idle_periods(), SECOND * (scale.time_factor() - 1));
        while !length.is_zero() {
            let period = idle.begin(self.world);
            self.clients.postpone_timeouts(length);
            sleep(length).await;
            drop(period);
            sleep(SECOND).await;
        }
        pending().await
    }
}
