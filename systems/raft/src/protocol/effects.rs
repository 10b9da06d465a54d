//! Inputs, effects and settings of the protocol.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use crate::bugs::Bugs;
use crate::message::{Entry, Index, Reply, Request, ServerId, SnapshotMeta, Term};
use crate::spec::Observation;

pub use stormglass_base::rsm::{ReadProof, Refusal};

/// One event at a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The time [`Raft::deadline`](super::Raft::deadline) has been reached.
    Tick,
    /// A request arrived from this server. [`Effects::reply`] has the reply.
    Request(ServerId, Request),
    /// The reply to an earlier request arrived from this server.
    Reply(ServerId, Reply),
    /// This server did not reply in time or refused the connection. The request may or may not have arrived.
    Silence(ServerId),
    /// A client's command. Answered by [`Answer::Proposed`] or [`Answer::Refused`].
    Propose {
        /// Identifies the call in the answer.
        ticket: u64,
        /// The command for the state machine.
        command: Bytes,
    },
    /// A client's linearizable read. Answered by [`Answer::ReadAt`] once it may be executed.
    Read {
        /// Identifies the call in the answer.
        ticket: u64,
        /// How the leader ensures that the read is up to date.
        proof: ReadProof,
    },
    /// A change of membership. Answered by [`Answer::Proposed`] with the index of its last configuration.
    Change {
        /// Identifies the call in the answer.
        ticket: u64,
        /// The change.
        change: Change,
    },
    /// A server without state asks to take part. Answered by [`Answer::Proposed`] with the entry that admits it, or
    /// refused as [`Refusal::Pointless`] if the cluster relies on its earlier state.
    Admit {
        /// Identifies the call in the answer.
        ticket: u64,
        /// The server.
        id: ServerId,
    },
    /// A leadership transfer (thesis §3.10). Answered by [`Answer::Transferred`] or
    /// [`Answer::NotTransferred`].
    Transfer {
        /// Identifies the call in the answer.
        ticket: u64,
        /// The next leader; `None` for the voter whose log is most up to date.
        to: Option<ServerId>,
    },
    /// Everything in earlier [`Effects::persist`] is on disk.
    Persisted {
        /// The server's term when the last of it was handed out.
        term: Term,
        /// The last index of the log at that time.
        index: Index,
    },
    /// A snapshot of the state machine is on disk, so the entries that it replaces may be removed.
    Snapshotted {
        /// What it replaces, as [`Raft::snapshot_meta`](super::Raft::snapshot_meta) returned it.
        meta: SnapshotMeta,
        /// Its length in bytes.
        length: u64,
    },
    /// The state machine has applied all entries up to this one.
    Applied(Index),
}

/// A change of membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Adds a learner.
    AddLearner(ServerId),
    /// Makes a learner that has caught up a voter (thesis §4.1).
    Promote(ServerId),
    /// Removes a voter or learner.
    Remove(ServerId),
    /// Replaces the whole set of voters, by joint consensus (§6).
    Replace(BTreeSet<ServerId>),
}

/// What the caller of [`Raft::step`](super::Raft::step) must do, in the order of the fields.
///
/// Only `send_early` may leave before `persist` is on disk: a leader may write while its followers do (thesis
/// §10.2.1). Once `persist` is on disk, the caller passes [`Input::Persisted`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// Observations for the checks of [`spec`](crate::spec), to be reported before anything else is
    /// done.
    pub seen: Vec<Observation>,
    /// A violated guarantee that shows another server to be of another cluster or to have lost data. The
    /// server must stop.
    pub broken: Option<String>,
    /// A follower that no longer has the entry at this index, which it has acknowledged to this leader. It must be
    /// told to stop, because it may have forgotten its vote too.
    pub forgotten: Option<(ServerId, Index)>,
    /// Messages that do not depend on `persist`.
    pub send_early: Vec<(ServerId, Request)>,
    /// Changes of durable state, to be written in this order.
    pub persist: Vec<Persist>,
    /// Messages that depend on `persist`.
    pub send: Vec<(ServerId, Request)>,
    /// The reply to the request of this step. `None` if the step had none, or if it must not be answered.
    pub reply: Option<Reply>,
    /// A snapshot that replaces the state of the state machine, before any entry is applied.
    pub restore: Option<Restore>,
    /// Committed entries, to be applied once and in this order.
    pub apply: Vec<Entry>,
    /// Answers to calls of clients.
    pub answers: Vec<Answer>,
    /// Chunks of the latest snapshot, to be read from disk and sent to followers that need compacted entries.
    pub send_chunk: Vec<SendChunk>,
}

/// A change of durable state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Persist {
    /// A new currentTerm or votedFor (Figure 2).
    HardState(HardState),
    /// Removes the entry at this index and all after it.
    Truncate(Index),
    /// Appends entries to the log.
    Append(Vec<Entry>),
    /// Writes a chunk of a snapshot that is being received. Offset 0 discards what was received before.
    Chunk {
        /// The snapshot.
        meta: SnapshotMeta,
        /// Its total length in bytes.
        total: u64,
        /// Where the chunk begins.
        offset: u64,
        /// The content of the chunk.
        bytes: Bytes,
    },
    /// Makes the received snapshot the server's own, and then removes the entries that it replaces (Figure
    /// 13, 5 to 7).
    Install {
        /// The snapshot.
        meta: SnapshotMeta,
        /// Whether the entries after the snapshot are kept. If not, the whole log is removed.
        keep_suffix: bool,
    },
    /// The server's own snapshot up to this index is on disk: log segments that lie before it may be deleted.
    Compact(Index),
    /// The server's own snapshot up to this index is on disk but older than an installed one. It may be
    /// deleted with the next that is replaced.
    Overtaken(Index),
}

