//! The event loop: passes events to the protocol and carries out its effects, one group of events at a time.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use stormglass_sim::sync::oneshot;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{Instant, timeout_at};
use stormglass_sim::{reachable, sometimes, state};

use super::applier::{PendingRead, Replica, Waiter, Work, predict_result};
use super::mailbox::{Receiver, Sender};
use super::proposal_queue::{Call, Caller, Callers, Event};
use super::shared::Shared;
use super::transport::Transport;
use super::{Config, Error, StateMachine, SubmitError, wrong_directory};
use crate::bugs::{Bug, Bugs};
use crate::message::{Entry, Index, InstallSnapshot, Reply, Request, ServerId, Term};
use crate::protocol::{Answer, Effects, Input, Persist, Refusal, Role, SendChunk};
use crate::spec::Observation;
use crate::storage::{self, Storage};

/// The longest command in bytes. A message holds several.
const MAX_COMMAND: usize = 16 << 20;

/// The longest wait for events if the protocol has no deadline.
const MAX_WAIT: Duration = Duration::from_secs(3600);

/// An effect that must wait until the changes of its step are on disk.
enum Deferred {
    Send(ServerId, Request),
    /// The reply to another server's request, if the protocol has made one.
    Reply(Option<Reply>, oneshot::Sender<Reply>),
    /// Restores the snapshot up to this entry.
    Restore(Index),
    Apply(Vec<Entry>),
    Answer(Answer),
    SendChunk(SendChunk),
}

/// Moves the effects that wait for the disk to `deferred`, in the order in which they are carried out.
fn defer(effects: &mut Effects, reply_to: Option<oneshot::Sender<Reply>>, deferred: &mut Vec<Deferred>) {
    // `step` has handled the ignored fields. There is no `..`, so that a new field fails to compile until it is handled.
    let Effects {
        seen: _,
        broken: _,
        forgotten: _,
        send_early: _,
        persist: _,
        send,
        reply,
        restore,
        apply,
        answers,
        send_chunk,
    } = effects;
    take_each(send, |(to, request)| deferred.push(Deferred::Send(to, request)));
    if let (reply, Some(to)) = (reply.take(), reply_to) {
        deferred.push(Deferred::Reply(reply, to));
    }
    if let Some(restore) = restore.take() {
        deferred.push(Deferred::Restore(restore.0.last_index));
    }
    if !apply.is_empty() {
        deferred.push(Deferred::Apply(std::mem::take(apply)));
    }
    take_each(answers, |answer| deferred.push(Deferred::Answer(answer)));
    take_each(send_chunk, |chunk| deferred.push(Deferred::SendChunk(chunk)));
}

/// Moves each effect of a list into `act`. Most lists are empty, and `drain` is slow for those.
#[inline]
fn take_each<T>(effects: &mut Vec<T>, act: impl FnMut(T)) {
    if !effects.is_empty() {
        effects.drain(..).for_each(act);
    }
}

pub(super) struct EventLoop<S> {
    pub(super) config: Rc<Config<S>>,
    pub(super) shared: Rc<Shared>,
    replica: Rc<Replica<S>>,
    storage: Storage,
    transport: Rc<Transport>,
    work: Sender<Work>,
    started: Instant,
    callers: Callers,
    last_ticket: u64,
    /// Changes to be written in the current group.
    persist: Vec<Persist>,
    deferred: Vec<Deferred>,
    /// The memory of deferred effects that were carried out.
    spare: Vec<Deferred>,
    /// The term that the server leads.
    leads: Option<Term>,
    /// Whether the server lost the leadership in the current group, so that all waiting callers get an error.
    is_deposed: bool,
    /// The violated guarantee because of which the server must stop.
    broken: Option<String>,
}

