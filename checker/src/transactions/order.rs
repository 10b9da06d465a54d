//! From a graph without cycles to an order that explains the history, or to the edges that were missing.
//!
//! The graph leaves the order of writes open if no read shows it. So the search sorts the graph topologically
//! ([`schedule`](super::schedule)) and executes the transactions in that order. If every read returns what is
//! in the history, and under snapshot isolation no two concurrent transactions write the same key, the order
//! is a solution. If not, [`repair`](super::repair) changes it. The answer is exact within the budget (the
//! problem is NP-complete: Papadimitriou 1979 for serializability, Biswas & Enea 2019 for the others). With
//! lists the graph alone decides serializability.

use super::accesses::{Access, Accesses};
use super::anomaly::Dependency;
use super::facts::{At, Facts};
use super::faults::Fault;
use super::graph::{Edge, Graph};
use super::level::{Cycles, Level};
use super::repair::Repair;
use super::schedule::Scheduler;
use crate::grouped::Grouped;
use crate::verdict::Budget;
use petgraph::graph::NodeIndex;
use petgraph::visit::EdgeRef;

/// The result of a search.
pub(super) enum Outcome {
    /// The transactions in order.
    Order(Vec<usize>),
    /// There is no order: with these edges the graph has a cycle.
    Cycle(Vec<Inferred>),
    /// The budget ran out.
    Exhausted(u64),
}

/// An edge that the history does not show, but that every explanation of it needs.
#[derive(Clone, Copy)]
pub(super) struct Inferred {
    pub(super) from: At,
    pub(super) to: At,
    pub(super) dependency: Dependency,
}

impl Inferred {
    pub(super) fn add_to(self, graph: &mut Graph) {
        let edge = Edge::new(self.dependency, (self.from.op(), self.to.op()), true);
        graph.edges.add_edge(NodeIndex::new(self.from.txn()), NodeIndex::new(self.to.txn()), edge);
    }
}

/// The nodes of the search: one for each node of the graph, or two where a transaction reads at one point and
/// commits at another.
#[derive(Clone, Copy)]
pub(super) struct Points {
    split: bool,
    pub(super) transactions: usize,
}

impl Points {
    /// The node that an edge leaves: anti-dependencies leave the point of the reads, all others the commit.
    pub(super) fn leaves(self, node: usize, dependency: Dependency) -> u32 {
        self.node(node, dependency != Dependency::ReadWrite)
    }

    /// The node that an edge enters: anti-dependencies enter the commit, all others the point of the reads.
    pub(super) fn enters(self, node: usize, dependency: Dependency) -> u32 {
        self.node(node, dependency == Dependency::ReadWrite)
    }

    /// Returns the nodes that an edge leaves and enters.
    pub(super) fn of(self, edge: Inferred) -> (u32, u32) {
        (self.leaves(edge.from.txn(), edge.dependency), self.enters(edge.to.txn(), edge.dependency))
    }

    fn node(self, node: usize, is_commit: bool) -> u32 {
        match self.split {
            true => 2 * node as u32 + u32::from(is_commit && node < self.transactions),
            false => node as u32,
        }
    }
}

pub(super) struct Search<'f, 'a> {
    pub(super) facts: &'f Facts<'a>,
    pub(super) points: Points,
    /// By node, the ends of the edges of the graph.
    pub(super) successors: Grouped<u32>,
    /// By node, the ends of the edges that were added; empty as long as there is none.
    more: Vec<Vec<u32>>,
    pub(super) added: Vec<Inferred>,
    pub(super) accesses: Accesses,
}

impl<'f, 'a> Search<'f, 'a> {
    /// Prepares a search. The graph is dropped early, since it is large.
    pub(super) fn new(facts: &'f Facts<'a>, graph: Graph, level: Level) -> Self {
        let transactions = graph.transactions;
        let split = level.cycles() == Cycles::WithoutAdjacentAntiDependencies;
        let points = Points { split, transactions };
        let edges = graph.edges.edge_references().map(|edge| {
            let dependency = edge.weight().dependency;
            let from = points.leaves(edge.source().index(), dependency);
            (from, points.enters(edge.target().index(), dependency))
        });
        // Between the two points of a transaction.
        let own = (0..if split { transactions as u32 } else { 0 }).map(|txn| (2 * txn, 2 * txn + 1));
        let nodes = graph.edges.node_count() * if split { 2 } else { 1 };
        let successors = Grouped::new(nodes, edges.chain(own));
        drop(graph);
        // At read committed a read may be as old as it likes.
        let accesses = match level.cycles() > Cycles::OfDependencies {
            true => Accesses::new(facts),
            false => Accesses::none(transactions),
        };
        Self { facts, points, successors, more: Vec::new(), added: Vec::new(), accesses }
    }

