//! The serialization graph (Adya 1999, §3.1): the dependencies between transactions.
//!
//! If each of many transactions comes before each of many others, the edges pass an auxiliary node, a
//! *joint*. Examples are the readers of a version and the transactions that overwrote it, and returns and
//! later calls. That keeps the graph linear in the history. An edge that leaves a joint continues the one
//! that entered it, and does not count in the length of a cycle.

use super::anomaly::{Beyond, Dependency};
use super::facts::{At, Facts, Key, sessions};
use super::faults::Fault;
use super::level::{Cycles, Level};
use crate::sort::Sort;
use petgraph::graph::{DiGraph, NodeIndex};
use rustc_hash::FxHashSet;

/// The reason for an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Edge {
    pub(super) dependency: Dependency,
    /// The micro-operation of the transaction that the edge leaves; meaningless if it leaves a joint.
    pub(super) from: u32,
    /// The micro-operation of the transaction that the edge enters; meaningless if it enters a joint.
    pub(super) to: u32,
    /// Whether the edge was inferred because its opposite closes a cycle.
    pub(super) inferred: bool,
}

impl Edge {
    /// Creates an edge between two micro-operations, which are given by their places in their transactions.
    pub(super) fn new(dependency: Dependency, (from, to): (usize, usize), inferred: bool) -> Self {
        Self { dependency, from: from as u32, to: to as u32, inferred }
    }
}

/// The graph. The nodes `0..transactions` are transactions, the others are joints.
pub(super) struct Graph {
    pub(super) edges: DiGraph<(), Edge, u32>,
    pub(super) transactions: usize,
}

impl Graph {
    /// Creates the graph of all dependencies that the level respects.
    pub(super) fn new(facts: &Facts<'_>, level: Level) -> Self {
        let transactions = facts.history.len();
        let of_data = facts.keys.iter().map(|key| key.order.len() + 2 * key.sights.len()).sum();
        let mut graph = Self { edges: DiGraph::with_capacity(transactions, of_data), transactions };
        (0..transactions).for_each(|_| {
            graph.edges.add_node(());
        });
        for key in &facts.keys {
            graph.order_versions(key);
            graph.reads_of_versions(facts, key, level.cycles() > Cycles::OfDependencies);
        }
        if level.beyond() >= Beyond::Process && facts.fault != Fault::ProcessForgotten {
            graph.order_sessions(facts);
        }
        if level.beyond() == Beyond::RealTime && facts.fault != Fault::RealTimeForgotten {
            graph.order_real_time(facts);
        }
        graph
    }

    /// Creates the graph of the writes alone: those of lists, and these `ordered` pairs.
    pub(super) fn of_writes(facts: &Facts<'_>, ordered: &[[At; 2]]) -> Self {
        let transactions = facts.history.len();
        let mut graph = Self { edges: DiGraph::default(), transactions };
        (0..transactions).for_each(|_| _ = graph.edges.add_node(()));
        for key in &facts.keys {
            graph.order_versions(key);
        }
        for [first, second] in ordered {
            graph.between(*first, *second, Dependency::WriteWrite);
        }
        graph
    }

    pub(super) fn is_joint(&self, node: NodeIndex) -> bool {
        node.index() >= self.transactions
    }

    fn joint(&mut self) -> NodeIndex {
        self.edges.add_node(())
    }

    fn link(&mut self, from: NodeIndex, to: NodeIndex, dependency: Dependency, ops: (usize, usize)) {
        self.edges.add_edge(from, to, Edge::new(dependency, ops, false));
    }

    fn between(&mut self, from: At, to: At, dependency: Dependency) {
        if from.txn() != to.txn() {
            self.link(node(from), node(to), dependency, (from.op(), to.op()));
        }
    }

    /// Adds edges from each of `from` to each of `to`; no transaction may be in both.
    fn all_between(&mut self, from: &[At], to: &[At], dependency: Dependency) {
        if from.is_empty() || to.is_empty() {
            return;
        }
        let joint = self.joint();
        from.iter().for_each(|at| self.link(node(*at), joint, dependency, (at.op(), 0)));
        to.iter().for_each(|at| self.link(joint, node(*at), dependency, (0, at.op())));
    }

    /// Orders the appends that a read saw as it saw them, and puts those that no read saw after all of them.
    fn order_versions(&mut self, key: &Key) {
        for pair in key.order.windows(2) {
            self.between(pair[0], pair[1], Dependency::WriteWrite);
        }
        if let Some(last) = key.order.last() {
            let unseen: Vec<At> = unseen(key).into_iter().filter(|at| at.txn() != last.txn()).collect();
            self.all_between(&[*last], &unseen, Dependency::WriteWrite);
        }
    }