impl<S: StateMachine> EventLoop<S> {
    pub(super) fn new(
        config: Rc<Config<S>>,
        shared: Rc<Shared>,
        replica: Rc<Replica<S>>,
        storage: Storage,
        transport: Rc<Transport>,
        work: Sender<Work>,
        started: Instant,
    ) -> Self {
        EventLoop {
            config,
            shared,
            replica,
            storage,
            transport,
            work,
            started,
            callers: Callers::new(),
            last_ticket: 0,
            persist: Vec::new(),
            deferred: Vec::new(),
            spare: Vec::new(),
            leads: None,
            is_deposed: false,
            broken: None,
        }
    }

    /// Runs until an error stops the server.
    pub(super) async fn run(mut self, mut events: Receiver<Event>) -> Error {
        let (mut group, max_events) = (VecDeque::new(), self.config.group.max(1));
        self.shared.log_bytes.set(self.storage.log_bytes());
        loop {
            let deadline = self.shared.raft.borrow().deadline().min(self.now() + MAX_WAIT);
            // A timeout means that a tick is due.
            _ = timeout_at(self.started + deadline, events.receive_many(&mut group, max_events)).await;
            if let Err(error) = self.process(&mut group).await {
                return error;
            }
        }
    }

    async fn process(&mut self, group: &mut VecDeque<Event>) -> Result<(), Error> {
        sometimes!(group.len() > 1, "raft: several events share a turn");
        while let Some(event) = group.pop_front() {
            match event {
                Event::Request { from, request, reply } => {
                    self.step(Input::Request(from, request), Some(reply));
                }
                Event::Input(input) => self.step(input, None),
                Event::Call(call) => self.handle_call(call),
                Event::Failed(error) => return Err(error),
                Event::Condemned(reason) => {
                    let server = self.config.protocol.id;
                    self.config.probe.observe(|| Observation::Unreadable { server, reason: reason.clone() });
                    return Err(self.storage.condemn(reason).await.into());
                }
            }
        }
        if self.now() >= self.shared.raft.borrow().deadline() {
            self.step(Input::Tick, None);
        }
        if let Some(broken) = self.broken.take() {
            return Err(Error::Broken(broken));
        }
        // Once the changes are on disk, the protocol may commit entries, which has effects of its own.
        loop {
            if self.bugs().has(Bug::RepliesBeforeFsync) {
                let deferred = self.take_deferred();
                self.carry_out(deferred).await?;
            }
            let persisted = self.persist().await?;
            let deferred = self.take_deferred();
            let is_last = persisted.is_none();
            // First: the observer must see a vote before the candidate receives it.
            persisted.into_iter().for_each(|persisted| self.step(persisted, None));
            self.carry_out(deferred).await?;
            if is_last {
                return Ok(());
            }
        }
    }

    /// Returns the time since the start, which is the protocol's clock.
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn bugs(&self) -> Bugs {
        self.config.protocol.bugs
    }

    /// Passes an input to the protocol, carries out what need not wait for the disk, and defers the rest.
    fn step(&mut self, input: Input, reply_to: Option<oneshot::Sender<Reply>>) {
        let raft = &mut *self.shared.raft.borrow_mut();
        let effects = raft.step_in_place(self.now(), input);
        take_each(&mut effects.seen, |seen| self.config.probe.observe(|| seen));
        if let Some(broken) = effects.broken.take() {
            self.broken.get_or_insert(broken);
        }
        if let Some(((follower, index), term)) = effects.forgotten.take().zip(self.leads) {
            wrong_directory::report_forgotten(
                &self.config,
                follower,
                term,
                index,
                self.shared.roster.clone(),
            );
        }
        take_each(&mut effects.send_early, |(to, request)| self.transport.send(to, request));
        take_each(&mut effects.persist, |change| self.persist.push(change));
        defer(effects, reply_to, &mut self.deferred);
        let leads = (raft.role() == Role::Leader).then(|| raft.term());
        state!("role", "{} of term {}", raft.role(), raft.term());
        if leads.is_some() && raft.commit() > 0 {
            state!("progress", "has committed up to entry {}", raft.commit());
        }
        self.is_deposed |= self.leads.is_some() && self.leads != leads;
        self.leads = leads;
    }

