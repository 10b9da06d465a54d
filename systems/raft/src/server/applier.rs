//! The task that owns the state machine: applies committed entries, answers waiting callers, makes snapshots.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_sim::time::sleep;

use super::mailbox::{Receiver, Sender};
use super::proposal_queue::{Event, ReplyTo};
use super::shared::Shared;
use super::{Config, Error, StateMachine, SubmitError};
use crate::bugs::{Bug, Bugs};
use crate::message::{Entry, Index, Payload, Term};
use crate::protocol::Input;
use crate::spec::{Mark, Observation, digest_bytes};
use crate::storage::{self, Snapshot};

/// A task for the applier. Tasks are executed in order.
pub(super) enum Work {
    /// Applies committed entries.
    Apply(Vec<Entry>),
    /// Replaces the state by a leader's snapshot.
    Restore(Snapshot),
    /// Answers `waiter` when the entry at `index` is applied, provided that it has this term.
    Await { index: Index, term: Term, waiter: Waiter },
    /// Executes a query once all entries up to `index` are applied.
    Read { index: Index, read: PendingRead },
    /// Makes a snapshot.
    Snapshot(ReplyTo<Index>),
    /// Fails all waiting callers: the server no longer leads and cannot know whether their entries will be
    /// committed.
    Deposed,
}

/// A caller that waits until its entry is applied.
pub(super) enum Waiter {
    Result(ReplyTo<Vec<u8>>),
    Index(ReplyTo<Index>),
}

impl Waiter {
    fn fail(self, error: SubmitError) {
        // The caller may have stopped waiting, here and below.
        match self {
            Waiter::Result(to) => _ = to.send(Err(error)),
            Waiter::Index(to) => _ = to.send(Err(error)),
        }
    }

    /// Reports that another entry was committed at the caller's index. A command then had no effect. A
    /// membership change may have one: its joint configuration came earlier, and any leader completes it.
    pub(super) fn fail_replaced(self) {
        let error = if let Waiter::Index(_) = self { SubmitError::Unknown } else { SubmitError::Replaced };
        self.fail(error);
    }
}

/// A read that the protocol has permitted.
pub(super) struct PendingRead {
    pub(super) ticket: u64,
    pub(super) query: Vec<u8>,
    pub(super) reply: ReplyTo<Vec<u8>>,
}

/// The state machine and the last entry that it has applied.
pub(super) struct Replica<S> {
    pub(super) machine: RefCell<S>,
    pub(super) applied: Cell<Index>,
}

impl<S: StateMachine> Replica<S> {
    /// Executes a query on the current state.
    pub(super) fn serve(&self, config: &Config<S>, read: PendingRead) {
        let PendingRead { ticket, query, reply } = read;
        let (server, index) = (config.protocol.id, self.applied.get());
        config.probe.observe(|| Observation::ReadServed { server, ticket, index });
        _ = reply.send(Ok(self.machine.borrow().read(&query)));
    }
}

pub(super) struct Applier<S> {
    config: Rc<Config<S>>,
    shared: Rc<Shared>,
    replica: Rc<Replica<S>>,
    work: Receiver<Work>,
    events: Sender<Event>,
    waiting: BTreeMap<Index, (Term, Waiter)>,
    reads: Vec<(Index, PendingRead)>,
    /// The last entry that the latest snapshot replaces.
    snapshot_end: Index,
    /// Bytes of commands applied since then.
    bytes: u64,
}

impl<S: StateMachine> Applier<S> {
    pub(super) fn new(
        config: Rc<Config<S>>,
        shared: Rc<Shared>,
        replica: Rc<Replica<S>>,
        work: Receiver<Work>,
        events: Sender<Event>,
    ) -> Self {
        let snapshot_end = replica.applied.get();
        let (waiting, reads) = (BTreeMap::new(), Vec::new());
        Applier { config, shared, replica, work, events, waiting, reads, snapshot_end, bytes: 0 }
    }

    /// Runs until the server stops or an error stops it.
    pub(super) async fn run(mut self) {
        loop {
            let work = self.work.receive().await;
            if let Err(error) = self.execute(work).await {
                return self.events.send(Event::Failed(error));
            }
        }
    }

    async fn execute(&mut self, work: Work) -> Result<(), Error> {
        match work {
            Work::Apply(entries) => {
                if !self.config.apply_pause.is_zero() {
                    sleep(self.config.apply_pause).await;
                }
                for entry in &entries {
                    self.apply(entry);
                }
                self.after_progress().await?;
            }
            Work::Restore(snapshot) => {
                self.restore(&snapshot)?;
                self.after_progress().await?;
            }
            Work::Await { index, term, waiter } => {
                if index <= self.applied() {
                    waiter.fail(SubmitError::Unknown);
                } else if let Some((_, older)) = self.waiting.insert(index, (term, waiter)) {
                    older.fail(SubmitError::Unknown);
                }
            }
            Work::Read { index, read } => self.reads.push((index, read)),
            Work::Snapshot(reply) => {
                self.make_snapshot().await?;
                _ = reply.send(Ok(self.snapshot_end));
            }
            Work::Deposed if self.bugs().has(Bug::AnswersByIndex) || self.bugs().has(Bug::ForgetsWaiters) => {
            }
            Work::Deposed => {
                for (_, (_, waiter)) in std::mem::take(&mut self.waiting) {
                    waiter.fail(SubmitError::Unknown);
                }
            }
        }
        let is_ready = |(index, _): &mut (Index, PendingRead)| *index <= self.replica.applied.get();
        for (_, read) in self.reads.extract_if(.., is_ready) {
            self.replica.serve(&self.config, read);
        }
        Ok(())
    }

