//! The queue of a server's events, and how code in the same process submits calls to it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stormglass_base::admission::Roster;
use stormglass_base::rsm::Log;
use stormglass_sim::sync::oneshot;

use super::Error;
use super::mailbox::Sender;
use crate::message::{Configuration, Index, Reply, Request, ServerId, Term};
use crate::protocol::{Change, Input, ReadProof, Refusal};

pub use stormglass_base::rsm::SubmitError;

/// A summary of a server's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The server's ID.
    pub id: ServerId,
    /// The current term.
    pub term: Term,
    /// Whether the server leads that term.
    pub leads: bool,
    /// The leader of that term, if known.
    pub leader: Option<ServerId>,
    /// The commit index.
    pub commit: Index,
    /// The last entry that the state machine has applied, or that a snapshot from the leader contains.
    pub applied: Index,
    /// The first index of the log: the one after the snapshot, even if the log is empty.
    pub first_index: Index,
    /// The last index of the log.
    pub last_index: Index,
    /// The last entry that the latest snapshot on disk replaces; 0 without a snapshot.
    pub snapshot: Index,
    /// Bytes of the log on disk, without snapshots.
    pub log_bytes: u64,
    /// The configuration in force.
    pub configuration: Configuration,
}

/// The part of a running server that reports its status.
pub(super) trait ReportStatus {
    fn status(&self) -> Status;
    fn leads(&self) -> bool;
    fn roster(&self) -> Roster;
}

struct RunningServer {
    events: Sender<Event>,
    status: Rc<dyn ReportStatus>,
}

/// The queue through which code in the same process submits commands, reads and other calls to a server.
///
/// It is connected to the server while that runs, also after a restart. Clones are the same queue.
#[derive(Clone, Default)]
pub struct ProposalQueue(Rc<RefCell<Option<RunningServer>>>);

impl ProposalQueue {
    /// Creates a queue that is not connected to a server. Pass it to one in
    /// [`Config::door`](super::Config::door).
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the server's status; `None` while it is not running.
    pub fn status(&self) -> Option<Status> {
        self.0.borrow().as_ref().map(|server| server.status.status())
    }

    /// Returns whether the server runs and believes that it leads. This is cheaper than [`status`](Self::status).
    pub fn leads(&self) -> bool {
        self.0.borrow().as_ref().is_some_and(|server| server.status.leads())
    }

    /// Returns the random tokens with which the cluster was founded; `None` while the server is not running. A cluster
    /// that is founded again after the loss of all its directories has other ones.
    pub fn roster(&self) -> Option<Roster> {
        self.0.borrow().as_ref().map(|server| server.status.roster())
    }

    /// Stops the server because another one has shown that its directory lacks data. No later start uses that directory.
    pub fn condemn(&self, reason: String) {
        if let Some(server) = &*self.0.borrow() {
            server.events.send(Event::Condemned(reason));
        }
    }

    /// Appends a command to the log, if this server leads (`Start` in the course labs). Returns once the
    /// command is in the leader's log on disk. It has taken effect when an entry with this index and term is
    /// applied.
    ///
    /// # Errors
    /// See [`SubmitError`].
    pub async fn propose(&self, command: impl Into<Bytes>) -> Result<(Index, Term), SubmitError> {
        let command = command.into();
        self.call(|reply| Call::Propose { command, reply }).await
    }

    /// Executes a command, if this server leads. Returns its result.
    ///
    /// # Errors
    /// See [`SubmitError`].
    pub async fn submit(&self, command: impl Into<Bytes>) -> Result<Vec<u8>, SubmitError> {
        let command = command.into();
        self.call(|reply| Call::Submit { command, reply }).await
    }

    /// Executes a linearizable query, if this server leads.
    ///
    /// # Errors
    /// See [`SubmitError`]. A query has no effect, so it may always be repeated.
    pub async fn read(&self, query: Vec<u8>, proof: ReadProof) -> Result<Vec<u8>, SubmitError> {
        self.call(|reply| Call::Read { query, proof, reply }).await
    }

    /// Changes the membership, if this server leads. Returns the index of the last configuration once it is
    /// committed. A server must be running before it becomes a voter, since no voter is admitted without its state.
    ///
    /// # Errors
    /// See [`SubmitError`].
    pub async fn change(&self, change: Change) -> Result<Index, SubmitError> {
        self.call(|reply| Call::Change { change, reply }).await
    }

    /// Admits a server that has no state, if this server leads. Returns the index of the entry that admits it once that
    /// is committed.
    pub(super) async fn admit(&self, id: ServerId) -> Result<Index, SubmitError> {
        self.call(|reply| Call::Admit { id, reply }).await
    }

