//! Lets some seeds *watch* their system for minutes after the recovery, with sparse requests. That shows a server
//! which flaps or exits periodically. `comparison.rs` checks the errors of these requests like those of any others.

use std::time::Duration;

use stormglass_sim::time::sleep;

use super::{Examiner, Participants, Phases};
use crate::outcome::{Doubt, Health, RequestClass};
use crate::recovery::{Probe, ProbeOp};
use crate::story::context::ConditionInputs;
use crate::support::{RandomStream, SmallRng};
use crate::weather::conditions::{Condition, Dimension};

/// The mean time between two requests of the watch, and their number.
const GAP: Duration = Duration::from_secs(5);
const REQUESTS: u64 = 30;

/// The virtual time that a watch may need, with the further samples of a suspicion.
const RESERVE: Duration = Duration::from_secs(1000);

/// A watch that adds at most this many events is always affordable.
const FREE_EVENTS: u64 = 10_000;

/// On average, even the most expensive watch may add one event for this many of the run.
const COST_RATIO: u64 = 100;

/// What the run was like when its servers first idled after the storm. Up to there, all executions of a seed are the same,
/// so they all decide alike whether to watch.
#[derive(Clone, Copy)]
pub(super) struct IdleCost {
    at: Duration,
    earlier_events: u64,
    events_per_second: u64,
}

impl Phases {
    /// Lets time pass, and measures what that costs. If the time is zero, the whole run so far has to tell.
    pub(super) async fn idle_for(&self, time: Duration) {
        let (at, earlier_events) = (self.world.now(), self.world.events());
        sleep(time).await;
        let (events, took) =
            if time.is_zero() { (earlier_events, at) } else { (self.world.events() - earlier_events, time) };
        let events_per_second = (events as f64 / took.as_secs_f64()) as u64;
        self.idle_cost.get_or_init(|| IdleCost { at, earlier_events, events_per_second });
    }

    /// Draws whether this run watches. Call it after the servers have had their recovery time.
    pub(super) fn draws_watch(&self) -> bool {
        let context = self.stage.context();
        let Some(idle) = self.idle_cost.get().filter(|_| self.plan.expects_faults) else { return false };
        if idle.at + RESERVE > context.setup.time_limit {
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
        // events, an eighth does.
        let cost = idle.events_per_second.saturating_mul(GAP.as_secs() * REQUESTS).max(1);
        let allowance = (FREE_EVENTS.pow(3) / cost / cost).max(idle.earlier_events / COST_RATIO);
        // One seed of each round watches whatever it costs, so that every system is watched.
        let stream = RandomStream::Weather("watch price").open(self.world);
        let is_exempt = context.conditions.is_last_of_round(Dimension::Watch);
        let is_affordable = stream.preset_below(2, is_exempt.into()) == 1 || stream.below(cost) < allowance;
        if !is_affordable {
            context.conditions.settle(Condition::BriefWatch);
            context.conditions.exclude(Condition::LongWatch, "it would cost too many events");
        }
        is_affordable
    }

    /// Runs one period of the watch, and another if a server has exited in it, to see whether it does so again.
    async fn watch(&self, participants: &Participants, mut period: impl AsyncFnMut()) {
        self.world.note("the servers are watched for some minutes");
        self.evidence.begin_watch();
        period().await;
        if self.evidence.has_exit_in_watch() {
            period().await;
        }
        self.settle(participants).await;
    }

    /// Watches the servers through the clients, and records an outage if they do not keep working.
    pub(super) async fn watch_with_requests(
        &self,
        participants: &Participants,
        examiner: &Examiner<'_>,
    ) -> Health {
        let (began, mut samples) = (self.world.now(), Vec::new());
        self.watch(participants, async || {
            samples.push(examiner.sample(&RequestClass::Sparse, REQUESTS).await)
        })
        .await;
        // A single error is common, as when a server has closed an idle connection. But it may also be the first of a
        // lasting outage, so everything is probed again.
        let has_errors = samples.iter().any(|sample| sample.failures > 0);
        self.evidence.raise(samples.into_iter().filter(|sample| sample.failures > 1).map(Doubt::Errors));
        let health = if has_errors { self.probe_again(examiner).await } else { Health::Healthy };
        let mut doubted = self.setup.controls.baseline.iter().flat_map(|baseline| &baseline.load);
        match doubted.find(|before| before.class == RequestClass::Sparse) {
            Some(before) if health == Health::Healthy => {
                self.await_fewer_errors(examiner, before, began).await
            }
            _ => health,
        }
    }

    /// Watches the servers of a test that has no clients.
    pub(super) async fn watch_without_requests(&self, participants: &Participants) {
        if self.draws_watch() {
            self.watch(participants, async || sleep(GAP * REQUESTS as u32).await).await;
        }
    }
}

impl Examiner<'_> {
    /// Sends plain reads and writes at random intervals. Final reads may follow, so the writes prefer new keys.
    pub(super) async fn send_sparsely(&self, writers: &[String], count: u64) {
        let mut rng = SmallRng(self.stage.world().now().as_nanos() as u64);
        let readers = self.availability.borrow().recovered_clients(&RequestClass::Read(String::new()));
        for _ in 0..count {
            sleep(GAP * rng.below(2000) as u32 / 1000).await;
            let (clients, task) =
                if rng.percent(50) { (writers, ProbeOp::Write) } else { (&readers[..], ProbeOp::Read) };
            if let Some(index) = rng.below(u64::MAX).checked_rem(clients.len() as u64) {
                (self.perform)(Probe::new(clients[index as usize].clone(), task)).await;
            }
        }
    }
}
