//! Linearizable reads without log entries: confirmed by a round of heartbeats, or by lease (§8; thesis §6.4).
//!
//! A read may be executed at the commit index of its arrival once it is certain that no newer leader had
//! committed anything by then. Either a quorum answers a round that began later, or an earlier round still
//! counts: the servers that answered it vote for no other leader for the shortest election timeout.

use std::collections::VecDeque;
use std::time::Duration;

use super::effects::{Answer, ReadProof, Refusal};
use super::raft::Raft;
use crate::bugs::{self, Bug};
use crate::message::Index;

/// Reads that cannot be executed yet, by their tickets.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// Reads that arrived before an entry of the leader's own term had committed.
    early: Vec<(u64, ReadProof)>,
    /// Reads for which the next round is to be begun.
    waiting: Vec<u64>,
    /// Reads that a quorum of answers to this round, or to a later one, permits at this index.
    unconfirmed: VecDeque<(u64, Index, Vec<u64>)>,
}

impl Reads {
    /// Returns the tickets of all reads.
    pub(super) fn tickets(&self) -> impl Iterator<Item = u64> {
        let unconfirmed = self.unconfirmed.iter().flat_map(|(_, _, tickets)| tickets);
        self.early.iter().map(|(ticket, _)| ticket).chain(&self.waiting).chain(unconfirmed).copied()
    }

    /// Assigns the waiting reads to a round that begins.
    pub(super) fn begin_round(&mut self, round: u64, commit_index: Index) {
        if !self.waiting.is_empty() {
            self.unconfirmed.push_back((round, commit_index, std::mem::take(&mut self.waiting)));
        }
    }
}

impl Raft {
    pub(super) fn read(&mut self, ticket: u64, proof: ReadProof) {
        let has_lease = proof == ReadProof::Lease && self.has_lease();
        let (knows_commit, has_lease) =
            bugs::read_conditions(self.config.bugs, self.knows_commit_index(), has_lease);
        let index = self.commit_index;
        let Some(leader_state) = self.leader_state.as_deref_mut() else {
            let why = Refusal::NotLeader(self.leader);
            return self.out.answers.push(Answer::Refused { ticket, why });
        };
        if !knows_commit {
            return leader_state.reads.early.push((ticket, proof));
        }
        if has_lease {
            return self.out.answers.push(Answer::ReadAt { ticket, index });
        }
        leader_state.reads.waiting.push(ticket);
        // One round at a time: reads that arrive during a round share the next.
        if leader_state.reads.unconfirmed.is_empty() {
            self.begin_round();
        }
    }

    /// Reads again what arrived too early, if the leader knows the commit index now.
    pub(super) fn retry_early_reads(&mut self) {
        if !self.knows_commit_index() {
            return;
        }
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        for (ticket, proof) in std::mem::take(&mut leader_state.reads.early) {
            self.read(ticket, proof);
        }
    }

    /// Answers the reads whose round a quorum has answered, and begins a round for those that wait.
    pub(super) fn answer_confirmed_reads(&mut self) {
        let confirmed = self.confirmed_round();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let reads = &mut leader_state.reads;
        while reads.unconfirmed.front().is_some_and(|(round, ..)| *round <= confirmed) {
            if let Some((_, index, tickets)) = reads.unconfirmed.pop_front() {
                self.out.answers.extend(tickets.into_iter().map(|ticket| Answer::ReadAt { ticket, index }));
            }
        }
        if reads.unconfirmed.is_empty() && !reads.waiting.is_empty() {
            self.begin_round();
        }
    }

    /// Returns the latest round that a quorum has answered.
    fn confirmed_round(&self) -> u64 {
        let Some(leader_state) = self.leader_state.as_deref() else { return 0 };
        if self.config.bugs.has(Bug::ReadQuorumShort) {
            let acked = leader_state.peers.values().map(|progress| progress.acked_round);
            return acked.max().unwrap_or(leader_state.round);
        }
        leader_state.confirmed_round
    }

    /// Returns whether a quorum still refuses to vote for others.
    ///
    /// Each follower refuses for the shortest election timeout after it received a heartbeat, hence at least
    /// that long after the round *began*. The leader subtracts what its clock may lag behind theirs (thesis
    /// §6.4.1).
    fn has_lease(&self) -> bool {
        let id = self.config.id;
        let leader_state = self.leader_state.as_deref().filter(|leader_state| !leader_state.lease_void);
        let Some(leader_state) = leader_state else { return false };
        let now = self.now_in_nanos();
        let start = self.quorum_value(|peer| match leader_state.peers.get(&peer) {
            _ if peer == id => now,
            // Rounds increase strictly, so they run ahead of a clock that stands still.
            Some(progress) => progress.lease_start.min(now),
            None => 0,
        });
        let ignores_drift = self.config.bugs.has(Bug::LeaseIgnoresDrift);
        let drift = if ignores_drift { 0 } else { self.config.drift_ppm.min(1_000_000) };
        let timeout = self.config.election.start().as_nanos();
        let length = timeout * u128::from(1_000_000 - drift) / 1_000_000;
        let length = Duration::from_nanos(u64::try_from(length).unwrap_or(0));
        start > 0 && self.now < Duration::from_nanos(start) + length
    }
}
