//! What a machine knows of the transactions that it coordinates. It is lost with the process: then others decide them.

use std::collections::{BTreeMap, BTreeSet};

use crate::message::{Configuration, Ending, Execute, LockReply, Record, Region, Tid, Write};

/// What to do with a client's request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Admission {
    /// Execute it.
    New,
    /// It is executed already, with this ending.
    Known(Ending),
    /// It is in process, or older than the last one.
    Late,
}

/// The transactions of one coordinator.
#[derive(Debug, Default)]
pub struct Coordinator {
    machine: u32,
    config: u64,
    /// Those of this configuration.
    present: Present,
    /// The transactions whose clients wait.
    pending: BTreeMap<Tid, Pending>,
    /// The last transaction of each client.
    clients: BTreeMap<u64, (u64, Option<Ending>)>,
}

/// A transaction whose client waits.
#[derive(Debug, Default)]
struct Pending {
    regions: BTreeSet<Region>,
    /// Whether the primaries that have answered have locked its objects.
    locks: BTreeMap<u32, bool>,
    /// The decision, if a change of the configuration has interrupted it.
    decided: Option<bool>,
}

/// The logs of a coordinator at other machines. They end with the configuration.
#[derive(Debug, Default)]
struct Present {
    /// The number of its last transaction.
    number: u64,
    /// The length of its log at each machine.
    positions: BTreeMap<u32, u64>,
    /// The machines that do not know yet that a transaction is truncated.
    unfinished: BTreeMap<Tid, BTreeSet<u32>>,
    /// What is to be truncated at each machine.
    truncated: BTreeMap<u32, Vec<Tid>>,
}

impl Coordinator {
    /// Creates the state of a process that has just started.
    pub fn new(machine: u32) -> Coordinator {
        Coordinator { machine, ..Coordinator::default() }
    }

    /// Decides what to do with a request, which may be a copy.
    pub fn admit(&mut self, request: &Execute) -> Admission {
        match self.clients.get(&request.client) {
            Some((number, Some(ending))) if *number == request.number => Admission::Known(ending.clone()),
            Some((number, _)) if *number >= request.number => Admission::Late,
            _ => {
                self.clients.insert(request.client, (request.number, None));
                Admission::New
            }
        }
    }

    /// Notes the ending of a client's transaction, unless the client has given it up and begun another one.
    pub fn answered(&mut self, request: &Execute, ending: Ending) {
        let last = self.clients.get_mut(&request.client).filter(|(number, _)| *number == request.number);
        if let Some((_, known)) = last {
            *known = Some(ending);
        }
    }

    /// Begins the commit of a transaction.
    pub fn begin(&mut self, regions: BTreeSet<Region>) -> Tid {
        self.present.number += 1;
        let tid = self.next();
        self.pending.insert(tid, Pending { regions, ..Pending::default() });
        tid
    }

    fn next(&self) -> Tid {
        Tid { config: self.config, machine: self.machine, number: self.present.number }
    }

    /// Returns the message that adds a record to the log at a machine. `None`: the configuration is another.
    pub fn write(&mut self, config: u64, to: u32, record: Record) -> Option<Write> {
        if config != self.config {
            return None;
        }
        let position = self.present.positions.entry(to).or_default();
        *position += 1;
        let position = *position - 1;
        let truncated = self.present.truncated.remove(&to).unwrap_or_default();
        // What is remembered of a transaction is needed as long as its client waits, too.
        let pending = self.pending.keys().find(|tid| tid.config == config);
        let oldest = self.present.unfinished.keys().next().into_iter().chain(pending).min().copied();
        let oldest = oldest.unwrap_or(Tid { number: self.present.number + 1, ..self.next() });
        Some(Write { config, from: self.machine, position, record, truncated, oldest })
    }

    /// Notes that a machine has a record.
    pub fn written(&mut self, to: u32, truncated: &[Tid]) {
        for tid in truncated {
            if let Some(machines) = self.present.unfinished.get_mut(tid) {
                machines.remove(&to);
                if machines.is_empty() {
                    self.present.unfinished.remove(tid);
                }
            }
        }
    }

    /// Lets the machines with records of a committed transaction remove them.
    pub fn truncate(&mut self, tid: Tid, machines: BTreeSet<u32>) {
        if tid.config == self.config {
            machines.iter().for_each(|machine| self.present.truncated.entry(*machine).or_default().push(tid));
            self.present.unfinished.insert(tid, machines);
        }
    }

    /// Returns the machines that do not know of truncated transactions.
    pub fn to_truncate(&self) -> Vec<u32> {
        self.present.truncated.keys().copied().collect()
    }

    /// Notes that a primary has locked the objects of a transaction, or not.
    pub fn lock_reply(&mut self, reply: LockReply) {
        if let Some(pending) = self.pending.get_mut(&reply.tid) {
            pending.locks.insert(reply.machine, reply.is_locked);
        }
    }

    /// Returns whether all of `count` primaries have locked, when all have answered.
    pub fn is_locked(&self, tid: Tid, count: usize) -> Option<bool> {
        let replies = &self.pending.get(&tid).filter(|pending| pending.locks.len() == count)?.locks;
        Some(replies.values().all(|is_locked| *is_locked))
    }

    /// Notes that the client of a transaction waits no longer.
    pub fn end(&mut self, tid: Tid) {
        self.pending.remove(&tid);
    }

    /// Begins a configuration. All transactions in process are interrupted.
    pub fn install(&mut self, next: &Configuration) {
        (self.config, self.present) = (next.id, Present::default());
    }

    /// Returns the interrupted transactions whose clients wait.
    pub fn interrupted(&self) -> Vec<(Tid, BTreeSet<Region>)> {
        let pending = self.pending.iter().filter(|(tid, _)| tid.config < self.config);
        pending.map(|(tid, pending)| (*tid, pending.regions.clone())).collect()
    }

    /// Notes the decision on an interrupted transaction.
    pub fn decide(&mut self, tid: Tid, commits: bool) {
        if let Some(pending) = self.pending.get_mut(&tid) {
            pending.decided = Some(commits);
        }
    }

    /// Returns the decision on an interrupted transaction, once there is one.
    pub fn decided(&self, tid: Tid) -> Option<bool> {
        self.pending.get(&tid)?.decided
    }
}
