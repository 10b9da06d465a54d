//! The waits between the storm and the final reads or the end of the run, which give the nodes time to recover.

use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures::future::join_all;
use stormglass_sim::activity::Activity;
use stormglass_sim::time::{sleep, timeout};

use super::driver::Driver;
use super::retry::{Backoff, Retry};
use super::{Participants, Phases, Server, participants};
use crate::recovery::PROBE_TIMEOUT;
use crate::story::context::evidence::stalls::FirstStall;

const READY_AGAIN: &str = "the nodes are ready again after the storm";

/// The time in which the servers must show that they are ready, once something else has missed its deadline.
const READINESS_TIMEOUT: Duration = Duration::from_secs(30);

/// While no write succeeds after the storm, clients take turns from `FULL_PACE` until `TURNS_TIME`. After that they work at
/// their ordinary pace again, because some servers need many requests to recover.
const FULL_PACE: Duration = Duration::from_secs(1);
const TURNS_TIME: Duration = Duration::from_secs(30);

/// The time for which nodes run after the storm, in a test without clients.
const CALM_WITHOUT_CLIENTS: Duration = Duration::from_secs(10);

/// How long the run continues after the last client has finished, if any node was restarted.
const CALM_AFTER_CLIENTS: Duration = Duration::from_secs(3);

/// The minimum time that a node gets to leave a crash loop, even if `deadline` is shorter.
const MIN_SETTLE_TIMEOUT: Duration = Duration::from_secs(40);

/// The number of writes after the recovery time that must fail before a run reports it. Fewer may fail by chance.
const MIN_LATE_WRITES: usize = 3;

const POLL: Duration = Duration::from_millis(100);

/// Returns whether any fault was injected, even a partition that has blocked no message, which `faults` omits.
pub(super) fn has_struck(activity: &Activity) -> bool {
    !activity.faults.is_empty() || activity.has_unnoticed_partition()
}

/// A node has failed, so the rest of the ending is skipped.
pub(super) struct NodeFailed;

impl Phases {
    /// Waits until the servers are ready, and then for the recovery time.
    pub(super) async fn recover(&self, participants: &Participants) -> Result<(), NodeFailed> {
        self.wait_until_ready_again(participants).await;
        self.idle_for(self.plan.recovery).await;
        self.settle(participants).await;
        if self.evidence.has_failed_node() { Err(NodeFailed) } else { Ok(()) }
    }

    pub(super) async fn wait_until_ready_again(&self, participants: &Participants) {
        self.wait_until_ready(&participants.servers, READY_AGAIN).await;
    }

    /// From now on, blames any stall on the servers that are not ready, since the rest probably waits for them.
    pub(super) fn blame_unready_servers(self: &Rc<Self>, participants: &Participants) {
        // The evidence must not own the phases or the servers, which own it.
        let (phases, servers) =
            (Rc::downgrade(self), Vec::from_iter(participants.servers.iter().map(Rc::downgrade)));
        self.evidence.find_first_stall_with(Box::new(move |claim| {
            let effect = (claim != READY_AGAIN).then(|| claim.to_owned());
            Box::pin(async move {
                let servers = Vec::from_iter(servers.iter().filter_map(Weak::upgrade));
                phases.upgrade()?.find_unready(&servers, &effect?).await
            })
        }));
    }

    async fn find_unready(&self, servers: &[Rc<dyn Server>], effect: &str) -> Option<FirstStall> {
        let servers = self.expected_to_be_ready(servers);
        let ready = join_all(servers.iter().map(|server| server.ready()));
        timeout(READINESS_TIMEOUT, ready).await.err()?;
        let witness = format!(
            "{}\nthe wait until {effect} has timed out, probably for that reason (`deadline` gives more time){}",
            participants::describe_obstacles(self.world, &servers),
            (self.last_lines)(&[])
        );
        Some(FirstStall { claim: READY_AGAIN, witness, stuck: participants::unready(self.world, &servers) })
    }

