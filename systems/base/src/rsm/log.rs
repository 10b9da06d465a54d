//! The interface of a replicated log, by which one service runs on several protocols.

/// The ID of a server. It is never reused for another server.
pub type ServerId = u64;

/// A term: a period with at most one leader (§5.1).
pub type Term = u64;

/// A position in the log.
pub type Index = u64;

/// How a leader ensures that no newer leader has committed anything that a read would miss (thesis §6.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadProof {
    /// A quorum answers a heartbeat round that began after the read arrived (ReadIndex).
    Quorum,
    /// The leader's lease, which relies on the bound on clock drift. Without a lease, a quorum.
    Lease,
}

/// Why a call was refused. It has no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// This server does not lead. It names the leader if it knows one.
    #[error("this server does not lead")]
    NotLeader(Option<ServerId>),
    /// Too many entries are uncommitted.
    #[error("too many commands are waiting; try again later")]
    Busy,
    /// A leadership transfer is in progress.
    #[error("a leadership transfer is in progress; try again later")]
    Transferring,
    /// A membership change is in progress, or no entry of the leader's term has committed yet.
    #[error("another membership change is in progress, or the leader was just elected; try again later")]
    ChangeInProgress,
    /// The request is invalid for the current configuration; says why.
    #[error("{0}")]
    Pointless(String),
}

/// Why a call failed. Each variant says whether the call may have taken effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// No effect: the server refused the call.
    #[error("refused: {0}")]
    Refused(#[from] Refusal),
    /// No effect: the server is not running.
    #[error("the server is not running")]
    Down,
    /// No effect: another leader's entry was committed at the same index.
    #[error("another entry was committed in its place")]
    Replaced,
    /// The call may have taken effect or may still do so: the server stopped, lost the leadership, or installed
    /// a snapshot in place of the entry.
    #[error("outcome unknown")]
    Unknown,
}

impl SubmitError {
    /// Returns whether the call has had no effect and never will.
    pub fn is_certain(&self) -> bool {
        *self != SubmitError::Unknown
    }

    /// Returns the leader, if the server named one when it refused the call.
    pub fn leader(&self) -> Option<ServerId> {
        if let SubmitError::Refused(Refusal::NotLeader(leader)) = self { *leader } else { None }
    }
}

/// One server's end of a replicated log with a [`StateMachine`](crate::rsm::StateMachine) on it. Clones are the
/// same end.
pub trait Log: Clone + 'static {
    /// Executes a command, if this server leads. Returns its result.
    ///
    /// # Errors
    /// See [`SubmitError`].
    fn submit(&self, command: Vec<u8>) -> impl Future<Output = Result<Vec<u8>, SubmitError>>;

    /// Executes a linearizable query, if this server leads.
    ///
    /// # Errors
    /// See [`SubmitError`]. A query has no effect, so it may always be repeated.
    fn read(&self, query: Vec<u8>, proof: ReadProof) -> impl Future<Output = Result<Vec<u8>, SubmitError>>;
}