    /// Transfers leadership to this server, or to the voter whose log is most up to date.
    ///
    /// # Errors
    /// See [`SubmitError`].
    pub async fn transfer(&self, to: Option<ServerId>) -> Result<(), SubmitError> {
        self.call(|reply| Call::Transfer { to, reply }).await
    }

    /// Makes a snapshot of the applied state. Returns the last entry that it replaces once it is on disk.
    ///
    /// # Errors
    /// [`SubmitError::Down`], or [`SubmitError::Unknown`] if the server stops meanwhile.
    pub async fn snapshot_now(&self) -> Result<Index, SubmitError> {
        self.call(|reply| Call::Snapshot { reply }).await
    }

    async fn call<T>(&self, make: impl FnOnce(ReplyTo<T>) -> Call) -> Result<T, SubmitError> {
        let (reply, answer) = oneshot::channel();
        {
            let server = self.0.borrow();
            let events = &server.as_ref().ok_or(SubmitError::Down)?.events;
            // The other half of the queue is reserved for messages of other servers.
            if events.is_over_half_full() {
                return Err(Refusal::Busy.into());
            }
            events.send(Event::Call(make(reply)));
        }
        answer.await.unwrap_or(Err(SubmitError::Unknown))
    }

    /// Connects the queue to a server until the returned value is dropped.
    pub(super) fn open(&self, events: Sender<Event>, status: Rc<dyn ReportStatus>) -> Connection {
        *self.0.borrow_mut() = Some(RunningServer { events, status });
        Connection(self.clone())
    }
}

impl Log for ProposalQueue {
    fn submit(&self, command: Vec<u8>) -> impl Future<Output = Result<Vec<u8>, SubmitError>> {
        ProposalQueue::submit(self, command)
    }

    fn read(&self, query: Vec<u8>, proof: ReadProof) -> impl Future<Output = Result<Vec<u8>, SubmitError>> {
        ProposalQueue::read(self, query, proof)
    }
}

impl fmt::Debug for ProposalQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.0.borrow().is_some() { "connected" } else { "not connected" };
        write!(f, "ProposalQueue({state})")
    }
}

/// Where the answer to a call goes.
pub(super) type ReplyTo<T> = oneshot::Sender<Result<T, SubmitError>>;

/// Disconnects its queue when dropped.
pub(super) struct Connection(ProposalQueue);

impl Drop for Connection {
    fn drop(&mut self) {
        // Dropping the server may wake callers, who borrow the queue again. So the borrow must end first.
        let server = self.0.0.borrow_mut().take();
        drop(server);
    }
}

/// An event in the queue of a server.
pub(super) enum Event {
    /// A request of another server.
    Request { from: ServerId, request: Request, reply: oneshot::Sender<Reply> },
    /// An input for the protocol that needs no reply.
    Input(Input),
    /// A call from the same process.
    Call(Call),
    /// An error that stops the server.
    Failed(Error),
    /// The evidence that the server has lost data.
    Condemned(String),
}

/// A call through the [`ProposalQueue`].
pub(super) enum Call {
    Propose { command: Bytes, reply: ReplyTo<(Index, Term)> },
    Submit { command: Bytes, reply: ReplyTo<Vec<u8>> },
    Read { query: Vec<u8>, proof: ReadProof, reply: ReplyTo<Vec<u8>> },
    Change { change: Change, reply: ReplyTo<Index> },
    Admit { id: ServerId, reply: ReplyTo<Index> },
    Transfer { to: Option<ServerId>, reply: ReplyTo<()> },
    Snapshot { reply: ReplyTo<Index> },
}

/// A caller that waits for the protocol's answer.
pub(super) enum Caller {
    Propose(ReplyTo<(Index, Term)>),
    /// With a copy of the command if [`Bug::AcksBeforeQuorum`](crate::bugs::Bug::AcksBeforeQuorum)
    /// needs it.
    Submit(ReplyTo<Vec<u8>>, Option<Bytes>),
    Read(Vec<u8>, ReplyTo<Vec<u8>>),
    Change(ReplyTo<Index>),
    Transfer(ReplyTo<()>),
}

impl Caller {
    pub(super) fn fail(self, error: SubmitError) {
        // The caller may have stopped waiting, hence no check of the result.
        match self {
            Caller::Propose(to) => _ = to.send(Err(error)),
            Caller::Submit(to, _) | Caller::Read(_, to) => _ = to.send(Err(error)),
            Caller::Change(to) => _ = to.send(Err(error)),
            Caller::Transfer(to) => _ = to.send(Err(error)),
        }
    }
}

/// Callers by ticket.
pub(super) type Callers = BTreeMap<u64, Caller>;