    /// Puts each reader of a version after its writer and, if `anti`, before the transactions that overwrote
    /// it.
    fn reads_of_versions(&mut self, facts: &Facts<'_>, key: &Key, anti: bool) {
        for sight in &key.sights {
            if let Some(version) = sight.version {
                self.between(version, sight.at, Dependency::WriteRead);
            }
        }
        if !anti || facts.fault == Fault::AntiDependenciesForgotten {
            return;
        }
        if key.is_list {
            for sight in &key.sights {
                let newer = key.order[sight.seen as usize..].iter();
                let mut newer =
                    newer.filter(|at| sight.version.is_none_or(|version| version.txn() != at.txn()));
                if let Some(next) = newer.next() {
                    self.between(sight.at, *next, Dependency::ReadWrite);
                }
            }
            let readers = key.sights.iter().filter(|sight| sight.seen as usize == key.order.len());
            let readers: Vec<At> = readers.map(|sight| sight.at).collect();
            self.overwritten(&readers, &unseen(key));
            return;
        }
        let readers = key.sights.iter().filter(|sight| sight.version.is_none());
        let readers: Vec<At> = readers.map(|sight| sight.at).collect();
        self.overwritten(&readers, &key.writes);
        let mut seen: Vec<_> =
            key.sights.iter().filter_map(|sight| Some((sight.version?, sight.at))).collect();
        seen.order_by_key(|(version, at)| (version.txn(), version.op(), at.txn()));
        for group in seen.chunk_by(|(one, _), (other, _)| one == other) {
            let readers: Vec<At> = group.iter().map(|(_, at)| *at).collect();
            let wrote = |at: &At| key.writes.binary_search_by_key(&at.txn(), |write| write.txn()).ok();
            let mut writes: Vec<At> =
                readers.iter().filter_map(wrote).map(|write| key.writes[write]).collect();
            writes.dedup_by_key(|at| at.txn());
            self.overwritten(&readers, &writes);
        }
    }

    /// Adds the edges between the `readers` of a version and the `writers` of later ones.
    ///
    /// A writer that is among the readers wrote the next version, since it would have seen any version in
    /// between, and so comes before all other writers; that needs at least snapshots. Of two such writers
    /// each would have to be the next one: the first gets the edges of the next, and the others close a cycle
    /// with it.
    fn overwritten(&mut self, readers: &[At], writers: &[At]) {
        let reading: FxHashSet<usize> = readers.iter().map(|at| at.txn()).collect();
        let Some(next) = writers.iter().find(|at| reading.contains(&at.txn())) else {
            return self.all_between(readers, writers, Dependency::ReadWrite);
        };
        let others: Vec<At> = writers.iter().filter(|at| at.txn() != next.txn()).copied().collect();
        readers.iter().for_each(|at| self.between(*at, *next, Dependency::ReadWrite));
        self.all_between(&[*next], &others, Dependency::WriteWrite);
    }

    /// Orders the transactions of each client. One of unknown outcome may take effect after later ones, so
    /// that none comes after it.
    fn order_sessions(&mut self, facts: &Facts<'_>) {
        for session in sessions(facts.history).into_values() {
            let mut before: Option<usize> = None;
            for txn in session.into_iter().filter(|txn| facts.committed[*txn]) {
                if let Some(before) = before {
                    self.between(At::new(before, 0), At::new(txn, 0), Dependency::Process);
                }
                before = facts.history[txn].end().map(|_| txn).or(before);
            }
        }
    }

    /// Orders transactions by real time, with a chain of joints: one for each instant at which a transaction
    /// returned. A transaction comes after the last joint before its call.
    fn order_real_time(&mut self, facts: &Facts<'_>) {
        let committed = || (0..self.transactions).filter(|txn| facts.committed[*txn]);
        let mut ends: Vec<(u64, usize)> =
            committed().filter_map(|txn| Some((facts.history[txn].end()?, txn))).collect();
        let mut calls: Vec<(u64, usize)> = committed().map(|txn| (facts.history[txn].call, txn)).collect();
        ends.sort_unstable();
        calls.sort_unstable();
        let mut calls = calls.into_iter().peekable();
        let mut last: Option<NodeIndex> = None;
        let touches = |call: u64, end: u64| match facts.fault {
            Fault::OpenIntervals => call < end,
            _ => call <= end,
        };
        for group in ends.chunk_by(|(one, _), (other, _)| one == other) {
            while let Some((_, txn)) = calls.next_if(|(call, _)| touches(*call, group[0].0)) {
                last.iter().for_each(|joint| self.real_time(*joint, NodeIndex::new(txn)));
            }
            let joint = self.joint();
            last.iter().for_each(|before| self.real_time(*before, joint));
            group.iter().for_each(|(_, txn)| self.real_time(NodeIndex::new(*txn), joint));
            last = Some(joint);
        }
        for (_, txn) in calls {
            last.iter().for_each(|joint| self.real_time(*joint, NodeIndex::new(txn)));
        }
    }

    fn real_time(&mut self, from: NodeIndex, to: NodeIndex) {
        self.link(from, to, Dependency::RealTime, (0, 0));
    }
}

fn node(at: At) -> NodeIndex {
    NodeIndex::new(at.txn())
}

/// Returns the appends of committed transactions that no read saw.
fn unseen(key: &Key) -> Vec<At> {
    if !key.is_list {
        return Vec::new();
    }
    let seen: FxHashSet<At> = key.order.iter().copied().collect();
    key.writes.iter().filter(|at| !seen.contains(at)).copied().collect()
}
