//! What an observer sees of servers and clients, and the state that it keeps.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::rc::Rc;

use stormglass_base::probe::{self, Property};

use super::model;
use crate::message::{Change, Op, Origin, Outcome, Part, Tree, Txn, Zxid};
use crate::protocol::Server;

/// One observed event.
#[derive(Debug)]
pub enum Observation {
    /// A server has read its disk.
    Started(Rc<RefCell<Server>>),
    /// A server has made a step.
    Stepped(Rc<RefCell<Server>>),
    /// A server is about to say that it has accepted an epoch, and has the history of another one up to a transaction.
    Promised(u32, u64, (u64, Zxid)),
    /// A client calls operations. This is the identity of the first.
    Called(Origin, Vec<Op>),
    /// The client of a session receives an event.
    Notified(u64, Part),
    /// A client receives the outcome of an operation, and the last transaction before that.
    Returned((Origin, Op), (Zxid, Outcome)),
}

/// A transaction that was in a log, the one before it, and what one process without faults does with the same write.
#[derive(Debug)]
pub(super) struct Known {
    pub(super) txn: Txn,
    pub(super) before: Zxid,
    pub(super) outcome: Outcome,
    tree: Tree,
}

/// Everything observed so far, indexed for the properties.
#[derive(Debug, Default)]
pub struct Ghost {
    pub(super) calls: BTreeMap<Origin, Op>,
    pub(super) txns: BTreeMap<Zxid, Known>,
    /// The transactions that a server has applied.
    pub(super) order: BTreeSet<Zxid>,
    /// The last transaction of each server, and the last that its clients see.
    pub(super) lasts: BTreeMap<u32, (Zxid, Option<Zxid>)>,
    /// What each server has promised: see [`Observation::Promised`].
    pub(super) promises: BTreeMap<u32, (u64, (u64, Zxid))>,
    /// The last transaction of the leader of each epoch when it began.
    pub(super) begun: BTreeMap<u64, Zxid>,
    /// For each session the last transaction that it has seen, and the last that any had seen when it called.
    pub(super) sessions: BTreeMap<u64, (Zxid, Zxid)>,
    /// What sessions watch, and which transaction had changed it last.
    pub(super) watches: BTreeMap<(u64, Part), Option<Zxid>>,
    /// How many transactions each server has kept since its last snapshot.
    lengths: BTreeMap<u32, usize>,
    initial: Tree,
}

impl Ghost {
    /// Returns the last epoch. Divided by the number of servers, its remainder is the index of the leader.
    pub fn epoch(&self) -> u64 {
        self.begun.last_key_value().map_or(0, |(epoch, _)| *epoch)
    }

    /// Returns the last transaction that a server has applied.
    pub fn committed(&self) -> Zxid {
        self.order.last().copied().unwrap_or_default()
    }

    /// Returns whether the server has the last transaction that one has applied, perhaps not yet on its disk.
    pub fn has_committed(&self, server: u32) -> bool {
        self.lasts.get(&server).is_some_and(|(last, _)| *last >= self.committed())
    }

    /// Returns whether clients of all `count` servers see everything.
    pub fn is_level(&self, count: usize) -> bool {
        let level = (self.committed(), Some(self.committed()));
        self.lasts.len() == count && self.lasts.values().all(|last| *last == level)
    }

    /// Returns whether a server answers clients.
    pub fn is_serving(&self, server: u32) -> bool {
        self.lasts.get(&server).is_some_and(|(_, seen)| seen.is_some())
    }

    /// Returns for each server how many transactions it has kept since its last snapshot.
    pub fn log_lengths(&self) -> Vec<usize> {
        self.lengths.values().copied().collect()
    }

    /// Returns whether the server has no new transaction.
    pub(super) fn has_seen(&self, server: &Server) -> bool {
        self.lasts.get(&server.id).is_some_and(|(last, _)| *last == server.history.last())
    }

    /// Returns the tree after a transaction.
    pub(super) fn tree(&self, zxid: Zxid) -> Option<&Tree> {
        if zxid == Zxid::default() { Some(&self.initial) } else { Some(&self.txns.get(&zxid)?.tree) }
    }

    /// Returns a transaction and all that it follows on.
    pub(super) fn chain(&self, zxid: Zxid) -> impl Iterator<Item = Zxid> {
        successors(Some(zxid), |zxid| Some(self.txns.get(zxid)?.before))
    }

    /// Notes what is new in a server: transactions, and whether they are committed.
    fn step(&mut self, server: &Server) {
        let (history, mut before, is_new) = (&server.history, server.history.start, !self.has_seen(server));
        for txn in history.after(before).iter().filter(|_| is_new) {
            if !self.txns.contains_key(&txn.zxid) {
                let closing = [Change::Close];
                let changes = match self.calls.get(&txn.origin) {
                    Some(Op::Write(changes)) => &changes[..],
                    _ => &closing,
                };
                let tree = self.tree(before).cloned().unwrap_or_default();
                let (tree, outcome) = model::write(tree, txn.zxid, txn.origin, changes);
                self.txns.insert(txn.zxid, Known { txn: txn.clone(), before, outcome, tree });
            }
            before = txn.zxid;
        }
        self.lengths.insert(server.id, history.after(history.start).len());
        let applied = server.is_serving.then_some(history.applied);
        self.lasts.insert(server.id, (history.last(), applied));
        let committed = self.committed();
        let new: Vec<Zxid> = self.chain(history.applied).take_while(|zxid| *zxid > committed).collect();
        self.order.extend(new);
        self.begun.entry(server.current).or_insert(history.last());
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = (Origin, Op);
    type Outcome = (Zxid, Outcome);

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started(server) | Observation::Stepped(server) => self.step(&server.borrow()),
            Observation::Promised(server, accepted, history) => {
                let last = self.promises.entry(server).or_default();
                *last = (last.0.max(accepted), last.1.max(history));
            }
            Observation::Called(origin, ops) => {
                let numbered = (origin.xid..).zip(ops);
                self.calls.extend(numbered.map(|(xid, op)| (Origin { xid, ..origin }, op)));
                let latest = self.sessions.values().map(|(seen, _)| *seen).max().unwrap_or_default();
                self.sessions.entry(origin.session).or_default().1 = latest;
            }
            Observation::Notified(session, part) => _ = self.watches.remove(&(session, part)),
            Observation::Returned((origin, op), (zxid, _)) => {
                self.sessions.entry(origin.session).or_default().0 = zxid;
                if let Op::Read(part, true) = op {
                    let since = self.tree(zxid).and_then(|tree| model::modified(tree, &part));
                    self.watches.insert((origin.session, part), since);
                }
            }
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Stepped(server) = seen else { return None };
        let server = server.borrow();
        let role = if server.is_leader() { "leads" } else { "follows" };
        let applied = super::words::zxid(server.history.applied);
        server
            .is_serving
            .then(|| format!("{role} in epoch {}, and has applied up to {applied}", server.current))
    }

    fn returned(call: &(Origin, Op), answer: &(Zxid, Outcome)) -> Observation {
        Observation::Returned(call.clone(), answer.clone())
    }

    fn describe(call: &(Origin, Op), answer: Option<&(Zxid, Outcome)>) -> String {
        let result = answer.map(|(_, outcome)| format!(": {}", super::words::outcome(outcome)));
        super::words::op(&call.1) + &result.unwrap_or_default()
    }
}