    /// Writes the changes of the group. Returns the input that reports them to the protocol, if there were
    /// any.
    async fn persist(&mut self) -> Result<Option<Input>, Error> {
        if self.persist.is_empty() {
            return Ok(None);
        }
        self.storage.persist(&mut self.persist).await?;
        self.shared.log_bytes.set(self.storage.log_bytes());
        let raft = self.shared.raft.borrow();
        let (server, term, index) = (raft.id(), raft.term(), raft.last_index());
        self.config.probe.observe(|| Observation::Synced { server, index });
        Ok(Some(Input::Persisted { term, index }))
    }

    fn take_deferred(&mut self) -> Vec<Deferred> {
        std::mem::replace(&mut self.deferred, std::mem::take(&mut self.spare))
    }

    /// Carries out deferred effects in the order of the steps.
    async fn carry_out(&mut self, mut deferred: Vec<Deferred>) -> Result<(), Error> {
        // Of several snapshots in a group, the last replaces the files of the others and all entries before it.
        let restores = |effect: &Deferred| matches!(effect, Deferred::Restore(_));
        let replaced =
            deferred.iter().position(restores).unwrap_or(0)..deferred.iter().rposition(restores).unwrap_or(0);
        for (position, effect) in deferred.drain(..).enumerate() {
            match effect {
                Deferred::Send(to, request) => self.transport.send(to, request),
                // The sender may have stopped waiting; so may the callers below.
                Deferred::Reply(Some(reply), to) => _ = to.send(reply),
                Deferred::Reply(None, _) => {}
                Deferred::Restore(_) | Deferred::Apply(_) if replaced.contains(&position) => {}
                Deferred::Restore(index) => {
                    let snapshot = storage::read_snapshot(&self.config.storage, index).await?;
                    self.work.send(Work::Restore(snapshot));
                }
                Deferred::Apply(entries) => {
                    self.work.send(Work::Apply(entries));
                    if self.bugs().has(Bug::WaitsForTheMachine) {
                        let (waiter, finished) = oneshot::channel();
                        self.work.send(Work::Await { index: 0, term: 0, waiter: Waiter::Index(waiter) });
                        _ = finished.await;
                    }
                }
                Deferred::Answer(answer) => self.handle_answer(answer),
                Deferred::SendChunk(chunk) => self.send_chunk(chunk),
            }
        }
        self.spare = deferred;
        // Last, so that it also fails callers whose commands were proposed in the same group.
        if std::mem::take(&mut self.is_deposed) {
            self.work.send(Work::Deposed);
        }
        Ok(())
    }

    fn handle_call(&mut self, call: Call) {
        let unapplied = self.shared.raft.borrow().commit().saturating_sub(self.replica.applied.get());
        let is_busy = self.leads.is_some() && unapplied > self.config.queue as u64;
        match call {
            Call::Propose { reply, .. } if is_busy => _ = reply.send(Err(Refusal::Busy.into())),
            Call::Submit { reply, .. } if is_busy => _ = reply.send(Err(Refusal::Busy.into())),
            Call::Propose { command, reply } => self.propose(command, Caller::Propose(reply)),
            Call::Submit { command, reply } => {
                let copy = self.bugs().has(Bug::AcksBeforeQuorum).then(|| command.clone());
                self.propose(command, Caller::Submit(reply, copy));
            }
            Call::Read { query, proof, reply } => {
                let ticket = self.register(Caller::Read(query, reply));
                let server = self.config.protocol.id;
                self.config.probe.observe(|| Observation::ReadBegins { server, ticket });
                self.step(Input::Read { ticket, proof }, None);
            }
            Call::Change { change, reply } => {
                let ticket = self.register(Caller::Change(reply));
                self.step(Input::Change { ticket, change }, None);
            }
            Call::Admit { id, reply } => {
                let ticket = self.register(Caller::Change(reply));
                self.step(Input::Admit { ticket, id }, None);
            }
            Call::Transfer { to, reply } => {
                let ticket = self.register(Caller::Transfer(reply));
                self.step(Input::Transfer { ticket, to }, None);
            }
            Call::Snapshot { reply } => self.work.send(Work::Snapshot(reply)),
        }
    }