/// currentTerm and votedFor (Figure 2).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HardState {
    /// The latest term that the server has seen.
    pub term: Term,
    /// The candidate that received the server's vote in that term.
    pub voted_for: Option<ServerId>,
}

/// Replaces the state of the state machine by this snapshot, which is on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restore(pub SnapshotMeta);

/// Sends at most [`Config::chunk`] bytes of a snapshot as
/// [`InstallSnapshot`](crate::message::InstallSnapshot). If the snapshot was deleted meanwhile, the
/// caller passes [`Input::Silence`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendChunk {
    /// The receiver.
    pub to: ServerId,
    /// The sender's term.
    pub term: Term,
    /// The snapshot.
    pub meta: SnapshotMeta,
    /// Where the chunk begins.
    pub offset: u64,
    /// The heartbeat round to which it belongs.
    pub round: u64,
}

/// An answer to a client's call, identified by its ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The command or change is in this server's log. It has taken effect if an entry with this index *and
    /// term* is applied, and never will if another one is.
    Proposed {
        /// The ticket of the call.
        ticket: u64,
        /// The index of the entry.
        index: Index,
        /// The term of the entry.
        term: Term,
    },
    /// The call was refused and has no effect.
    Refused {
        /// The ticket of the call.
        ticket: u64,
        /// The reason.
        why: Refusal,
    },
    /// The read may be executed once all entries up to `index` are applied.
    ReadAt {
        /// The ticket of the call.
        ticket: u64,
        /// The read index.
        index: Index,
    },
    /// This server no longer leads.
    Transferred {
        /// The ticket of the call.
        ticket: u64,
    },
    /// The target did not take over within an election timeout. This server still leads, but the target may
    /// yet campaign.
    NotTransferred {
        /// The ticket of the call.
        ticket: u64,
    },
}

/// The durable state with which a server starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// currentTerm and votedFor.
    pub hard: HardState,
    /// What the snapshot replaces; without a snapshot, index 0 and the initial configuration.
    pub snapshot: SnapshotMeta,
    /// The length of the snapshot in bytes.
    pub snapshot_length: u64,
    /// The entries after the snapshot, without gaps.
    pub entries: Vec<Entry>,
    /// The term and the index of the entry that [admitted](Input::Admit) the server. A founder has zeros.
    pub admitted_at: (Term, Index),
}

/// Settings of a server. All servers of a cluster have the same, except for `id`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The server's ID.
    pub id: ServerId,
    /// The range from which each election timeout is drawn (§5.2).
    pub election: RangeInclusive<Duration>,
    /// The heartbeat interval.
    pub heartbeat: Duration,
    /// Whether a server asks for pre-votes before it campaigns (thesis §9.6).
    pub pre_vote: bool,
    /// Whether a leader steps down after an election timeout without answers from a quorum (thesis §6.2).
    pub check_quorum: bool,
    /// Whether a new leader appends a no-op (§8). Without it, whatever requires a committed entry of the
    /// leader's own term waits for the first command: inherited entries, reads and membership changes. The
    /// course labs expect their first command at index 1, hence no no-op.
    pub noop: bool,
    /// The greatest difference in speed between any two clocks, in parts per million. Leases rely on it.
    pub drift_ppm: u32,
    /// The maximal number of entries per AppendEntries.
    pub batch_entries: usize,
    /// The maximal bytes of commands per AppendEntries, except that one entry always fits.
    pub batch_bytes: usize,
    /// The maximal number of AppendEntries with entries that await replies from one follower.
    pub pipeline: usize,
    /// The number of uncommitted entries of its own term at which a leader refuses commands as
    /// [`Refusal::Busy`].
    pub uncommitted: usize,
    /// Bytes of a snapshot per InstallSnapshot. Only the latest snapshot is sent: a follower must receive it
    /// before the leader makes the next.
    pub chunk: usize,
    /// The planted bugs.
    pub bugs: Bugs,
    /// Whether [`Effects::seen`] is filled.
    pub observed: bool,
}

impl Config {
    /// Returns the default settings of server `id`, for a network with a latency of milliseconds.
    pub fn new(id: ServerId) -> Config {
        Config {
            id,
            election: Duration::from_millis(300)..=Duration::from_millis(600),
            heartbeat: Duration::from_millis(60),
            pre_vote: true,
            check_quorum: true,
            noop: true,
            drift_ppm: 1000,
            batch_entries: 256,
            batch_bytes: 256 << 10,
            pipeline: 8,
            uncommitted: 4096,
            chunk: 256 << 10,
            bugs: Bugs::NONE,
            observed: false,
        }
    }
}
