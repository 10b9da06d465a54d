//! The leader's side of replication (§5.3, §5.4.2): appends commands, sends them to the followers, and
//! commits what a quorum has.

use bytes::Bytes;

use super::effects::{Answer, Persist, Refusal, SendChunk};
use super::progress::{Mode, NextMessage};
use super::raft::Raft;
use crate::bugs::{self, Bug};
use crate::message::{AppendEntries, Appended, Entry, Index, Outcome, Payload, Request, ServerId, Term};
use crate::spec::{Mark, Observation};

impl Raft {
    /// Appends a client's command and replicates it, if this server leads and is not overloaded.
    pub(super) fn propose(&mut self, ticket: u64, command: Bytes) {
        match self.check_proposal() {
            Err(why) => self.out.answers.push(Answer::Refused { ticket, why }),
            Ok(()) => {
                let index = self.append(Payload::Command(command));
                self.out.answers.push(Answer::Proposed { ticket, index, term: self.hard_state.term });
                self.replicate_to_all();
            }
        }
    }

    fn check_proposal(&self) -> Result<(), Refusal> {
        let Some(leader_state) = &self.leader_state else { return Err(Refusal::NotLeader(self.leader)) };
        if leader_state.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        let settled = self.commit_index.max(leader_state.inherited);
        let uncommitted = self.log.last_index().saturating_sub(settled);
        if uncommitted >= self.config.uncommitted as u64 { Err(Refusal::Busy) } else { Ok(()) }
    }

    /// Appends an entry to the leader's own log and returns its index. A leader never removes entries (Leader
    /// Append-Only, §5.3).
    pub(super) fn append(&mut self, payload: Payload) -> Index {
        let entry = Entry { index: self.log.next_index(), term: self.hard_state.term, payload };
        let index = entry.index;
        self.out.persist.push(Persist::Append(vec![entry.clone()]));
        self.observe(|server, _| Observation::Log { server, from: index, marks: vec![Mark::of(&entry)] });
        let config = if let Payload::Config(config) = &entry.payload { Some(config.clone()) } else { None };
        self.log.push(entry);
        if let Some(config) = config {
            self.membership.push(index, config);
            self.on_configuration_changed();
        }
        index
    }

    pub(super) fn replicate_to_all(&mut self) {
        let Some(leader_state) = &self.leader_state else { return };
        let peers: Vec<ServerId> = leader_state.peers.keys().copied().collect();
        for to in peers {
            self.replicate(to);
        }
    }

    /// Sends a follower everything that it lacks and may receive now. Returns whether anything was sent.
    pub(super) fn replicate(&mut self, to: ServerId) -> bool {
        let mut has_sent = false;
        loop {
            let Some(leader_state) = self.leader_state.as_deref_mut() else { return has_sent };
            let Some(progress) = leader_state.peers.get_mut(&to) else { return has_sent };
            if progress.next_index <= self.log.base_index() {
                progress.become_snapshot(self.snapshot.last_index);
            }
            match progress.next_message(&self.config, self.log.last_index()) {
                NextMessage::Nothing => return has_sent,
                NextMessage::Entries(max_entries) => self.send_entries(to, max_entries),
                NextMessage::Chunk(offset) => {
                    progress.sent_at = self.now;
                    let (term, meta) = (self.hard_state.term, self.snapshot.clone());
                    let round = leader_state.round;
                    self.out.send_chunk.push(SendChunk { to, term, meta, offset, round });
                }
            }
            has_sent = true;
        }
    }

