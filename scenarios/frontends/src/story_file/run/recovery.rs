//! The phase after the storm, which gives the nodes time to show that they have recovered.

use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::verdict::Gap;
use stormglass_sim::time::{sleep, timeout};

use super::Run;
use super::adapter::{Damage, Workload};
use super::clients::Client;
use super::nodes::Node;
use crate::story_file::faults::RECOVERY;

/// The time for which nodes run after the storm, in a story without clients.
const CALM_WITHOUT_CLIENTS: Duration = Duration::from_secs(10);

/// How long the run continues after the last client has finished, if any node was restarted.
const CALM_AFTER_CLIENTS: Duration = Duration::from_secs(3);

/// The minimum time that a node gets to leave a crash loop, even if `deadline` is shorter.
const MIN_SETTLE_TIMEOUT: Duration = Duration::from_secs(40);

/// How long to wait for a successful write after the storm, on top of the story's `recovery` time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of consecutive writes that must fail before the run reports that no write succeeded
/// after the storm. Fewer may fail by chance.
const MIN_FAILED_WRITES: usize = 20;

/// Like `MIN_FAILED_WRITES`, but counts only writes issued after the recovery time. It is lower
/// because no fault can explain their failure.
const MIN_LATE_WRITES: usize = 3;

const POLL: Duration = Duration::from_millis(100);
const READY_AGAIN: &str = "the nodes are ready again after the storm";

impl Run {
    fn recovery_time(&self) -> Duration {
        self.setup.storm.as_ref().map_or(RECOVERY, |storm| storm.recovery)
    }

    /// Lets the nodes recover before the final reads and the final clients.
    pub(super) async fn recover_for_final_phase(&self, nodes: &[Rc<Node>]) {
        self.wait_until_ready(nodes, READY_AGAIN).await;
        sleep(self.recovery_time()).await;
        self.settle(nodes).await;
    }

    /// Ends a story without clients: waits until the nodes are ready, lets them run for a while,
    /// and checks that they are still ready.
    pub(super) async fn recover_without_clients(&self, nodes: &[Rc<Node>]) {
        self.wait_until_ready(nodes, READY_AGAIN).await;
        sleep(CALM_WITHOUT_CLIENTS).await;
        self.wait_until_ready(nodes, "the nodes are still ready at the end").await;
    }

    /// Lets the nodes recover from the faults that struck while the clients ran.
    pub(super) async fn recover_after_clients(&self, nodes: &[Rc<Node>]) {
        if self.world.activity(|activity| activity.restarts > 0) {
            sleep(CALM_AFTER_CLIENTS).await;
        }
        if self.world.activity(|it| !it.faults.is_empty() || it.has_unnoticed_partition() || it.restarts > 0)
        {
            self.wait_until_ready(nodes, READY_AGAIN).await;
        }
    }

    /// Waits until every node that has failed runs stably again, or until the deadline.
    pub(super) async fn settle(&self, nodes: &[Rc<Node>]) {
        let deadline = self.world.now() + self.setup.deadline.max(MIN_SETTLE_TIMEOUT);
        loop {
            nodes.iter().for_each(|node| node.observe());
            if !self.stage.is_recovering() || self.world.now() >= deadline {
                return;
            }
            self.stage.use_fair_schedule();
            sleep(POLL).await;
        }
    }

    /// Returns whether a disk has failed. Many databases then refuse writes on purpose.
    fn may_refuse_writes(&self, nodes: &[Rc<Node>]) -> bool {
        nodes.iter().any(|node| self.stage.is_damaged(node.id) || self.world.had_disk_fault(node.id))
    }

    /// Returns whether the clients' last writes have all failed, although they came after the recovery.
    pub(super) fn have_last_writes_failed(&self, nodes: &[Rc<Node>]) -> bool {
        let Some((log, storm_end)) = self.log.as_ref().zip(self.storm_ended_at.get()) else { return false };
        let is_late = |called: &&Duration| **called > storm_end + self.recovery_time();
        let failed = log.answers.borrow().writes_in_vain.iter().filter(is_late).count();
        failed >= MIN_LATE_WRITES && !self.may_refuse_writes(nodes)
    }

    /// Keeps the adapters working until a write succeeds, if their latest writes have failed. Final
    /// reads alone would not notice a system that stays read-only.
    pub(super) async fn wait_for_write(&self, nodes: &[Rc<Node>]) {
        let Some(log) = &self.log else { return };
        let failed_writes = || log.answers.borrow().failed_writes;
        if failed_writes() == 0 || self.may_refuse_writes(nodes) {
            return;
        }
        self.wait_until_ready(nodes, READY_AGAIN).await;
        let acknowledged = async {
            let mut before = failed_writes();
            // Poll until the count of failed writes drops, which means that one was acknowledged.
            while before > 0 && failed_writes() >= before {
                before = failed_writes();
                sleep(POLL).await;
            }
        };
        let has_timed_out = timeout(WRITE_TIMEOUT + self.recovery_time(), acknowledged).await.is_err();
        if has_timed_out && log.answers.borrow().first_write.is_some() && failed_writes() >= MIN_FAILED_WRITES
        {
            self.stage.evidence(|evidence| evidence.add_gap(Gap::NoWriteAfterRecovery));
        }
    }

    /// Tells the adapters to make their final reads. Returns whether at least one adapter completed
    /// all of its reads.
    pub(super) async fn read_finally(
        &self,
        nodes: &[Rc<Node>],
        clients: &[Client],
        workload: &Workload,
    ) -> bool {
        let damaged = |nodes: &[Rc<Node>]| nodes.iter().filter(|node| self.stage.is_damaged(node.id)).count();
        let mut tables = nodes.chunk_by(|one, next| one.member.host.group == next.member.host.group);
        let lost = tables.find(|table| 2 * damaged(table) >= table.len());
        workload.finish(match lost {
            Some(_) => Damage::HalfOrMore,
            None if damaged(nodes) > 0 => Damage::Minority,
            None => Damage::None,
        });
        // The deadline applies to each read separately, because there may be many keys.
        while !clients.iter().all(Client::has_ended) {
            let before = workload.final_reads.get();
            let has_progress =
                || workload.final_reads.get() > before || clients.iter().all(Client::has_ended);
            self.wait_for_clients(clients, &has_progress).await;
        }
        if let Some(table) = lost.filter(|_| !workload.has_final_reads.get()) {
            let role = table[0].member.host.group.clone();
            self.stage.evidence(|evidence| evidence.add_gap(Gap::LostToDamage { role }));
        }
        workload.has_final_reads.get()
    }
}
