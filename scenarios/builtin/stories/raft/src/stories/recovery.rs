//! What a cluster must reach once the faults have ended.

use std::cell::Cell;
use std::time::Duration;

use futures::future::pending;
use stormglass_raft::server::Status;
use stormglass_sim::time::{sleep, timeout};

use super::checksum_machine::command;
use super::cluster::RaftCluster;

/// How long terms must stay equal before a cluster counts as stable: several election timeouts.
const QUIET: Duration = Duration::from_millis(1500);

impl RaftCluster {
    /// Waits until one of these servers leads. Returns the leader of the highest term.
    pub async fn elected(&self, among: &[usize], within: Duration) -> usize {
        let standing = || self.standing(among);
        self.stage.converges(within, "a leader is elected", || self.leader(among).is_some(), standing).await;
        match self.leader(among) {
            Some(leader) => leader,
            None => pending().await,
        }
    }

    /// Waits until one of these servers leads and the others follow it, with all entries applied. Returns the
    /// leader.
    pub async fn agree(&self, core: &[usize], within: Duration) -> usize {
        let standing = || self.standing(core);
        let claim = "the servers agree under one leader";
        self.stage.converges(within, claim, || self.agreed(core).is_some(), standing).await;
        match self.agreed(core) {
            Some(leader) => leader,
            None => pending().await,
        }
    }

    fn agreed(&self, core: &[usize]) -> Option<usize> {
        let leader = self.leader(core)?;
        let Status { id: leader_id, term, last_index, configuration, .. } = self.status(leader)?;
        let follows = |at: usize| {
            let id = self.servers[at].id;
            let is_member = configuration.voters.contains(&id) || configuration.learners.contains(&id);
            let behind = |status: Status| {
                (status.term, status.leader) != (term, Some(leader_id))
                    || (status.commit, status.applied, status.last_index)
                        != (last_index, last_index, last_index)
                    || status.leads && at != leader
            };
            !is_member || self.status(at).is_some_and(|status| !behind(status))
        };
        core.iter().all(|&at| follows(at)).then_some(leader)
    }

    /// Waits until one of these servers leads and commits a command.
    pub(crate) async fn commits(&self, core: &[usize], within: Duration) {
        self.stage.use_fair_schedule();
        let start = self.world.now();
        let left = || within.saturating_sub(self.world.now().saturating_sub(start));
        loop {
            let leader = self.elected(core, left()).await;
            let queue = self.servers[leader].queue.clone();
            let value = command(self.fresh(), 0);
            if timeout(Duration::from_secs(2), queue.submit(value)).await.is_ok_and(|done| done.is_ok()) {
                break;
            }
            if left().is_zero() {
                self.stalled("a proposal commits", core).await;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until these servers, which are all connected, have recovered: a leader commits a command, all
    /// have applied the same entries, and terms stop rising.
    pub(crate) async fn settle(&self, core: &[usize], within: Duration) {
        self.stage.use_fair_schedule();
        let start = self.world.now();
        let left = || within.saturating_sub(self.world.now().saturating_sub(start));
        self.commits(core, within).await;
        self.agree(core, left().max(QUIET)).await;
        self.quiet(core, left()).await;
        self.agree(core, left().max(QUIET)).await;
    }

    /// Waits until terms stop rising at these servers. A server that was removed from the configuration may
    /// campaign forever, and is ignored.
    pub(crate) async fn quiet(&self, core: &[usize], within: Duration) {
        self.stage.use_fair_schedule();
        let highest = || {
            let leader = self.leader(core).and_then(|leader| self.status(leader));
            let is_member = |id| {
                leader.as_ref().is_none_or(|Status { configuration: members, .. }| {
                    members.voters.contains(&id) || members.learners.contains(&id)
                })
            };
            let members = core.iter().filter_map(|&at| self.status(at)).filter(|status| is_member(status.id));
            members.map(|status| status.term).max()
        };
        let last = Cell::new((highest(), self.world.now()));
        let start = self.world.now();
        loop {
            sleep(Duration::from_millis(50)).await;
            let now = self.world.now();
            if last.get().0 != highest() {
                last.set((highest(), now));
            }
            if now.saturating_sub(last.get().1) >= QUIET {
                return;
            }
            if now.saturating_sub(start) > within + QUIET {
                self.stalled("terms stop rising", core).await;
            }
        }
    }

    /// Fails the run, because something that `claim` requires has not happened in time.
    pub async fn stalled(&self, claim: &str, core: &[usize]) {
        self.stage.converges(Duration::ZERO, claim, || false, || self.standing(core)).await;
    }

    /// Describes the state of each of these servers.
    pub fn standing(&self, among: &[usize]) -> String {
        let line = |&at: &usize| match self.status(at) {
            None => format!("s{} is down", self.servers[at].id),
            Some(status) => {
                let role = match (status.leads, status.leader) {
                    (true, _) => "leader".to_owned(),
                    (false, Some(leader)) => format!("follower of s{leader}"),
                    (false, None) => "knows no leader".to_owned(),
                };
                let Status { id, term, applied, commit, last_index, .. } = status;
                format!("s{id}: {role}, term {term}, log {last_index}, committed {commit}, applied {applied}")
            }
        };
        among.iter().map(line).collect::<Vec<_>>().join("; ")
    }
}