    /// Sends at most `max_entries` entries from nextIndex on.
    fn send_entries(&mut self, to: ServerId, max_entries: usize) {
        let Some(leader_state) = self.leader_state.as_deref() else { return };
        let Some(progress) = leader_state.peers.get(&to) else { return };
        let (next_index, round) = (progress.next_index, leader_state.round);
        let entries = self.next_batch(next_index, max_entries);
        let last_sent = entries.last().map(|entry| entry.index);
        let request = self.append_entries_request(next_index.saturating_sub(1), entries, round);
        let sent_at = self.now.saturating_add(request.transfer());
        // The leader's own disk writes while the followers receive (thesis §10.2.1).
        let is_late = self.config.bugs.has(Bug::WritesBeforeSending);
        let out = if is_late { &mut self.out.send } else { &mut self.out.send_early };
        out.push((to, Request::AppendEntries(request)));

        let progress = self.leader_state.as_deref_mut().and_then(|state| state.peers.get_mut(&to));
        let Some(progress) = progress else { return };
        progress.sent_at = sent_at;
        if let (Mode::Replicate { inflight }, Some(last)) = (&mut progress.mode, last_sent) {
            inflight.push_back(last);
            progress.next_index = last.saturating_add(1);
        }
    }

    fn next_batch(&self, next_index: Index, max_entries: usize) -> Vec<Entry> {
        let limits = bugs::batch_limits(self.config.bugs, max_entries);
        let (max_entries, max_bytes) = limits.unwrap_or((max_entries, self.config.batch_bytes));
        self.log.batch(next_index, max_entries, max_bytes)
    }

    fn append_entries_request(&self, prev_index: Index, entries: Vec<Entry>, round: u64) -> AppendEntries {
        AppendEntries {
            term: self.hard_state.term,
            prev_index,
            prev_term: self.log.term_at(prev_index).unwrap_or(0),
            entries,
            commit: self.commit_index,
            round,
        }
    }

    /// Sends an empty AppendEntries. Its prevLogIndex is an entry that the follower is known to have, so that
    /// it is not refused while entries are on their way.
    pub(super) fn send_heartbeat(&mut self, to: ServerId) {
        let Some(leader_state) = self.leader_state.as_deref() else { return };
        let Some(progress) = leader_state.peers.get(&to) else { return };
        let known = match progress.mode {
            Mode::Probe { .. } => progress.next_index.saturating_sub(1),
            Mode::Replicate { .. } | Mode::Snapshot { .. } => progress.match_index,
        };
        let prev_index = if self.log.term_at(known).is_some() { known } else { 0 };
        let request = self.append_entries_request(prev_index, Vec::new(), leader_state.round);
        self.out.send_early.push((to, Request::AppendEntries(request)));
    }

    pub(super) fn on_appended(&mut self, from: ServerId, reply: &Appended) {
        if reply.term < self.hard_state.term && !self.config.bugs.has(Bug::StaleReplyCounted) {
            return;
        }
        match reply.outcome {
            Outcome::Stale => return,
            Outcome::Matched(index) => self.on_matched(from, index),
            Outcome::Conflict { term, first, refused } => {
                self.check_acknowledged(from, if term.is_some() { refused } else { first }, reply.round);
                self.on_conflict(from, term, first, refused);
            }
        }
        self.on_round_answered(from, reply.round);
        self.replicate(from);
    }

    /// Notices a follower that has lost data: in reply to a request of `round`, it lacks the entry at `lacking`, which it
    /// had acknowledged before that request was sent. Only a later leader removes such entries.
    fn check_acknowledged(&mut self, from: ServerId, lacking: Index, round: u64) {
        let progress = self.leader_state.as_deref().and_then(|state| state.peers.get(&from));
        if let Some(progress) = progress
            && lacking <= progress.match_index
            && round > progress.matched_in
            && !self.config.bugs.has(Bug::IgnoresForgottenEntries)
        {
            self.out.forgotten = Some((from, progress.match_index));
        }
    }

    /// The follower's log equals this one up to `index`, on its disk.
    fn on_matched(&mut self, from: ServerId, index: Index) {
        let last_index = self.log.last_index();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let progress = leader_state.peers.get_mut(&from).filter(|_| index <= last_index);
        let Some(progress) = progress else { return };
        let index = if self.config.bugs.has(Bug::MatchIsLastIndex) { last_index } else { index };
        if progress.on_match(index) {
            progress.matched_in = leader_state.round;
            self.advance_commit_index();
            self.continue_transfer(from);
        }
    }

