//! Repairs an order of transactions, one conflict after the other, until it explains all reads.
//!
//! ```text
//!   T1 writes x     T2 writes x     T3 reads x of T1       either T2 before T1, or T3 before T2
//! ```
//!
//! A *conflict* has two repairs, each an edge. If one closes a cycle, the other is *inferred*. If neither
//! does, one is *decided*, once nothing more can be inferred. An edge moves only the nodes that follow its
//! end and stand before its start (Marchetti-Spaccamela, Nanni & Rohnert 1996), and only these are looked at
//! again. So where real time keeps each transaction near its place, a repair takes a time that does not
//! depend on the length of the history.
//!
//! Each edge knows the decisions to which it is due. If both repairs close cycles, the latest decision on
//! these cycles is reversed. The edges that are due to it go with it, and all others stay (dynamic
//! backtracking, Ginsberg 1993). Every reversal adds an edge that is due to earlier decisions only, so the
//! search ends; and it fails only on a cycle that is due to no decision, so the answer is exact.

use super::anomaly::Dependency;
use super::conflicts::{Conflict, Placement};
use super::faults::Fault;
use super::order::{Inferred, Outcome, Search};
use super::writes::union;
use crate::verdict::Budget;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// The number of nodes whose move counts as one state.
const MOVES: usize = 8;

/// An edge that a repair added. Edges are numbered in the order in which they were added.
struct Added {
    edge: Inferred,
    /// The node that it enters.
    to: u32,
    /// The decisions to which it is due, sorted; itself if it was decided.
    due_to: Vec<usize>,
    /// Of a decision: the other repair.
    other: Option<Inferred>,
    /// Of a decision: the edges that are due to it, itself among them.
    dependents: Vec<usize>,
    is_removed: bool,
}

/// The way by which a search for paths came to a node.
#[derive(Clone, Copy, Default)]
struct Visit {
    /// The number of that search.
    round: u64,
    from: u32,
    /// The added edge; `None` for an edge of the graph.
    by: Option<u32>,
}

/// The result of a search for a path from the end of an edge to its start.
enum Reach {
    /// There is none. These nodes have to move behind its start.
    Free(Vec<u32>),
    /// There is one, which is due to these decisions.
    Closes(Vec<usize>),
}

pub(super) struct Repair<'s> {
    search: &'s Search<'s, 's>,
    placement: Placement<'s>,
    added: Vec<Added>,
    /// By node, the added edges that leave it.
    leaving: Vec<Vec<u32>>,
    visits: Vec<Visit>,
    round: u64,
    /// The transactions that may have a conflict.
    suspects: Vec<usize>,
    /// The transactions whose conflicts need a decision, each after its position.
    open: BinaryHeap<Reverse<(u32, usize)>>,
    explored: u64,
    /// The memory of `added`.
    bytes: usize,
}

impl<'s> Repair<'s> {
    /// Begins with an order of all nodes that the edges of the search allow.
    pub(super) fn new(search: &'s Search<'s, 's>, order: Vec<u32>) -> Self {
        Self {
            search,
            added: Vec::new(),
            leaving: vec![Vec::new(); order.len()],
            visits: vec![Visit::default(); order.len()],
            round: 0,
            suspects: Vec::new(),
            open: BinaryHeap::new(),
            explored: order.len() as u64,
            bytes: 0,
            placement: Placement::new(search, order),
        }
    }

    /// Repairs the conflicts of these transactions and all that follow. The order is replayed before it is
    /// returned.
    pub(super) fn run(mut self, mut wrong: Vec<usize>, budget: Budget) -> Outcome {
        while !wrong.is_empty() {
            self.explored += self.leaving.len() as u64;
            self.suspects.extend(wrong.into_iter().rev());
            while let Some((txn, may_decide)) = self.next_suspect() {
                if self.explored > budget.states || self.bytes > budget.bytes() {
                    return Outcome::Exhausted(self.explored);
                }
                if let Err(last) = self.repair(txn, may_decide) {
                    let is_certain = |added: &&Added| !added.is_removed && added.due_to.is_empty();
                    let certain = self.added.iter().filter(is_certain).map(|added| added.edge);
                    return Outcome::Cycle(
                        self.search.added.iter().copied().chain(certain).chain([last]).collect(),
                    );
                }
            }
            wrong = self.search.replay(self.placement.order());
        }
        Outcome::Order(self.search.transactions_of(self.placement.order()))
    }

    /// Returns the next transaction to look at, and whether nothing is left to infer.
    fn next_suspect(&mut self) -> Option<(usize, bool)> {
        let suspect = self.suspects.pop().map(|txn| (txn, false));
        suspect.or_else(|| self.open.pop().map(|Reverse((_, txn))| (txn, true)))
    }

