//! The replica in a server: executes decisions in order on the state machine, and answers those who wait for them.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::rsm::StateMachine;
use stormglass_sim::sync::oneshot;

use crate::message::{ServerId, Slot, Value};
use crate::protocol::Acceptor;
use crate::spec::{Ghost, Observation, Probe};

/// A state machine, and what waits for it.
pub(super) struct Replica {
    server: ServerId,
    machine: Box<dyn StateMachine>,
    /// The first slot that is not executed.
    slot_out: Slot,
    /// Bytes of commands executed since the last snapshot.
    bytes: u64,
    compact_after: u64,
    /// The callers whose commands this server has proposed, by slot.
    callers: BTreeMap<Slot, Caller>,
    reads: Vec<Read>,
    probe: Probe,
}

/// A caller that waits for the result of its command.
struct Caller {
    command: Value,
    reply: oneshot::Sender<Vec<u8>>,
}

/// A query that waits until the state is certainly current.
struct Read {
    query: Vec<u8>,
    since: Duration,
    by_lease: bool,
    /// For the observer: the last slot whose result a caller had received when the query arrived.
    answered: Slot,
    reply: oneshot::Sender<Vec<u8>>,
}

impl Replica {
    /// Creates a replica with a state machine in its initial state. A snapshot replaces the log after `compact_after` bytes
    /// of commands, or as many as the last one has if that is more.
    pub(super) fn new(
        server: ServerId,
        machine: Box<dyn StateMachine>,
        compact_after: u64,
        probe: Probe,
    ) -> Replica {
        let (callers, reads) = (BTreeMap::new(), Vec::new());
        Replica { server, machine, slot_out: 1, bytes: 0, compact_after, callers, reads, probe }
    }

    /// Returns the result of a command once it is decided in this slot. There is none if the server no longer leads then.
    pub(super) fn result(&mut self, slot: Slot, command: Value) -> oneshot::Receiver<Vec<u8>> {
        let (reply, result) = oneshot::channel();
        self.callers.insert(slot, Caller { command, reply });
        result
    }

    /// Returns the answer to a query that arrived at the time `since`. There is none if the server no longer leads.
    pub(super) fn read(
        &mut self,
        query: Vec<u8>,
        since: Duration,
        by_lease: bool,
    ) -> oneshot::Receiver<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        let answered = self.probe.ghost(Ghost::answered).unwrap_or_default();
        self.reads.push(Read { query, since, by_lease, answered, reply });
        answer
    }

    /// Returns whether queries wait.
    pub(super) fn has_reads(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Leaves all commands that wait without a result: the next leader may decide on other values in their slots.
    pub(super) fn dismiss_callers(&mut self) {
        self.callers.clear();
    }

    /// Leaves all queries that wait without an answer.
    pub(super) fn dismiss_reads(&mut self) {
        self.reads.clear();
    }

    /// Executes the new decisions, and replaces the log by a snapshot if it is long.
    ///
    /// # Errors
    /// If the state machine cannot read another server's snapshot; says why.
    pub(super) fn execute(&mut self, acceptor: &mut Acceptor) -> Result<(), String> {
        let (server, snapshot) = (self.server, acceptor.memory().snapshot.clone());
        if self.slot_out < snapshot.slot_out {
            self.machine.restore(&snapshot.state)?;
            (self.slot_out, self.bytes) = (snapshot.slot_out, 0);
            self.probe.observe(|| Observation::Restored { server, slot_out: snapshot.slot_out });
        }
        for (slot, value) in acceptor.decided(self.slot_out) {
            self.probe.observe(|| Observation::Executed { server, slot, value: value.clone() });
            let result = match value {
                Value::Noop => Vec::new(),
                Value::Command(command) => {
                    self.bytes += command.len() as u64;
                    // Servers may have accepted the value in different ballots, so there is no common term.
                    self.machine.apply(slot, 0, command)
                }
            };
            self.slot_out = slot + 1;
            if let Some(Caller { command, reply }) = self.callers.remove(&slot) {
                self.probe.observe(|| Observation::Answered { slot, command });
                // Fails if the caller no longer waits, here and below.
                _ = reply.send(result);
            }
        }
        if self.bytes >= self.compact_after.max(snapshot.state.len() as u64) {
            let last = snapshot.state.len() as u64;
            self.probe.observe(|| Observation::Compacted { server, least: self.compact_after.max(last) });
            acceptor.compact(self.machine.snapshot());
            self.bytes = 0;
        }
        Ok(())
    }

    /// Answers the queries for which `may_read` returns true, given the time at which they arrived and whether a lease is
    /// enough.
    pub(super) fn answer_reads(&mut self, may_read: impl Fn(Duration, bool) -> bool) {
        for read in self.reads.extract_if(.., |read| may_read(read.since, read.by_lease)) {
            let (slot_out, answered) = (self.slot_out, read.answered);
            self.probe.observe(|| Observation::Read { slot_out, answered });
            _ = read.reply.send(self.machine.read(&read.query));
        }
    }
}
