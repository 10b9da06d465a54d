//! Leadership: what a leader stores, how it takes over, and its heartbeats (§5.2, §8).
//!
//! Heartbeats are sent in rounds. A quorum of replies to one round proves that no other server led when the
//! round began; reads, leases and the leader's own check that it still has a quorum rest on that.

use std::collections::BTreeMap;
use std::time::Duration;

use super::effects::{Answer, Effects, Refusal};
use super::progress::Progress;
use super::raft::{Raft, Role};
use super::reads::Reads;
use super::transfer::Transfer;
use crate::bugs::{self, Bug};
use crate::message::{Index, Payload, ServerId};
use crate::spec::Observation;

/// Volatile state on leaders (Figure 2).
#[derive(Debug)]
pub(super) struct LeaderState {
    /// The other members, voters or not.
    pub(super) peers: BTreeMap<ServerId, Progress>,
    /// The current heartbeat round, named by the leader's clock when it began, in nanoseconds. Rounds
    /// increase strictly.
    pub(super) round: u64,
    /// The latest round that a quorum answered.
    pub(super) confirmed_round: u64,
    /// When the next round is due.
    pub(super) heartbeat_due: Duration,
    elected_at: Duration,
    /// The last entry at that time. What the leader inherited does not count towards the limit of uncommitted
    /// entries: without a no-op only a further command can commit it.
    pub(super) inherited: Index,
    pub(super) reads: Reads,
    pub(super) transfer: Option<Transfer>,
    /// Set once the leader has asked another server to campaign: the others then vote in spite of a lease
    /// (thesis §6.4.1).
    pub(super) lease_void: bool,
    /// The caller of a change by joint consensus, with the index of the joint configuration.
    pub(super) joint_change: Option<(u64, Index)>,
}

impl LeaderState {
    fn new(now: Duration, last_index: Index) -> LeaderState {
        LeaderState {
            peers: BTreeMap::new(),
            round: 0,
            confirmed_round: 0,
            heartbeat_due: now,
            elected_at: now,
            inherited: last_index,
            reads: Reads::default(),
            transfer: None,
            lease_void: false,
            joint_change: None,
        }
    }

    /// Returns when the last round began that a quorum answered, or when the leader was elected.
    pub(super) fn last_quorum_contact(&self) -> Duration {
        self.elected_at.max(Duration::from_nanos(self.confirmed_round))
    }

    pub(super) fn deadline(&self) -> Duration {
        let transfer = self.transfer.as_ref();
        transfer.map_or(self.heartbeat_due, |transfer| transfer.deadline.min(self.heartbeat_due))
    }

    /// Answers everyone who waits for this leadership, which has ended in `term`.
    pub(super) fn answer_waiting(&self, term: u64, out: &mut Effects) {
        let refused = |ticket| Answer::Refused { ticket, why: Refusal::NotLeader(None) };
        out.answers.extend(self.reads.tickets().map(refused));
        // If the joint configuration is committed, the next leader completes the change.
        out.answers.extend(self.joint_change.map(|(ticket, index)| Answer::Proposed { ticket, index, term }));
        out.answers
            .extend(self.transfer.iter().map(|transfer| Answer::Transferred { ticket: transfer.ticket }));
    }
}

impl Raft {
    /// Takes over leadership, elected by `votes`, with a first entry of its own term (§5.2, §8).
    pub(super) fn become_leader(&mut self, votes: Vec<ServerId>) {
        self.role = Role::Leader;
        self.leader = Some(self.config.id);
        self.observe(|server, raft| Observation::Leads { server, term: raft.term(), votes });
        self.leader_state = Some(Box::new(LeaderState::new(self.now, self.log.last_index())));
        self.add_new_peers();
        if self.config.noop {
            self.append(Payload::Noop);
        }
        self.begin_round();
    }

    /// Creates a [`Progress`] for each new peer in the configuration.
    pub(super) fn add_new_peers(&mut self) {
        let (next_index, config) = (self.log.next_index(), self.configuration());
        let members = config.voters.iter().chain(&config.outgoing).chain(&config.learners).copied();
        let peers: Vec<ServerId> = members.filter(|&id| id != self.config.id).collect();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        for id in peers {
            leader_state.peers.entry(id).or_insert_with(|| {
                let match_index = self.stale_matches.get(&id).copied().unwrap_or(0);
                Progress { match_index, ..Progress::new(next_index, self.config.bugs) }
            });
        }
    }