    /// Repairs a conflict of a transaction, if it has one. The error is an edge that the history needs and
    /// that closes a cycle.
    fn repair(&mut self, txn: usize, may_decide: bool) -> Result<(), Inferred> {
        self.explored += 1;
        let mut choice = None;
        for Conflict { one, other } in self.placement.conflicts(txn) {
            let (edge, due_to) = match self.reach(one) {
                Reach::Closes(causes) => (other, causes),
                Reach::Free(first) => match self.reach(other) {
                    Reach::Closes(causes) => (one, causes),
                    Reach::Free(second) => {
                        let is_second = second.len() < first.len();
                        choice.get_or_insert(if is_second {
                            (other, one, second)
                        } else {
                            (one, other, first)
                        });
                        continue;
                    }
                },
            };
            self.suspects.push(txn);
            return self.infer(edge, due_to);
        }
        match choice {
            Some((edge, other, moved)) if may_decide => {
                self.suspects.push(txn);
                self.add(edge, vec![self.added.len()], Some(other), moved);
            }
            Some(_) => {
                let commit = self.search.points.leaves(txn, Dependency::WriteWrite);
                self.open.push(Reverse((self.placement.position(commit), txn)));
            }
            None => {}
        }
        Ok(())
    }

    /// Adds an edge that these decisions need, or reverses decisions if it closes a cycle.
    fn infer(&mut self, mut edge: Inferred, mut due_to: Vec<usize>) -> Result<(), Inferred> {
        loop {
            match self.reach(edge) {
                Reach::Free(moved) => {
                    self.add(edge, due_to, None, moved);
                    return Ok(());
                }
                Reach::Closes(causes) => due_to = union(&due_to, &causes),
            }
            let latest = due_to.pop().filter(|_| self.search.facts.fault != Fault::NeverBacksUp);
            edge = latest.and_then(|latest| self.reverse(latest)).ok_or(edge)?;
        }
    }

    /// Removes a decision and what is due to it, and returns the other repair. The order stays as it is.
    fn reverse(&mut self, decision: usize) -> Option<Inferred> {
        for number in std::mem::take(&mut self.added[decision].dependents) {
            let added = &mut self.added[number];
            if !std::mem::replace(&mut added.is_removed, true) {
                let from = self.search.points.leaves(added.edge.from.txn(), added.edge.dependency);
                self.leaving[from as usize].retain(|other| *other as usize != number);
            }
        }
        self.added[decision].other
    }

    /// Adds an edge, and moves these nodes behind its start.
    fn add(&mut self, edge: Inferred, due_to: Vec<usize>, other: Option<Inferred>, moved: Vec<u32>) {
        let ((from, to), number) = (self.search.points.of(edge), self.added.len());
        self.bytes += 2 * size_of::<Added>() + 3 * size_of_val(&due_to[..]);
        self.explored += (due_to.len() / MOVES) as u64;
        self.leaving[from as usize].push(number as u32);
        self.added.push(Added {
            edge,
            to,
            due_to: Vec::new(),
            other,
            dependents: Vec::new(),
            is_removed: false,
        });
        due_to.iter().for_each(|decision| self.added[*decision].dependents.push(number));
        self.added[number].due_to = due_to;
        self.suspects.extend(moved.iter().filter_map(|node| self.search.transaction_at(*node)));
        self.explored += (self.placement.move_behind(from, moved) / MOVES) as u64;
    }

    /// Follows the paths from the end of an edge, those that are due to few decisions first. They only go up
    /// in the order, so that nothing behind its start leads there.
    fn reach(&mut self, edge: Inferred) -> Reach {
        let (target, start) = self.search.points.of(edge);
        let last = self.placement.position(target);
        self.round += 1;
        let round = self.round;
        let mut reached = Vec::new();
        let mut waiting = VecDeque::from([(start, Visit { round, from: start, by: None })]);
        while let Some((node, visit)) = waiting.pop_front() {
            if self.visits[node as usize].round == round || self.placement.position(node) > last {
                continue;
            }
            self.visits[node as usize] = visit;
            self.explored += 1;
            if node == target {
                return Reach::Closes(self.causes(start, target));
            }
            reached.push(node);
            for next in self.search.successors(node) {
                waiting.push_front((next, Visit { round, from: node, by: None }));
            }
            for number in &self.leaving[node as usize] {
                let added = &self.added[*number as usize];
                let next = (added.to, Visit { round, from: node, by: Some(*number) });
                if added.due_to.is_empty() { waiting.push_front(next) } else { waiting.push_back(next) }
            }
        }
        Reach::Free(reached)
    }

    /// Returns the decisions to which the path is due that was found last.
    fn causes(&self, start: u32, mut node: u32) -> Vec<usize> {
        let mut causes: Vec<usize> = Vec::new();
        while node != start {
            let visit = self.visits[node as usize];
            causes.extend(visit.by.iter().flat_map(|number| &self.added[*number as usize].due_to));
            node = visit.from;
        }
        causes.sort_unstable();
        causes.dedup();
        causes
    }
}
