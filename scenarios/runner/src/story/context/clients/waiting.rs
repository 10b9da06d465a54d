//! Waits for clients and conditions on behalf of `Stage`, and reports a liveness violation at the timeout. It also
//! gives the programs time to finish after the story's function has returned.
//!
//! An unfair schedule may delay any event, so a timeout only counts under a fair one.

use std::future::poll_fn;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, Schedule};

use super::ClientTracker;
use crate::outcome::verdict::Expectation;
use crate::outcome::{Failure, Verdict, Violation};
use crate::support::span;

/// Virtual time between two evaluations of a condition that a story waits for.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The longest sleep before a wait for clients checks them again. A wake-up can be missed: a finishing client wakes
/// only one task, and declaring that a client runs indefinitely wakes none.
const LONGEST_SLEEP: Duration = Duration::from_millis(500);

/// The virtual time for clients to finish and for servers to recover after the story's function has returned.
const DEADLINE: Duration = Duration::from_secs(60);

/// How long programs keep running after the recovery, so that clients check the answers they got.
const GRACE: Duration = Duration::from_secs(1);

/// What a story waits for.
#[derive(Clone, Copy)]
enum WaitGoal<'a> {
    Clients,
    Condition(&'a dyn Fn() -> bool),
}

impl ClientTracker {
    /// Switches to the default schedule, which is fair. Returns whether that has changed anything.
    pub(crate) fn use_fair_schedule(&self) -> bool {
        let replaced = self.world.default_schedule();
        if replaced {
            self.state.borrow_mut().timeouts_from = self.world.now();
        }
        replaced
    }

    /// Restarts the timeouts of all waits after `pause`, in which clients do nothing on purpose.
    pub(crate) fn postpone_timeouts(&self, pause: Duration) {
        let state = &mut *self.state.borrow_mut();
        state.timeouts_from = state.timeouts_from.max(self.world.now() + pause);
    }

    /// Restarts the timeout of a wait for the clients after this pause of one of them.
    pub(crate) fn note_client_pause(&self, pause: Duration) {
        let state = &mut *self.state.borrow_mut();
        state.paused_until = state.paused_until.max(self.world.now() + pause);
    }