    /// Handles a timer of a leader: begins the next round, or steps down if no quorum has answered for an
    /// election timeout (thesis §6.2).
    pub(super) fn leader_tick(&mut self) {
        self.transfer_tick();
        let Some(leader_state) = &self.leader_state else { return };
        if self.now < leader_state.heartbeat_due {
            return;
        }
        let since_contact = self.now.saturating_sub(leader_state.last_quorum_contact());
        let checks = self.config.check_quorum && !self.config.bugs.has(Bug::NoCheckQuorum);
        if checks && since_contact > *self.config.election.end() {
            self.become_follower(self.hard_state.term, None);
            return;
        }
        self.begin_round();
    }

    /// Begins a heartbeat round: sends each peer the entries that it lacks, or an empty AppendEntries.
    pub(super) fn begin_round(&mut self) {
        let now = self.now_in_nanos();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        leader_state.round = now.max(leader_state.round.saturating_add(1));
        let frequency = if self.config.bugs.has(Bug::ExtraHeartbeats) { 2 } else { 1 };
        leader_state.heartbeat_due = self.now.saturating_add(self.config.heartbeat / frequency);
        leader_state.reads.begin_round(leader_state.round, self.commit_index);
        let reply_timeout = *self.config.election.end();
        for progress in leader_state.peers.values_mut() {
            if progress.is_waiting() && self.now > progress.sent_at.saturating_add(reply_timeout) {
                progress.on_lost();
            }
        }
        let peers: Vec<ServerId> = leader_state.peers.keys().copied().collect();
        for to in peers {
            if !self.replicate(to) {
                self.send_heartbeat(to);
            }
        }
        self.confirm_round();
    }

    /// Records a reply to `round`: when the round began, the follower had not turned to another leader
    /// (thesis §6.4).
    pub(super) fn on_round_answered(&mut self, from: ServerId, round: u64) {
        let now = self.now_in_nanos();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let current = leader_state.round;
        let Some(progress) = leader_state.peers.get_mut(&from).filter(|_| round <= current) else { return };
        let (round, lease_start) =
            bugs::acknowledged_round(self.config.bugs, round, current, now).unwrap_or((round, round));
        progress.unanswered = 0;
        if round > progress.acked_round {
            (progress.acked_round, progress.lease_start) = (round, lease_start);
            self.confirm_round();
        }
    }

    /// Determines the latest round that a quorum has answered, the leader included, and with it the reads
    /// that waited for it.
    fn confirm_round(&mut self) {
        let id = self.config.id;
        let Some(leader_state) = self.leader_state.as_deref() else { return };
        let acked = |peer| match leader_state.peers.get(&peer) {
            _ if peer == id => leader_state.round,
            Some(progress) => progress.acked_round,
            None => 0,
        };
        let confirmed = self.quorum_value(acked);
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        leader_state.confirmed_round = leader_state.confirmed_round.max(confirmed);
        self.answer_confirmed_reads();
    }

    /// Handles a request to `from` that was not answered in time: it may or may not have arrived.
    pub(super) fn on_silence(&mut self, from: ServerId) {
        let heartbeat = self.config.heartbeat;
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let Some(progress) = leader_state.peers.get_mut(&from) else { return };
        if self.now < progress.sent_at {
            // A heartbeat timed out behind a large entry that is still on its way.
            return;
        }
        progress.unanswered = progress.unanswered.saturating_add(1);
        progress.on_lost();
        // A peer that refuses connections fails at once. It is tried again no earlier than in the next round.
        if self.now >= progress.sent_at.saturating_add(heartbeat) {
            self.replicate(from);
        }
    }

    /// Returns the time of the current step in nanoseconds, as rounds are named.
    pub(super) fn now_in_nanos(&self) -> u64 {
        u64::try_from(self.now.as_nanos()).unwrap_or(u64::MAX)
    }
}