    pub(super) fn add(&mut self, edge: Inferred) {
        let (from, to) = self.points.of(edge);
        if self.more.is_empty() {
            self.more = vec![Vec::new(); self.successors.len()];
        }
        self.more[from as usize].push(to);
        self.added.push(edge);
    }

    pub(super) fn successors(&self, node: u32) -> impl Iterator<Item = u32> {
        let more = self.more.get(node as usize).into_iter().flatten();
        self.successors.get(node as usize).iter().chain(more).copied()
    }

    /// Sorts the graph, whatever the budget, and repairs the order within it.
    pub(super) fn run(self, budget: Budget) -> Outcome {
        let Some(order) = self.sorted() else { return Outcome::Cycle(self.added) };
        let wrong = self.replay(&order);
        if wrong.is_empty() {
            return Outcome::Order(self.transactions_of(&order));
        }
        Repair::new(&self, order).run(wrong, budget)
    }

    /// All nodes in an order that the edges allow; `None` if they close a cycle.
    fn sorted(&self) -> Option<Vec<u32>> {
        let nodes = self.successors.len();
        let mut missing = vec![0_u32; nodes];
        (0..nodes as u32).flat_map(|node| self.successors(node)).for_each(|to| missing[to as usize] += 1);
        let order = Scheduler::new(self.facts, &self.accesses, self.points.split, missing)
            .run(|node, visit| self.successors(node).for_each(visit));
        (order.len() == nodes).then_some(order)
    }

    /// Runs the transactions, and lists those whose reads or writes do not fit.
    pub(super) fn replay(&self, order: &[u32]) -> Vec<usize> {
        let mut wrong = Vec::new();
        let split = self.points.split;
        // By key, the current version and when it was written.
        let mut current: Vec<(u32, usize)> = (0..self.accesses.keys as u32).map(|key| (key, 0)).collect();
        let mut begun = vec![0; if split { self.points.transactions } else { 0 }];
        for (position, node) in order.iter().enumerate() {
            let Some(txn) = self.transaction_at(*node) else { continue };
            if !split || node.is_multiple_of(2) {
                begun.get_mut(txn).into_iter().for_each(|begun| *begun = position);
                let is_stale = |read: &Access| current[read.key as usize].0 != read.version;
                if self.accesses.reads.get(txn).iter().any(is_stale)
                    && self.facts.fault != Fault::AntiDependenciesForgotten
                {
                    wrong.push(txn);
                }
            }
            if !split || !node.is_multiple_of(2) {
                for write in self.accesses.writes.get(txn) {
                    let (_, when) =
                        std::mem::replace(&mut current[write.key as usize], (write.version, position));
                    if split && when > begun[txn] && self.facts.fault != Fault::WriteConflictsIgnored {
                        wrong.push(txn);
                    }
                }
            }
        }
        wrong
    }

    /// Returns the committed transaction to which a node belongs.
    pub(super) fn transaction_at(&self, node: u32) -> Option<usize> {
        let txn = node as usize / if self.points.split { 2 } else { 1 };
        (txn < self.points.transactions && self.facts.committed[txn]).then_some(txn)
    }

    /// Returns the transaction that commits at a node.
    fn commits_at(&self, node: u32) -> Option<usize> {
        self.transaction_at(node).filter(|_| !self.points.split || !node.is_multiple_of(2))
    }

    /// Returns the writes that take effect at a node.
    pub(super) fn committed_at(&self, node: u32) -> &[Access] {
        self.commits_at(node).map_or(&[], |txn| self.accesses.writes.get(txn))
    }

    pub(super) fn transactions_of(&self, order: &[u32]) -> Vec<usize> {
        order.iter().filter_map(|node| self.commits_at(*node)).collect()
    }
}