    fn propose(&mut self, command: Bytes, caller: Caller) {
        if command.len() > MAX_COMMAND {
            let why = format!("the command has {} bytes; at most {MAX_COMMAND} are allowed", command.len());
            caller.fail(Refusal::Pointless(why).into());
            return;
        }
        let ticket = self.register(caller);
        self.step(Input::Propose { ticket, command }, None);
    }

    /// Stores a caller until the protocol answers. Returns its ticket.
    fn register(&mut self, caller: Caller) -> u64 {
        self.last_ticket += 1;
        self.callers.insert(self.last_ticket, caller);
        self.last_ticket
    }

    fn handle_answer(&mut self, answer: Answer) {
        match answer {
            Answer::Proposed { ticket, index, term } => {
                if let Some(caller) = self.callers.remove(&ticket) {
                    self.on_proposed(caller, index, term);
                }
            }
            Answer::Refused { ticket, why } => {
                if let Some(caller) = self.callers.remove(&ticket) {
                    caller.fail(why.into());
                }
            }
            Answer::ReadAt { ticket, index } => {
                let Some(Caller::Read(query, reply)) = self.callers.remove(&ticket) else { return };
                let read = PendingRead { ticket, query, reply };
                if index <= self.replica.applied.get() || self.bugs().has(Bug::ReadsBeforeApplied) {
                    self.replica.serve(&self.config, read);
                } else {
                    reachable!("raft: a read waits until the state machine is there");
                    self.work.send(Work::Read { index, read });
                }
            }
            Answer::Transferred { ticket } => {
                if let Some(Caller::Transfer(reply)) = self.callers.remove(&ticket) {
                    _ = reply.send(Ok(()));
                }
            }
            Answer::NotTransferred { ticket } => {
                if let Some(caller) = self.callers.remove(&ticket) {
                    caller.fail(SubmitError::Unknown);
                }
            }
        }
    }

    /// The caller's entry is in the log. Answers now, or when the entry is applied.
    fn on_proposed(&self, caller: Caller, index: Index, term: Term) {
        let waiter = match caller {
            Caller::Propose(reply) => {
                _ = reply.send(Ok((index, term)));
                return;
            }
            Caller::Submit(reply, Some(command)) => {
                let server = self.config.protocol.id;
                let result = predict_result(&self.config, &self.replica, index, term, &command);
                self.config.probe.observe(|| Observation::Acknowledged { server, index, term });
                _ = reply.send(Ok(result));
                return;
            }
            Caller::Submit(reply, None) => Waiter::Result(reply),
            Caller::Change(reply) => Waiter::Index(reply),
            Caller::Read(..) | Caller::Transfer(_) => return,
        };
        self.work.send(Work::Await { index, term, waiter });
    }

    /// Reads a chunk of a snapshot and sends it, in a task of its own.
    pub(super) fn send_chunk(&self, chunk: SendChunk) {
        let (shared, transport) = (self.shared.clone(), self.transport.clone());
        let max_bytes = self.config.protocol.chunk.max(1);
        let sending = async move {
            let SendChunk { to, term, meta, offset, round } = chunk;
            let snapshot = match shared.snapshot(meta.last_index).await {
                Ok(snapshot) => snapshot,
                // A later snapshot has replaced it.
                Err(_) if shared.snapshot_end() != meta.last_index => return transport.report_silence(to),
                Err(error) => return transport.fail(error.into()),
            };
            let total = snapshot.bytes.len();
            let from = usize::try_from(offset).unwrap_or(total).min(total);
            let bytes = &snapshot.bytes[from..total.min(from.saturating_add(max_bytes))];
            let (total, chunk) = (total as u64, Bytes::copy_from_slice(bytes));
            let request = InstallSnapshot { term, meta, total, offset, chunk, round };
            transport.send(to, Request::InstallSnapshot(request));
        };
        drop(spawn(sending));
    }
}
