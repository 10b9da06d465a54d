//! The rules of Figure 2 and Figure 13 of the Raft paper, without network and disk.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass::labs::Setup;
use stormglass::labs::raft::{Accepted, Machine, Status};
use stormglass::sim::net::rpc;
use stormglass::sim::rand;
use stormglass::sim::time::Instant;

pub(crate) const VOTES_WITHOUT_LOG_CHECK: &str = "votes-without-log-check";
pub(crate) const ALWAYS_TRUNCATES: &str = "always-truncates";

#[derive(Clone, Serialize, Deserialize)]
struct Entry {
    term: u64,
    command: Vec<u8>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Snapshot {
    index: u64,
    term: u64,
    bytes: Vec<u8>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Durable {
    pub(crate) term: u64,
    voted_for: Option<usize>,
    snapshot: Snapshot,
    log: Vec<Entry>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Vote {
    term: u64,
    candidate: usize,
    last_term: u64,
    last_index: u64,
}

/// AppendEntries, or InstallSnapshot if it has a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) struct Append {
    term: u64,
    snapshot: Option<Snapshot>,
    previous_index: u64,
    previous_term: u64,
    entries: Vec<Entry>,
    commit: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Reply {
    term: u64,
    success: bool,
    /// After a refused `Append`, the index to try next.
    next: u64,
}

impl rpc::Request for Vote {
    type Reply = Reply;
    const NAME: &'static str = "Vote";
}

impl rpc::Request for Append {
    type Reply = Reply;
    const NAME: &'static str = "Append";
}

#[derive(Clone, Copy)]
struct Progress {
    next: u64,
    matched: u64,
}

enum Role {
    Follower,
    Candidate { votes: usize },
    Leader(Vec<Progress>),
}

pub(crate) struct State {
    pub(crate) setup: Setup,
    pub(crate) durable: Durable,
    pub(crate) deadline: Instant,
    role: Role,
    machine: Machine,
}

fn next_deadline() -> Instant {
    Instant::now() + Duration::from_millis(300 + rand::below(300))
}

impl State {
    pub(crate) fn new(setup: Setup, durable: Durable, mut machine: Machine) -> State {
        if durable.snapshot.index > 0 {
            machine.restore(&durable.snapshot.bytes);
        }
        State { setup, durable, deadline: next_deadline(), role: Role::Follower, machine }
    }

    pub(crate) fn has(&self, bug: &str) -> bool {
        self.setup.bug.as_deref() == Some(bug)
    }

    pub(crate) fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    pub(crate) fn status(&self) -> Status {
        let log_bytes = self.durable.log.iter().map(|entry| 9 + entry.command.len() as u64).sum();
        Status { term: self.durable.term, leads: self.leads(), log_bytes }
    }

    /// Returns a fingerprint of the durable state, to detect changes. Two Raft logs with the same last index and term are
    /// equal, so the other entries are left out.
    pub(crate) fn summary(&self) -> [u64; 5] {
        let voted_for = self.durable.voted_for.map_or(0, |voted| voted as u64 + 1);
        [self.durable.term, voted_for, self.durable.snapshot.index, self.last_index(), self.last_term()]
    }

    fn last_index(&self) -> u64 {
        self.durable.snapshot.index + self.durable.log.len() as u64
    }

    /// Returns the number of entries in the log up to this index.
    fn count(&self, index: u64) -> usize {
        (index - self.durable.snapshot.index) as usize
    }

    fn term_at(&self, index: u64) -> Option<u64> {
        match index.checked_sub(self.durable.snapshot.index)? {
            0 => Some(self.durable.snapshot.term),
            count => self.durable.log.get(count as usize - 1).map(|entry| entry.term),
        }
    }

    fn last_term(&self) -> u64 {
        self.durable.log.last().map_or(self.durable.snapshot.term, |entry| entry.term)
    }

    /// Adopts a higher term. Returns whether this is the current one.
    fn is_current(&mut self, term: u64) -> bool {
        if term > self.durable.term {
            if self.leads() {
                self.deadline = next_deadline();
            }
            (self.durable.term, self.durable.voted_for, self.role) = (term, None, Role::Follower);
        }
        term == self.durable.term
    }

    pub(crate) fn append(&mut self, command: Vec<u8>) -> Option<Accepted> {
        let term = self.leads().then_some(self.durable.term)?;
        self.durable.log.push(Entry { term, command });
        Some(Accepted { index: self.last_index(), term })
    }

    pub(crate) fn campaign(&mut self) -> Vote {
        self.durable.term += 1;
        self.durable.voted_for = Some(self.setup.me);
        (self.role, self.deadline) = (Role::Candidate { votes: 1 }, next_deadline());
        let (last_term, last_index) = (self.last_term(), self.last_index());
        Vote { term: self.durable.term, candidate: self.setup.me, last_term, last_index }
    }

    pub(crate) fn on_vote(&mut self, vote: &Vote) -> Reply {
        let is_up_to_date = (vote.last_term, vote.last_index) >= (self.last_term(), self.last_index());
        let success = self.is_current(vote.term)
            && self.durable.voted_for.is_none_or(|voted| voted == vote.candidate)
            && (is_up_to_date || self.has(VOTES_WITHOUT_LOG_CHECK));
        if success {
            (self.durable.voted_for, self.deadline) = (Some(vote.candidate), next_deadline());
        }
        Reply { term: self.durable.term, success, next: 0 }
    }

    /// Counts a vote. Returns whether it has won the election.
    pub(crate) fn on_voted(&mut self, vote: &Vote, reply: &Reply) -> bool {
        let counts = self.is_current(reply.term) && reply.term == vote.term && reply.success;
        let (servers, next) = (self.setup.servers.len(), self.last_index() + 1);
        let Role::Candidate { votes } = &mut self.role else { return false };
        *votes += usize::from(counts);
        if 2 * *votes > servers {
            self.role = Role::Leader(vec![Progress { next, matched: 0 }; servers]);
        }
        self.leads()
    }

    pub(crate) fn append_for(&self, peer: usize) -> Option<Append> {
        let Role::Leader(progress) = &self.role else { return None };
        let Durable { term, snapshot, log, .. } = &self.durable;
        let previous_index = (progress[peer].next - 1).max(snapshot.index);
        Some(Append {
            term: *term,
            snapshot: (progress[peer].next <= snapshot.index).then(|| snapshot.clone()),
            previous_index,
            previous_term: self.term_at(previous_index)?,
            entries: log[self.count(previous_index)..].to_vec(),
            commit: self.machine.last_applied(),
        })
    }

    pub(crate) fn on_append(&mut self, append: Append) -> Reply {
        if !self.is_current(append.term) {
            return Reply { term: self.durable.term, success: false, next: 0 };
        }
        (self.role, self.deadline) = (Role::Follower, next_deadline());
        if let Some(snapshot) = append.snapshot.filter(|new| new.index > self.machine.last_applied()) {
            self.machine.restore(&snapshot.bytes);
            self.compact(snapshot);
        }
        let (first, mut index) = (self.durable.snapshot.index, append.previous_index);
        if index >= first && self.term_at(index) != Some(append.previous_term) {
            // Applied entries are committed, so the leader has them, too.
            return Reply { term: append.term, success: false, next: self.machine.last_applied() + 1 };
        }
        for entry in append.entries {
            index += 1;
            if index > first && (self.term_at(index) != Some(entry.term) || self.has(ALWAYS_TRUNCATES)) {
                self.durable.log.truncate(self.count(index - 1));
                self.durable.log.push(entry);
            }
        }
        self.apply(append.commit.min(index));
        Reply { term: append.term, success: true, next: 0 }
    }

    /// Handles a follower's reply. Returns whether to send it an earlier part of the log.
    pub(crate) fn on_appended(&mut self, peer: usize, append: &Append, reply: &Reply) -> bool {
        if !self.is_current(reply.term) || reply.term != append.term {
            return false;
        }
        let Role::Leader(progress) = &mut self.role else { return false };
        let Progress { next, matched } = &mut progress[peer];
        if !reply.success {
            let before = std::mem::replace(next, reply.next.max(*matched + 1).min(*next));
            return *next < before;
        }
        *matched = (append.previous_index + append.entries.len() as u64).max(*matched);
        *next = *matched + 1;
        // Entries are sent after they are synced here, so the leader has whatever a follower has.
        let mut matched: Vec<u64> = progress.iter().map(|progress| progress.matched).collect();
        matched[self.setup.me] = u64::MAX;
        matched.sort_unstable();
        let majority = matched[(matched.len() - 1) / 2];
        if self.term_at(majority) == Some(append.term) {
            self.apply(majority);
        }
        false
    }

    fn apply(&mut self, commit: u64) {
        for index in self.machine.last_applied() + 1..=commit {
            let entry = &self.durable.log[self.count(index) - 1];
            self.machine.apply(index, &entry.command);
        }
        let index = self.machine.last_applied();
        let is_due = |interval| index >= self.durable.snapshot.index + interval;
        if let Some(term) =
            self.term_at(index).filter(|_| self.machine.snapshot_interval().is_some_and(is_due))
        {
            self.compact(Snapshot { index, term, bytes: self.machine.snapshot() });
        }
    }

    fn compact(&mut self, snapshot: Snapshot) {
        if self.term_at(snapshot.index) == Some(snapshot.term) {
            self.durable.log.drain(..self.count(snapshot.index));
        } else {
            self.durable.log.clear();
        }
        self.durable.snapshot = snapshot;
    }
}
