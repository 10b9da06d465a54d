//! Messages between servers: the RPCs of the paper, with additions of production systems.
//!
//! Log indexes and terms start at 1. Index 0 stands for the beginning of the log, term 0 for the time before
//! the first election.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use stormglass_base::rsm::{Index, ServerId, Term};

/// A log entry (Figure 2).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The position in the log.
    pub index: Index,
    /// The term in which a leader appended the entry.
    pub term: Term,
    /// The content.
    pub payload: Payload,
}

/// The content of a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// No command. A leader appends it first, so that inherited entries can commit (§8).
    Noop,
    /// A command for the state machine. The bytes are shared by all clones of the entry.
    Command(Bytes),
    /// A configuration, in force from this entry on (§6).
    Config(Configuration),
}

/// The members of a cluster (§6; thesis §4).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The servers whose majority decides. In a joint configuration, C_new.
    pub voters: BTreeSet<ServerId>,
    /// C_old of a joint configuration, whose majority must also agree. Otherwise empty.
    pub outgoing: BTreeSet<ServerId>,
    /// Servers that receive the log but do not vote (thesis §4.2.1).
    pub learners: BTreeSet<ServerId>,
}

/// PreVote RPC: asks whether the receiver would vote for the sender (thesis §9.6).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreVote {
    /// The term in which the sender would campaign: its own plus 1.
    pub term: Term,
    /// lastLogIndex.
    pub last_index: Index,
    /// lastLogTerm.
    pub last_term: Term,
}

/// RequestVote RPC (Figure 2).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// lastLogIndex.
    pub last_index: Index,
    /// lastLogTerm.
    pub last_term: Term,
    /// Whether the leader asked the sender to campaign. Servers that heard from the leader recently then
    /// vote, too (thesis §4.2.3).
    pub transfer: bool,
}

/// The reply to [`PreVote`] and [`RequestVote`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The voter's term. For a granted pre-vote, the term that was asked for.
    pub term: Term,
    /// voteGranted.
    pub granted: bool,
}

/// AppendEntries RPC (Figure 2). A heartbeat has no entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// prevLogIndex: the index before the new entries.
    pub prev_index: Index,
    /// prevLogTerm.
    pub prev_term: Term,
    /// The new entries.
    pub entries: Vec<Entry>,
    /// leaderCommit.
    pub commit: Index,
    /// The heartbeat round in which the request was sent. The reply repeats it and thereby confirms that the
    /// follower accepted the leader after the round began (thesis §6.4).
    pub round: u64,
}

impl AppendEntries {
    /// Returns the additional time to wait for the reply, for transfer and disk: one second per MiB of
    /// commands, rounded down to multiples of 64 KiB.
    pub fn transfer(&self) -> Duration {
        let length =
            |entry: &Entry| if let Payload::Command(bytes) = &entry.payload { bytes.len() } else { 0 };
        let bytes: usize = self.entries.iter().map(length).sum();
        Duration::from_millis(1000 * (bytes as u64 >> 16) / 16)
    }
}

/// The reply to [`AppendEntries`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The follower's term.
    pub term: Term,
    /// The result.
    pub outcome: Outcome,
    /// The request's round.
    pub round: u64,
}

/// The result of AppendEntries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The follower's log equals the leader's up to this index, on disk.
    Matched(Index),
    /// The follower has no entry at prevLogIndex with prevLogTerm. The fields tell the leader where to
    /// continue (§5.3, last paragraphs).
    Conflict {
        /// The term of the follower's entry at prevLogIndex; `None` if its log is shorter.
        term: Option<Term>,
        /// The follower's first index of that term, or the index after its last entry.
        first: Index,
        /// The prevLogIndex of the request. It distinguishes late replies.
        refused: Index,
    },
    /// The request was of an old term or malformed, and was ignored.
    Stale,
}

/// InstallSnapshot RPC (Figure 13): one chunk of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// What the snapshot replaces.
    pub meta: SnapshotMeta,
    /// The length of the whole snapshot in bytes.
    pub total: u64,
    /// The position of this chunk in bytes.
    pub offset: u64,
    /// The chunk.
    pub chunk: Bytes,
    /// The heartbeat round, as in [`AppendEntries`].
    pub round: u64,
}

/// The part of the log that a snapshot replaces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// lastIncludedIndex: the snapshot replaces all entries up to this one.
    pub last_index: Index,
    /// lastIncludedTerm.
    pub last_term: Term,
    /// The latest configuration up to that entry (§7).
    pub config: Configuration,
}

/// The reply to [`InstallSnapshot`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// The follower's term.
    pub term: Term,
    /// lastIncludedIndex of the snapshot.
    pub last_index: Index,
    /// The offset of the next chunk. The total length means that the snapshot is installed and on disk;
    /// `None`, that the sender does not lead the follower's term.
    pub next: Option<u64>,
    /// The request's round.
    pub round: u64,
}

/// TimeoutNow RPC: asks the receiver to campaign at once (thesis §3.10). It has no reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
}

/// A request of one server to another.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant holds the type of its name")]
pub enum Request {
    PreVote(PreVote),
    RequestVote(RequestVote),
    AppendEntries(AppendEntries),
    InstallSnapshot(InstallSnapshot),
    TimeoutNow(TimeoutNow),
}

/// A reply of one server to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The reply to [`PreVote`].
    PreVote(Vote),
    /// The reply to [`RequestVote`].
    Vote(Vote),
    /// The reply to [`AppendEntries`].
    Appended(Appended),
    /// The reply to [`InstallSnapshot`].
    Installed(Installed),
}