    /// The box keeps the code of this future out of the user's crate.
    pub(crate) fn await_all(&self, within: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let (describe, none_stuck) = (|| self.describe_unfinished(), Vec::new);
            self.wait_for(within, "every client finishes", WaitGoal::Clients, &describe, &none_stuck).await;
        })
    }

    /// The non-generic body of [`converges`](crate::Stage::converges), so that it is compiled once. `stuck`
    /// names the processes that keep `condition` from holding.
    pub async fn wait_until(
        &self,
        within: Duration,
        claim: &str,
        condition: &dyn Fn() -> bool,
        describe: &dyn Fn() -> String,
        stuck: &dyn Fn() -> Vec<String>,
    ) {
        self.wait_for(within, claim, WaitGoal::Condition(condition), describe, stuck).await;
    }

    /// Polls until the goal is reached. After `within`, it ends the run with a violation of `claim`.
    async fn wait_for(
        &self,
        within: Duration,
        claim: &str,
        goal: WaitGoal<'_>,
        describe: &dyn Fn() -> String,
        stuck: &dyn Fn() -> Vec<String>,
    ) {
        let start = self.world.now();
        // The timeout restarts when the schedule becomes fair, which a concurrent wait may also cause.
        let waited = || {
            let state = self.state.borrow();
            let paused_until = if let WaitGoal::Clients = goal { state.paused_until } else { start };
            self.world.now().saturating_sub(start.max(state.timeouts_from).max(paused_until))
        };
        while !self.has_reached(goal) {
            // At the timeout, an unfair schedule is replaced and the wait continues. Under a fair one, the run ends.
            if waited() >= within && !self.use_fair_schedule() {
                let mut parts = vec![describe()];
                parts.extend(self.world.errors());
                let mut witness = parts.join("; ");
                if !waited().is_zero() {
                    witness = format!("after waiting {}: {witness}", span(waited()));
                }
                self.evidence.stall(claim, witness, &stuck()).await;
            }
            self.sleep_until_next_poll(goal, within.saturating_sub(waited())).await;
        }
        let took = waited();
        let mut state = self.state.borrow_mut();
        state.longest_wait = state.longest_wait.max(Some(took));
    }

    fn has_reached(&self, goal: WaitGoal<'_>) -> bool {
        match goal {
            WaitGoal::Clients => {
                self.state.borrow().unfinished_tasks().next().is_none()
                    && self.unfinished_processes().is_empty()
            }
            WaitGoal::Condition(condition) => condition(),
        }
    }

    /// Sleeps for whole poll intervals: one, or as many as pass until a client ends or `left` has elapsed.
    async fn sleep_until_next_poll(&self, goal: WaitGoal<'_>, left: Duration) {
        let began = self.world.now();
        if matches!(goal, WaitGoal::Clients) && self.skips_polls() {
            let clients = poll_fn(|cx| self.state.borrow_mut().poll_clients(cx));
            _ = timeout(left.min(LONGEST_SLEEP), clients).await;
        }
        let slept = self.world.now() - began;
        let polls = slept.as_nanos().div_ceil(POLL_INTERVAL.as_nanos()).max(1);
        sleep(POLL_INTERVAL * polls as u32 - slept).await;
    }

    /// Returns whether a wait may sleep through the polls at which nothing can have changed. Under the schedule
    /// `Asynchronous` it may not: each poll is an event there, and skipping one would hide some orders of events.
    fn skips_polls(&self) -> bool {
        self.setup.random.get().schedule != Schedule::Asynchronous
    }

    /// Waits in turn for the roles to become clear, for the clients to finish, and for the servers to recover. `limit`
    /// is the virtual time at which the whole run must end.
    pub(crate) async fn finish(&self, limit: Duration) {
        // A process without a role may still turn out to be a server or a client, or reach its assertions.
        let is_undetermined = |node| !self.has_listened(node);
        self.wait_while(DEADLINE, limit, &|| self.running(Expectation::Unknown).any(is_undetermined)).await;
        self.wait_while(DEADLINE, limit, &|| self.may_have_datagram_client()).await;
        self.await_story_clients(limit).await;
        self.await_all(DEADLINE).await;
        let is_starting = |node| self.has_listened(node) && !self.world.is_listening(node);
        let is_recovering = || self.awaits_answer() || self.running(Expectation::Server).any(is_starting);
        self.wait_while(DEADLINE, limit, &is_recovering).await;
        if self.world.all_nodes().next().is_some() {
            self.let_run_for(GRACE, limit).await;
        }
    }

    /// Returns whether the story has checked nothing and has no client, but several nodes without a role still run. One
    /// of them is then probably a client that looks like a server, because it has a socket for datagrams.
    fn may_have_datagram_client(&self) -> bool {
        !self.evidence.has_claim()
            && self.running(Expectation::Unknown).count() > 1
            && self.running(Expectation::Unknown).any(|node| !self.world.has_ever_listened(node))
            && self.client_nodes().next().is_none()
    }

    /// Waits for the clients that the story has added to a cluster test. A client that loops indefinitely looks
    /// stuck, so the run is undecided unless the story says which is meant.
    async fn await_story_clients(&self, limit: Duration) {
        let clients = self.state.borrow().story_clients.clone();
        let is_busy = |node: &NodeId| self.is_running_as(*node, Expectation::Job);
        self.wait_while(DEADLINE, limit, &|| clients.iter().any(is_busy)).await;
        for node in clients.into_iter().filter(is_busy) {
            self.mark_indefinite(node);
            let witness = format!(
                "{} still runs after the cluster test\nif it is not meant to finish, call `stage.runs_indefinitely` \
                 for it; if it must, await `stage.clients_finish` after `run`",
                self.world.name(node)
            );
            let violation = Violation::new("unfinished client", "every client finishes", witness);
            self.evidence.add_final_check(|| vec![Failure::new(Verdict::Undecided, violation)]);
        }
    }

    /// Waits as [`wait_while`](Self::wait_while) does for a condition that stays true.
    async fn let_run_for(&self, duration: Duration, limit: Duration) {
        if !self.skips_polls() || self.world.now() + duration > limit {
            return self.wait_while(duration, limit, &|| true).await;
        }
        self.use_fair_schedule();
        // `wait_while` also stops one interval before its deadline.
        sleep(duration - POLL_INTERVAL).await;
    }

    /// Waits while a condition is true, but at most for `timeout`, and never beyond the run's limit.
    async fn wait_while(&self, timeout: Duration, limit: Duration, condition: &dyn Fn() -> bool) {
        let deadline = limit.min(self.world.now() + timeout);
        while self.world.now() + POLL_INTERVAL < deadline && condition() {
            self.use_fair_schedule();
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) fn longest_wait(&self) -> Option<Duration> {
        self.state.borrow().longest_wait
    }
}
