//! The end of a test with generated operations: the final reads and the probes. Some seeds then restart all servers,
//! and repeat these.

use std::rc::Rc;

use super::driver::{GroupDamage, ProbeLog};
use super::recovery::NodeFailed;
use super::{ClusterFrontEnd, Driver, Participants, Phases, Server, StartedClient};
use crate::faults::plan::ending::FinalRestart;
use crate::faults::topology::is_majority;
use crate::outcome::{Capability, Doubt, Health, Measurement, MissingEvidence, RequestKind, WorkingShare};
use crate::recovery::PartialOutages;

/// The parts of a run that each step of its ending needs.
pub(super) struct Ending<'a> {
    pub(super) phases: &'a Phases,
    pub(super) participants: &'a Participants,
    pub(super) driver: &'a Driver,
    pub(super) front_end: &'a dyn ClusterFrontEnd,
}

impl Ending<'_> {
    /// Examines the recovered cluster, and ends the clients.
    pub(super) async fn run(&self) -> Result<(), NodeFailed> {
        if self.front_end.has_final_checks() {
            self.examine_probes_first().await?;
        } else {
            self.examine_reads_first().await?;
        }
        self.driver.dismiss();
        if !self.participants.clients.iter().all(StartedClient::has_ended) {
            self.phases.clients_finish(&self.participants.clients).await;
        }
        Ok(())
    }

    /// The usual order, because a probe's write could overwrite a lost value.
    async fn examine_reads_first(&self) -> Result<(), NodeFailed> {
        if self.recover_and_read().await? != Health::Healthy {
            return Ok(());
        }
        let (restart, is_watched) = (self.take_restart(), self.phases.draws_watch());
        if restart.is_some() || self.needs_checked_probes(is_watched) {
            self.reopen_history();
            // Probe before the restart, which would release a leaked lock.
            let health = self.probe(ProbeLog::InHistory, is_watched).await;
            if health != Health::Broken {
                self.seek_second_leader().await;
                if let Some(restart) = restart {
                    self.restart(&restart).await?;
                }
            }
            // The probes have written, so the history needs new final reads in any case.
            if self.recover_and_read().await? != Health::Healthy || health == Health::Broken {
                return Ok(());
            }
        }
        // A probe may end the run, so close the history first.
        self.phases.set_history_complete(true);
        self.probe(ProbeLog::InTrace, false).await;
        Ok(())
    }

    /// The order for a test with final checks. These must see no write that the history lacks, and may shut the
    /// servers down.
    async fn examine_probes_first(&self) -> Result<(), NodeFailed> {
        self.phases.recover(self.participants).await?;
        let mut health = self.probe_and_read(self.phases.draws_watch()).await?;
        if health == Health::Healthy
            && let Some(restart) = self.take_restart()
        {
            self.reopen_history();
            self.restart(&restart).await?;
            self.phases.recover(self.participants).await?;
            health = self.probe_and_read(false).await?;
        }
        if health == Health::Healthy {
            self.phases.set_history_complete(true);
        }
        Ok(())
    }

    /// Returns whether the probes must enter the history, and so need final reads of their own.
    fn needs_checked_probes(&self, is_watched: bool) -> bool {
        // A fixed sequence of faults never ends with a restart, so it needs another reason to read twice.
        let is_sequence = self.phases.plan.expects_faults && self.front_end.weather().is_none();
        (is_watched || is_sequence && self.has_one_writer()) && self.front_end.is_history_valid()
    }

    async fn probe_and_read(&self, is_watched: bool) -> Result<Health, NodeFailed> {
        self.phases.expect_recovery();
        let of_probes = self.probe(ProbeLog::InHistory, is_watched).await;
        self.seek_second_leader().await;
        let of_reads = self.recover_and_read().await?;
        Ok(if of_probes == Health::Broken { of_probes } else { of_reads })
    }

    /// Gives the servers time to recover, makes a round of final reads, and compares the replicas. Some systems repair
    /// a replica only when it is read, so the comparison comes last.
    async fn recover_and_read(&self) -> Result<Health, NodeFailed> {
        let Self { phases, participants, .. } = *self;
        phases.recover(participants).await?;
        phases.expect_recovery();
        let read_again = async || {
            if !self.front_end.is_history_valid() || phases.recover(participants).await.is_err() {
                return Health::NoEvidence;
            }
            self.reopen_history();
            self.read_round().await
        };
        Ok(match self.read_round().await {
            Health::Healthy => phases.converge(participants, read_again).await,
            other => other,
        })
    }

    /// Returns the planned restart, unless the history is already invalid. The restart could repair the damage.
    fn take_restart(&self) -> Option<FinalRestart> {
        let restart = self.phases.faults.take_final_restart()?;
        if self.front_end.is_quiet() || !self.front_end.is_history_valid() { None } else { Some(restart) }
    }

    /// Prepares the history for another round of final reads. Those already made then count as ordinary reads. The
    /// check looks only at each client's last reads, so call this only if the history is valid so far.
    fn reopen_history(&self) {
        self.phases.answers.iter().for_each(|answers| answers.borrow_mut().final_from = None);
        self.front_end.reopen_history();
    }

    /// Restarts the servers batch by batch.
    async fn restart(&self, restart: &FinalRestart) -> Result<(), NodeFailed> {
        self.phases.world.note("the servers restart, and the final reads are repeated");
        for (index, batch) in restart.batches.iter().enumerate() {
            if index > 0 {
                self.wait_for_answers().await;
                self.phases.recover(self.participants).await?;
            }
            // A program has asked for a period without faults.
            if self.front_end.is_quiet() {
                break;
            }
            self.phases.faults.restart_finally(restart, batch).await;
        }
        Ok(())
    }

    /// Has the adapters perform one round of final reads. The result is `Healthy` if any has read everything.
    async fn read_round(&self) -> Health {
        let Self { phases, participants, driver, .. } = *self;
        let is_damaged = |server: &&Rc<dyn Server>| phases.stage.is_damaged(server.id());
        let damaged = |servers: &[Rc<dyn Server>]| servers.iter().filter(is_damaged).count();
        let mut members = participants.servers.clone();
        members.retain(|server| !phases.faults.is_kept_down(server.id()));
        let lacks_quorum =
            |group: &Vec<Rc<dyn Server>>| !is_majority(group.len() - damaged(group), group.len());
        let lost_group = Participants::groups(&members).find(lacks_quorum);
        driver.must_all_read.set(phases.must_all_read());
        driver.begin_reads(match lost_group {
            Some(_) => GroupDamage::HalfOrMore,
            None if damaged(&participants.servers) > 0 => GroupDamage::Minority,
            None => GroupDamage::None,
        });
        // Until all clients have read, the run may end for waiting longer than its own rehearsal would.
        let share = WorkingShare::Only(participants.clients.len());
        let not_all = Measurement { capability: Capability::Clients(RequestKind::Read), share };
        let index_of_doubt = phases.evidence.examination().doubts.len();
        phases.evidence.raise([Doubt::Shortfall(not_all)]);
        let is_done = |client: &StartedClient| client.has_ended() || !driver.is_reading(&client.name);
        let is_over = || participants.clients.iter().all(is_done);
        // The deadline applies to each read separately, because there may be many keys.
        while !is_over() {
            let before = driver.final_reads.get();
            let busy = || participants.clients.iter().filter(|client| !is_done(client)).cloned().collect();
            phases.wait_for_clients(&busy, &|| driver.final_reads.get() > before || is_over()).await;
        }
        if !driver.has_skipped_reads.take() || phases.plan.strictness.policy() == PartialOutages::Warn {
            phases.evidence.examination().doubts.remove(index_of_doubt);
        }
        if driver.has_any_read() {
            return Health::Healthy;
        }
        if let Some(group) = lost_group {
            phases.evidence.add_gap(MissingEvidence::LostToDamage { role: group[0].group().to_owned() });
        }
        Health::NoEvidence
    }
}
