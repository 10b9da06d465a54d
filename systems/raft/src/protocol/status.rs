//! Accessors of a server, and the terms of messages.

use std::fmt;

use super::raft::{Raft, Role};
use crate::message::{Index, Reply, Request, ServerId, Term};

/// A summary of a server's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The server's ID.
    pub id: ServerId,
    /// The current term.
    pub term: Term,
    /// The role in that term.
    pub role: Role,
    /// The leader of that term, if known.
    pub leader: Option<ServerId>,
    /// The commit index.
    pub commit: Index,
    /// The last entry that the state machine has applied, or receives with a snapshot.
    pub applied: Index,
    /// The first index of the log: the one after the snapshot, even if the log is empty.
    pub first_index: Index,
    /// The last index of the log.
    pub last_index: Index,
    /// The last entry that the snapshot replaces; 0 without a snapshot.
    pub snapshot: Index,
}

impl Raft {
    /// Returns the server's ID.
    pub fn id(&self) -> ServerId {
        self.config.id
    }

    /// Returns currentTerm (Figure 2).
    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    /// Returns votedFor (Figure 2).
    pub fn voted_for(&self) -> Option<ServerId> {
        self.hard_state.voted_for
    }

    /// Returns the role in the current term.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns the leader of the current term, if known.
    pub fn leader(&self) -> Option<ServerId> {
        self.leader
    }

    /// Returns commitIndex (Figure 2).
    pub fn commit(&self) -> Index {
        self.commit_index
    }

    /// Returns the last entry handed out in [`Effects::apply`](super::Effects::apply), or replaced by a
    /// snapshot.
    pub fn handed_out(&self) -> Index {
        self.handed_out
    }

    /// Returns the last index of the log, which is the snapshot's if no entry follows it.
    pub fn last_index(&self) -> Index {
        self.log.last_index()
    }

    /// Returns a summary of the server's state.
    pub fn status(&self) -> Status {
        Status {
            id: self.config.id,
            term: self.hard_state.term,
            role: self.role,
            leader: self.leader,
            commit: self.commit_index,
            applied: self.applied,
            first_index: self.log.base_index().saturating_add(1),
            last_index: self.log.last_index(),
            snapshot: self.snapshot.last_index,
        }
    }
}

impl fmt::Debug for Raft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.status().fmt(f)
    }
}

impl Request {
    /// Returns the sender's term; for a PreVote the term in which it would campaign.
    pub fn term(&self) -> Term {
        match self {
            Request::PreVote(request) => request.term,
            Request::RequestVote(request) => request.term,
            Request::AppendEntries(request) => request.term,
            Request::InstallSnapshot(request) => request.term,
            Request::TimeoutNow(request) => request.term,
        }
    }
}

impl Reply {
    /// Returns the sender's term; for a granted PreVote the term that was asked for.
    pub fn term(&self) -> Term {
        match self {
            Reply::PreVote(vote) | Reply::Vote(vote) => vote.term,
            Reply::Appended(appended) => appended.term,
            Reply::Installed(installed) => installed.term,
        }
    }
}