    /// The follower has no entry at index `refused` that equals the leader's. Moves nextIndex back and tries
    /// again.
    fn on_conflict(&mut self, from: ServerId, term: Option<Term>, first: Index, refused: Index) {
        let hint = self.resolve_conflict(term, first, refused);
        let next_log_index = self.log.next_index();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let Some(progress) = leader_state.peers.get_mut(&from) else { return };
        let is_pipelined = matches!(progress.mode, Mode::Replicate { .. }) && progress.is_waiting();
        if is_pipelined && refused == progress.match_index {
            // The request overtook the one before it. No other reply may follow that asks for its entries.
            progress.on_lost();
        }
        let is_current = match progress.mode {
            Mode::Probe { .. } => refused == progress.next_index.saturating_sub(1),
            Mode::Replicate { .. } => refused < progress.next_index,
            Mode::Snapshot { .. } => false,
        };
        if !is_current || refused <= progress.match_index {
            return;
        }
        progress.become_probe(hint.min(refused));
        if self.config.bugs.has(Bug::ConflictHintOffByOne) {
            progress.next_index = hint.saturating_add(1).min(next_log_index);
        }
        if progress.next_index > refused {
            // It would be refused again. The next round tries it.
            progress.mode = Mode::Probe { waiting: true };
        }
    }

    /// Returns where to continue: after the leader's last entry of the conflicting term, or at the follower's
    /// first entry of that term (§5.3, last paragraphs).
    fn resolve_conflict(&self, term: Option<Term>, first: Index, refused: Index) -> Index {
        if self.config.bugs.has(Bug::NoConflictHints) {
            return refused;
        }
        term.and_then(|term| self.log.last_of_term(term)).map_or(first, |last| last.saturating_add(1))
    }

    /// Commits the entries that a quorum has on disk (Figure 2, last rule for leaders).
    pub(super) fn advance_commit_index(&mut self) {
        let id = self.config.id;
        let Some(leader_state) = self.leader_state.as_deref() else { return };
        let counts_unsynced = self.config.bugs.has(Bug::CountsUnsyncedSelf);
        let own = if counts_unsynced { self.log.last_index() } else { self.durable_index };
        let match_index = |peer| match leader_state.peers.get(&peer) {
            _ if peer == id => own,
            Some(progress) => progress.match_index,
            None => 0,
        };
        let replicated = self.quorum_value(match_index).min(self.log.last_index());
        if replicated > self.commit_index && self.is_committable(replicated) {
            self.set_commit_index(replicated);
            self.retry_early_reads();
            self.continue_membership_change();
        }
    }

    /// Returns whether the entry is of the leader's own term. An older one, even on a majority, may still be
    /// overwritten; it commits with a later entry of the own term (§5.4.2, Figure 8).
    fn is_committable(&self, index: Index) -> bool {
        let is_own = self.log.term_at(index) == Some(self.hard_state.term);
        bugs::is_committable(self).unwrap_or(is_own)
    }

    pub(super) fn set_commit_index(&mut self, index: Index) {
        let config_index = self.membership.at(self.commit_index).0;
        self.commit_index = index;
        self.observe(|server, raft| Observation::Committed {
            server,
            term: raft.hard_state.term,
            leads: raft.leader_state.is_some(),
            index,
        });
        if self.config.bugs.has(Bug::ConfigAtCommit) && self.membership.at(index).0 != config_index {
            self.on_configuration_changed();
        }
    }

    /// Returns whether an entry of the leader's own term has committed. Only then does the leader know which
    /// entries are committed (§8; thesis §6.4).
    pub(super) fn knows_commit_index(&self) -> bool {
        self.log.term_at(self.commit_index) == Some(self.hard_state.term)
    }

    /// Hands each committed entry to the state machine, once (Figure 2, rules for all servers).
    pub(super) fn hand_out_committed(&mut self) {
        let last = self.commit_index.min(self.log.last_index());
        let first = self.handed_out.max(self.log.base_index());
        if first >= last {
            return;
        }
        let entries = (first + 1..=last).filter_map(|index| self.log.get(index).cloned());
        self.out.apply.extend(entries);
        self.handed_out = last;
    }
}
