//! How a story waits for its clients and for conditions.

use std::future::poll_fn;
use std::time::Duration;

use stormglass_sim::Schedule;
use stormglass_sim::time::{sleep, timeout};

use super::stage::Stage;
use crate::support::units::span;

/// Virtual time between two evaluations of a condition that a story waits for.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The longest time for which a story relies on being woken by a client. The end of a client wakes only one task, and
/// none is woken if the story declares that the client runs indefinitely.
const LONGEST_SLEEP: Duration = Duration::from_millis(500);

/// What a story waits for.
#[derive(Clone, Copy)]
enum Goal<'a> {
    Clients,
    Condition(&'a dyn Fn() -> bool),
}

impl Stage {
    /// Waits until every client has finished. If that takes longer than `within`, the run fails
    /// with a liveness violation that lists the unfinished clients and their pending operations.
    /// From [edition](crate::Story::edition) 2 on, it also waits for clients that are processes.
    pub async fn clients_finish(&self, within: Duration) {
        self.wait_for(within, "every client finishes", Goal::Clients, &|| self.unfinished(), &Vec::new).await;
    }

    /// Waits until `condition` holds; after `within` the run is a liveness violation whose witness is what
    /// `describe` returns. The timeout counts only under a fair schedule: an unfair one is replaced first,
    /// and the timeout restarts.
    pub async fn converges(
        &self,
        within: Duration,
        claim: &str,
        condition: impl Fn() -> bool,
        describe: impl Fn() -> String,
    ) {
        self.wait_until(within, claim, &condition, &describe, &Vec::new).await;
    }

    /// The non-generic body of [`converges`](Stage::converges), so that it is compiled once. `stuck`
    /// names the processes that keep `condition` from holding.
    #[doc(hidden)]
    pub async fn wait_until(
        &self,
        within: Duration,
        claim: &str,
        condition: &dyn Fn() -> bool,
        describe: &dyn Fn() -> String,
        stuck: &dyn Fn() -> Vec<String>,
    ) {
        self.wait_for(within, claim, Goal::Condition(condition), describe, stuck).await;
    }

    async fn wait_for(
        &self,
        within: Duration,
        claim: &str,
        goal: Goal<'_>,
        describe: &dyn Fn() -> String,
        stuck: &dyn Fn() -> Vec<String>,
    ) {
        let start = self.world().now();
        // Another wait may have replaced the schedule that was not fair.
        let waited = || self.world().now().saturating_sub(start.max(self.record.borrow().fair_from));
        while !self.has_reached(goal) {
            if waited() >= within && !self.use_fair_schedule() {
                let mut parts = vec![describe()];
                parts.extend(self.world().errors());
                let delay = if waited().is_zero() {
                    String::new()
                } else {
                    format!("after waiting {}: ", span(waited()))
                };
                let witness = delay + &parts.join("; ");
                self.stall(claim, witness, &stuck()).await;
            }
            self.next_poll(goal, within.saturating_sub(waited())).await;
        }
        let took = waited();
        let mut record = self.record.borrow_mut();
        record.converged = Some(record.converged.unwrap_or_default().max(took));
    }

    fn has_reached(&self, goal: Goal<'_>) -> bool {
        match goal {
            Goal::Clients => {
                self.record.borrow().have_clients_returned() && self.unfinished_programs().is_empty()
            }
            Goal::Condition(condition) => condition(),
        }
    }

    /// Sleeps until the next poll that can find a goal reached, or the time `left` used up.
    async fn next_poll(&self, goal: Goal<'_>, left: Duration) {
        let began = self.world().now();
        if matches!(goal, Goal::Clients) && self.skips_polls() {
            let clients = poll_fn(|cx| self.record.borrow_mut().poll_clients(cx));
            _ = timeout(left.min(LONGEST_SLEEP), clients).await;
        }
        let slept = self.world().now() - began;
        let polls = slept.as_nanos().div_ceil(POLL_INTERVAL.as_nanos()).max(1);
        sleep(POLL_INTERVAL * polls as u32 - slept).await;
    }

    /// Returns whether polls that cannot end a wait are left out. Each is an event that a schedule may reorder, so plain
    /// stories of edition 1, older findings and exhaustive searches keep them, and with them their runs.
    pub(super) fn skips_polls(&self) -> bool {
        let record = self.record.borrow();
        record.roles.rules.covers_native_nodes()
            && record.rules.switches().skips_polls
            && record.course.schedule != Schedule::Asynchronous
    }
}
