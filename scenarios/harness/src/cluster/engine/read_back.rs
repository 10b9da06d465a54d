//! The end of a test with generated operations: the recovery, the final reads and the probes. Some seeds then
//! restart all servers, and repeat these. `Phases::run` calls it after the storm.
//!
//! The probes follow the reads, because a write can repair a stale replica or overwrite a lost value. They
//! precede the restart, which would release a leaked lock.

use std::rc::Rc;

use stormglass_sim::time::sleep;

use super::driver::{GroupDamage, ProbeLog};
use super::{ClusterFrontEnd, Driver, Participants, Phases, Server, StartedClient};
use crate::faults::plan::ending::FinalRestart;
use crate::faults::topology::is_majority;
use crate::outcome::{Capability, Measurement, MissingEvidence, RequestKind, WorkingShare};
use crate::recovery::PartialOutages;

impl Phases {
    /// Runs rounds of recovery, final reads, convergence and probes: one round, and another after a final restart.
    /// Returns whether everything was read, or `None` if a node has failed.
    pub(super) async fn read_back(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) -> Option<bool> {
        // Without a driver, no operations are generated, so there are no final reads to make.
        let Some(driver) = &participants.driver else {
            self.recover(participants).await?;
            self.converge(participants, async || true).await;
            return Some(true);
        };
        // A test with final checks is probed before the final reads. Later probes would make writes that the checks see
        // but the history lacks, and the checks may shut the servers down.
        let probes_first = front_end.has_final_checks();
        let read_again = async || {
            // The check looks only at each client's last reads, so another round could hide a violation in this one.
            if !front_end.is_history_valid() || self.recover(participants).await.is_none() {
                return false;
            }
            self.reopen_history(front_end);
            self.read_round(participants, driver).await
        };
        let mut has_recovered = true;
        loop {
            if probes_first && has_recovered {
                self.recover(participants).await?;
                self.expect_recovery();
                has_recovered = self.probe(participants, driver, front_end, ProbeLog::InHistory).await;
            }
            self.recover(participants).await?;
            self.expect_recovery();
            // Some systems repair a replica only when it is read, so the comparison follows the reads.
            let has_converged =
                self.read_round(participants, driver).await && self.converge(participants, read_again).await;
            if !has_converged || !has_recovered {
                break;
            }
            // Skip the restart if the history is already invalid. The restart could repair the damage, and the check
            // looks only at each client's last reads.
            let mut restart = self.faults.take_final_restart();
            if restart.is_some() && (front_end.is_quiet() || !front_end.is_history_valid()) {
                restart = None;
            }
            // Unless a restart follows, mark the history as complete now, because a probe may end the run.
            self.set_history_complete(restart.is_none());
            if restart.is_some() {
                self.reopen_history(front_end);
            }
            if !probes_first {
                let log = if restart.is_some() { ProbeLog::InHistory } else { ProbeLog::InTrace };
                has_recovered = self.probe(participants, driver, front_end, log).await;
            }
            let Some(restart) = restart else { break };
            // If the probes have failed, the restart is skipped. The reopened history still needs its final reads.
            if has_recovered {
                self.restart(participants, driver, front_end, &restart).await?;
            }
        }
        driver.dismiss();
        if !participants.clients.iter().all(StartedClient::has_ended) {
            self.clients_finish(&participants.clients).await;
        }
        Some(driver.has_any_read())
    }

    /// Prepares the history for another round of final reads. Those already made then count as ordinary reads.
    fn reopen_history(&self, front_end: &dyn ClusterFrontEnd) {
        self.answers.iter().for_each(|answers| answers.borrow_mut().final_from = None);
        front_end.reopen_history();
    }

    /// Waits until the servers are ready, and then for the recovery time. Returns `None` if a node has failed.
    async fn recover(&self, participants: &Participants) -> Option<()> {
        self.wait_until_ready_again(participants).await;
        sleep(self.plan.recovery).await;
        self.settle(participants).await;
        (!self.evidence.has_failed_node()).then_some(())
    }

    /// Restarts the servers batch by batch. Returns `None` if a node has failed.
    async fn restart(
        &self,
        participants: &Participants,
        driver: &Driver,
        front_end: &dyn ClusterFrontEnd,
        restart: &FinalRestart,
    ) -> Option<()> {
        self.world.note("the servers restart, and the final reads are repeated");
        for (index, batch) in restart.batches.iter().enumerate() {
            if index > 0 {
                self.wait_for_answers(driver, front_end).await;
                self.recover(participants).await?;
            }
            // A program has asked for a period without faults.
            if front_end.is_quiet() {
                break;
            }
            self.faults.restart_finally(restart, batch).await;
        }
        Some(())
    }

    /// Has the adapters perform one round of final reads. Returns whether any has read everything.
    async fn read_round(&self, participants: &Participants, driver: &Driver) -> bool {
        let is_damaged = |server: &&Rc<dyn Server>| self.stage.is_damaged(server.id());
        let damaged = |servers: &[Rc<dyn Server>]| servers.iter().filter(is_damaged).count();
        let mut members = participants.servers.clone();
        members.retain(|server| !self.faults.is_kept_down(server.id()));
        let lacks_quorum =
            |group: &Vec<Rc<dyn Server>>| !is_majority(group.len() - damaged(group), group.len());
        let lost_group = Participants::groups(&members).find(lacks_quorum);
        driver.must_all_read.set(self.must_all_read());
        driver.begin_reads(match lost_group {
            Some(_) => GroupDamage::HalfOrMore,
            None if damaged(&participants.servers) > 0 => GroupDamage::Minority,
            None => GroupDamage::None,
        });
        let is_done = |client: &StartedClient| client.has_ended() || !driver.is_reading(&client.name);
        let is_over = || participants.clients.iter().all(is_done);
        // The deadline applies to each read separately, because there may be many keys.
        while !is_over() {
            let before = driver.final_reads.get();
            let busy = || participants.clients.iter().filter(|client| !is_done(client)).cloned().collect();
            self.wait_for_clients(&busy, &|| driver.final_reads.get() > before || is_over()).await;
        }
        // Record that not all clients could read, so that the run is compared with the rehearsal.
        if driver.has_skipped_reads.take() && self.plan.strictness.policy() != PartialOutages::Warn {
            let share = WorkingShare::Only(participants.clients.len());
            let found = Measurement { capability: Capability::Clients(RequestKind::Read), share };
            self.evidence.add_shortfalls([found]);
        }
        if let Some(group) = lost_group
            && !driver.has_any_read()
        {
            self.evidence.add_gap(MissingEvidence::LostToDamage { role: group[0].group().to_owned() });
        }
        driver.has_any_read()
    }
}
