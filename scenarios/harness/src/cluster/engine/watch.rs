//! Decides which seeds *watch* their system for minutes after the recovery, with sparse requests. That shows a server
//! which flaps or exits periodically. `comparison.rs` sends the requests.

use std::time::Duration;

use stormglass_sim::time::sleep;

use super::{Participants, Phases};
use crate::story::context::ConditionInputs;
use crate::support::RandomStream;
use crate::weather::conditions::{Condition, Dimension};

/// The mean time between two requests of the watch, and their number.
pub(super) const GAP: Duration = Duration::from_secs(5);
pub(super) const REQUESTS: u64 = 30;

/// The virtual time that a watch may need, with the further samples of a suspicion.
const RESERVE: Duration = Duration::from_secs(1000);

/// A watch that adds at most this many events is always affordable.
const FREE_EVENTS: u64 = 10_000;

/// On average, even the most expensive watch may add one event for this many of the run.
const COST_RATIO: u64 = 20;

impl Phases {
    /// Draws whether this run watches. Call it after the servers have had their recovery time, which shows their cost.
    pub(super) fn draws_watch(&self) -> bool {
        let context = self.stage.context();
        if !self.plan.expects_faults {
            return false;
        }
        if self.world.now() + RESERVE > context.setup.time_limit {
            context
                .conditions
                .skip(Dimension::Watch, "too little is left of the story's limit of virtual time");
            return false;
        }
        let is_wanted =
            context.conditions.draw(Dimension::Watch, ConditionInputs::default()) == Condition::LongWatch;
        if !is_wanted || context.conditions.set_by_user(Dimension::Watch).is_some() {
            return is_wanted;
        }
        // Idle time is expensive for servers with fast heartbeats, so fewer of their seeds watch. At twice the free
        // events, a quarter does.
        let cost = self.idle_events.get().saturating_mul(GAP.as_secs() * REQUESTS).max(1);
        let allowance = (FREE_EVENTS * FREE_EVENTS / cost).max(self.world.events() / COST_RATIO);
        let is_affordable = RandomStream::Weather("watch price").open(self.world).below(cost) < allowance;
        if !is_affordable {
            context.conditions.settle(Condition::BriefWatch);
            context.conditions.exclude(Condition::LongWatch, "it would cost too many events");
        }
        is_affordable
    }

    /// Runs one period of the watch, and another if a server has exited in it, to see whether it does so again.
    pub(super) async fn watch(&self, participants: &Participants, mut period: impl AsyncFnMut()) {
        self.world.note("the servers are watched for some minutes");
        self.evidence.begin_watch();
        period().await;
        if self.evidence.has_exit_in_watch() {
            period().await;
        }
        self.settle(participants).await;
    }

    /// Watches the servers of a test that has no clients.
    pub(super) async fn watch_without_requests(&self, participants: &Participants) {
        if self.draws_watch() {
            self.watch(participants, async || sleep(GAP * REQUESTS as u32).await).await;
        }
    }
}