    /// Ends a test without clients: the nodes must become ready, and still be so after a while.
    pub(super) async fn recover_without_clients(&self, participants: &Participants) {
        self.wait_until_ready_again(participants).await;
        self.idle_for(CALM_WITHOUT_CLIENTS).await;
        self.watch_without_requests(participants).await;
        self.wait_until_ready(&participants.servers, "the nodes are still ready at the end").await;
    }

    /// Lets the nodes recover from the faults that struck while the clients ran.
    pub(super) async fn recover_after_clients(&self, participants: &Participants) {
        if self.world.activity(|activity| activity.restarts > 0) {
            sleep(CALM_AFTER_CLIENTS).await;
        }
        if self.world.activity(|activity| has_struck(activity) || activity.restarts > 0) {
            self.wait_until_ready_again(participants).await;
        }
    }

    /// Waits until every node that has failed runs stably again, or until the deadline.
    pub(super) async fn settle(&self, participants: &Participants) {
        let measure = async |retry: &mut Retry| {
            // Update the evidence about the servers' processes, which `is_recovering` reads.
            participants.servers.iter().for_each(|node| node.observe());
            let is_recovering = self.evidence.is_recovering();
            if is_recovering && !retry.is_overdue() {
                // An unfair schedule may be what delays the node.
                self.stage.use_fair_schedule();
            }
            is_recovering
        };
        let retry =
            Retry::new(self.world, self.plan.deadline.max(MIN_SETTLE_TIMEOUT), POLL, Backoff::Constant);
        retry.run(measure, |is_recovering| !is_recovering).await;
    }

    /// Returns whether a disk has lost data, or has failed and no operator helps. Many databases then refuse writes.
    pub(super) fn may_refuse_writes(&self, participants: &Participants) -> bool {
        let may_refuse =
            |node| self.faults.has_fault_that_explains_crash(node) && !self.faults.is_repaired(node);
        participants.server_nodes().any(|node| self.stage.is_damaged(node) || may_refuse(node))
    }

    /// Returns whether the clients' last writes have all failed, although they came after the recovery.
    pub(super) fn have_last_writes_failed(&self, participants: &Participants) -> bool {
        let (Some(answers), Some(storm_end)) = (&self.answers, self.storm_ended_at.get()) else {
            return false;
        };
        let is_late = |called: &&Duration| **called > storm_end + self.plan.recovery;
        let failed = answers.borrow().unacknowledged_writes.iter().filter(is_late).count();
        failed >= MIN_LATE_WRITES && !self.may_refuse_writes(participants)
    }

    /// Keeps the adapters working until a write succeeds, if their latest writes have failed. The recovery
    /// time only begins then, and `progress` is checked until then.
    pub(super) async fn wait_for_write(&self, participants: &Participants, driver: &Driver) {
        let Some(answers) = &self.answers else { return };
        let failed_writes = || answers.borrow().failed_writes;
        if failed_writes() == 0 || self.stage.context().is_rehearsal() || self.may_refuse_writes(participants)
        {
            return;
        }
        self.wait_until_ready_again(participants).await;
        let began = self.world.now();
        let acknowledged = async {
            let mut before = failed_writes();
            // Poll until the count of failed writes drops, which means that one was acknowledged.
            while before > 0
                && failed_writes() >= before
                && !self.stage.context().clients.waits_for_removed_steps(began)
            {
                before = failed_writes();
                sleep(POLL).await;
            }
        };
        let mut acknowledged = pin!(acknowledged);
        // The check `progress` needs clients that keep trying.
        if self.plan.progress.is_none() {
            driver.turns.begin_at(began + FULL_PACE);
        }
        if timeout(TURNS_TIME, &mut acknowledged).await.is_err() {
            driver.turns.end();
            _ = timeout(PROBE_TIMEOUT + self.plan.recovery - TURNS_TIME, acknowledged).await;
        }
    }
}
