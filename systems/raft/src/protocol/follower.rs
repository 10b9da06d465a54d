//! The follower's side of replication: AppendEntries RPC, receiver implementation (Figure 2; §5.3).

use super::effects::Persist;
use super::raft::{Raft, Role};
use crate::bugs::{self, Bug};
use crate::message::{AppendEntries, Appended, Entry, Index, Outcome, Payload, ServerId, Term};
use crate::spec::{Mark, Observation};

impl Raft {
    pub(super) fn on_append_entries(&mut self, from: ServerId, request: AppendEntries) -> Appended {
        let round = request.round;
        let outcome = if self.accepts_leader(from, request.term) {
            self.append_entries(request)
        } else {
            Outcome::Stale
        };
        Appended { term: self.hard_state.term, outcome, round }
    }

    /// Returns whether `from` leads the server's term, and follows it if so. A higher term is entered first
    /// (§5.1, §5.2).
    pub(super) fn accepts_leader(&mut self, from: ServerId, term: Term) -> bool {
        let is_stale = term < self.hard_state.term;
        if bugs::refuses_leader(self, term).unwrap_or(is_stale) {
            return false;
        }
        if term > self.hard_state.term {
            self.become_follower(term, None);
        }
        match self.role {
            // A term has one leader. A message that claims another cannot be trusted.
            Role::Leader => return false,
            Role::Candidate | Role::PreCandidate => self.become_follower(self.hard_state.term, None),
            Role::Follower => {}
        }
        self.record_leader_contact(from);
        true
    }

    /// Steps 2 to 5 of the receiver implementation.
    fn append_entries(&mut self, request: AppendEntries) -> Outcome {
        if !is_well_formed(&request) {
            return Outcome::Stale;
        }
        if let Some(wrong) = bugs::append_entries(self, &request) {
            return wrong;
        }
        if let Some(conflict) = self.check_consistency(request.prev_index, request.prev_term) {
            return conflict;
        }
        let verified = request.prev_index.saturating_add(request.entries.len() as u64);
        self.merge_entries(request.prev_index, request.entries);
        self.follow_commit_index(request.commit, verified);
        Outcome::Matched(verified)
    }

    /// Step 2: returns a conflict if the log has no entry at `prev_index` with `prev_term`. The conflict
    /// tells the leader where to continue.
    fn check_consistency(&self, prev_index: Index, prev_term: Term) -> Option<Outcome> {
        if prev_index < self.log.base_index() {
            // The entry was committed and is in the snapshot, so the leader has the same.
            return None;
        }
        match self.log.term_at(prev_index) {
            Some(term) if term == prev_term => None,
            Some(term) => {
                let first = self.log.first_of_same_term(prev_index);
                Some(Outcome::Conflict { term: Some(term), first, refused: prev_index })
            }
            None => Some(Outcome::Conflict { term: None, first: self.log.next_index(), refused: prev_index }),
        }
    }

    /// Steps 3 and 4: removes the first entry that conflicts with a new one and all after it, then appends
    /// the new ones. Entries that agree stay, and so do those behind them: the request may be an old one.
    fn merge_entries(&mut self, prev_index: Index, mut entries: Vec<Entry>) {
        let base = self.log.base_index();
        let truncates_all = self.config.bugs.has(Bug::TruncatesMatching);
        let is_new = |entry: &Entry| {
            entry.index > base && (truncates_all || self.log.term_at(entry.index) != Some(entry.term))
        };
        let Some(position) = entries.iter().position(is_new) else { return };
        let new = entries.split_off(position);
        self.truncate_log(prev_index.saturating_add(position as u64).saturating_add(1));
        self.extend_log(new);
    }

    /// Step 5: adopts the leader's commit index, up to the last entry that the request verified.
    pub(crate) fn follow_commit_index(&mut self, leader_commit: Index, verified: Index) {
        let commit_index = bugs::follower_commit(self, leader_commit, verified)
            .unwrap_or(self.commit_index.max(leader_commit.min(verified)));
        if commit_index != self.commit_index {
            self.set_commit_index(commit_index);
        }
    }

    /// Removes the entry at `from` and all after it, with the configurations that they put in force (§6).
    pub(crate) fn truncate_log(&mut self, from: Index) {
        if from > self.log.last_index() {
            return;
        }
        if from <= self.commit_index {
            // Impossible by Leader Completeness (§5.4), unless the sender is of another cluster or has lost
            // data.
            let (leader, term) = (self.leader.unwrap_or_default(), self.hard_state.term);
            self.out.broken = Some(format!(
                "server {leader}, leader of term {term}, asks to remove entries from {from} on, and entries up to {} are \
                 committed",
                self.commit_index
            ));
        }
        self.out.persist.push(Persist::Truncate(from));
        self.log.truncate(from);
        self.durable_index = self.durable_index.min(self.log.last_index());
        self.observe(|server, _| Observation::Log { server, from, marks: Vec::new() });
        if !self.config.bugs.has(Bug::ConfigNotRolledBack) && self.membership.truncate(from) {
            self.on_configuration_changed();
        }
    }

    pub(crate) fn extend_log(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        let from = first.index;
        if self.config.observed {
            let (server, marks) = (self.config.id, entries.iter().map(Mark::of).collect());
            self.out.seen.push(Observation::Log { server, from, marks });
        }
        for entry in &entries {
            self.log.push(entry.clone());
            if let Payload::Config(config) = &entry.payload {
                self.membership.push(entry.index, config.clone());
                self.on_configuration_changed();
            }
        }
        self.out.persist.push(Persist::Append(entries));
    }
}

/// Returns whether the entries follow prevLogIndex without gaps, and their terms neither decrease nor exceed
/// the leader's.
fn is_well_formed(request: &AppendEntries) -> bool {
    let AppendEntries { term, prev_index, entries, .. } = request;
    let mut offsets = (1..).zip(entries);
    offsets.all(|(offset, entry)| prev_index.checked_add(offset) == Some(entry.index))
        && entries.is_sorted_by_key(|entry| entry.term)
        && entries.last().is_none_or(|entry| entry.term <= *term)
}