    fn applied(&self) -> Index {
        self.replica.applied.get()
    }

    fn apply(&mut self, entry: &Entry) {
        let (server, &Entry { index, term, .. }) = (self.config.protocol.id, entry);
        self.config.probe.observe(|| Observation::Applied { server, mark: Mark::of(entry) });
        let result = match &entry.payload {
            Payload::Command(command) => {
                self.bytes += command.len() as u64;
                self.replica.machine.borrow_mut().apply(index, term, command)
            }
            Payload::Noop | Payload::Config(_) => Vec::new(),
        };
        self.replica.applied.set(index);
        let Some((expected, waiter)) = self.waiting.remove(&index) else { return };
        if expected != term && !self.bugs().has(Bug::AnswersByIndex) {
            waiter.fail_replaced();
            return;
        }
        self.config.probe.observe(|| Observation::Acknowledged { server, index, term: expected });
        match waiter {
            Waiter::Result(to) => _ = to.send(Ok(result)),
            Waiter::Index(to) => _ = to.send(Ok(index)),
        }
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let index = snapshot.meta.last_index;
        restore(&self.config, &self.replica, snapshot)?;
        (self.snapshot_end, self.bytes) = (index, 0);
        let later = self.waiting.split_off(&(index + 1));
        for (_, (_, waiter)) in std::mem::replace(&mut self.waiting, later) {
            waiter.fail(SubmitError::Unknown);
        }
        Ok(())
    }

    /// Reports the last applied entry to the protocol, and makes a snapshot if the policy asks for one.
    async fn after_progress(&mut self) -> Result<(), Error> {
        self.report(Input::Applied(self.applied())).await;
        let policy = self.config.snapshots;
        let entries = self.applied().saturating_sub(self.snapshot_end);
        let is_due = policy.entries.is_some_and(|limit| entries >= limit.max(1))
            || policy.bytes.is_some_and(|limit| self.bytes >= limit.max(1));
        if is_due { self.make_snapshot().await } else { Ok(()) }
    }

    async fn make_snapshot(&mut self) -> Result<(), Error> {
        let last = self.applied() - Index::from(self.bugs().has(Bug::SnapshotOneShort));
        let Some(meta) = self.shared.snapshot_meta(last).filter(|_| last > self.snapshot_end) else {
            return Ok(());
        };
        let (server, index, term) = (self.config.protocol.id, meta.last_index, meta.last_term);
        let bytes = self.replica.machine.borrow().snapshot();
        self.config.probe.observe(|| Observation::Snapshot {
            server,
            index,
            term,
            digest: digest_bytes(&bytes),
        });
        let snapshot = Snapshot { meta, bytes };
        storage::write_snapshot(&self.config.storage, &snapshot, self.bugs()).await?;
        (self.snapshot_end, self.bytes) = (index, 0);
        let (meta, length) = (snapshot.meta, snapshot.bytes.len() as u64);
        self.report(Input::Snapshotted { meta, length }).await;
        Ok(())
    }

    /// Passes an input to the event loop, and waits while its queue is overfull.
    async fn report(&self, input: Input) {
        self.events.send_or_wait(Event::Input(input)).await;
    }

    fn bugs(&self) -> Bugs {
        self.config.protocol.bugs
    }
}

/// Replaces the state of the state machine by a snapshot.
pub(super) fn restore<S: StateMachine>(
    config: &Config<S>,
    replica: &Replica<S>,
    snapshot: &Snapshot,
) -> Result<(), Error> {
    let (server, index) = (config.protocol.id, snapshot.meta.last_index);
    config.probe.observe(|| Observation::Restored { server, index, digest: digest_bytes(&snapshot.bytes) });
    let mut machine = replica.machine.borrow_mut();
    machine.restore(&snapshot.bytes).map_err(|reason| Error::Snapshot { index, reason })?;
    replica.applied.set(index);
    Ok(())
}

/// Returns the result that a command would have on a copy of the current state, for
/// [`Bug::AcksBeforeQuorum`].
pub(super) fn predict_result<S: StateMachine>(
    config: &Config<S>,
    replica: &Replica<S>,
    index: Index,
    term: Term,
    command: &[u8],
) -> Vec<u8> {
    debug_assert!(config.protocol.bugs.has(Bug::AcksBeforeQuorum));
    let mut machine = (config.machine)();
    // A machine can read its own snapshot.
    _ = machine.restore(&replica.machine.borrow().snapshot());
    machine.apply(index, term, command)
}
