//! The order of the writes of each key, where no read shows it.
//!
//! Of two transactions that write a key, one comes first, and the reads of its version come before the other:
//!
//! ```text
//!   T1 writes x     T2 writes x     T3 reads x of T1       T1 and T3 before T2, or T2 before T1
//! ```
//!
//! A table of all paths in the graph shows which of the two orders would close a cycle. If only one is left, it
//! is taken. If both are possible everywhere, the pairs are decided whose order is most certain: one writer has
//! more transactions before it and fewer after it. If neither order of a pair is possible, the latest decision
//! to which the paths are due is reversed (conflict-directed backjumping, Prosser 1993). So the answer is exact.

use super::faults::Fault;
use crate::grouped::Grouped;
use std::collections::VecDeque;

/// An edge from a node to another.
pub(super) type Edge = (u32, u32);

/// The number of pairs that are decided at once.
const AT_ONCE: usize = 25;

/// The result. A list is one of those that [`Orders::new`] was given.
pub(super) enum Found {
    /// The graph has no cycle with these lists, one for each pair.
    Ordered(Vec<usize>),
    /// The history needs these lists, and the graph has a cycle with them.
    Impossible(Vec<usize>),
    /// The budget ran out.
    Exhausted,
}

/// For each node, the nodes to which there is a path, as bits; itself among them.
struct Paths {
    words: usize,
    rows: Vec<u64>,
}

impl Paths {
    fn has(&self, from: u32, to: u32) -> bool {
        self.rows[from as usize * self.words + to as usize / 64] >> (to % 64) & 1 == 1
    }

    fn row(&self, node: u32) -> &[u64] {
        &self.rows[node as usize * self.words..][..self.words]
    }

    fn add(&mut self, (from, to): Edge) {
        let more = self.row(to).to_vec();
        for row in self.rows.chunks_exact_mut(self.words) {
            if row[from as usize / 64] >> (from % 64) & 1 == 1 {
                row.iter_mut().zip(&more).for_each(|(word, more)| *word |= more);
            }
        }
    }
}

pub(super) struct Orders<'g> {
    graph: &'g Grouped<u32>,
    /// The edges of pair `p` in order `o` are list `2 * p + o`.
    edges: &'g Grouped<Edge>,
    paths: Paths,
    /// By node, the edges of the orders that were taken, each with its pair.
    added: Vec<Vec<(u32, usize)>>,
    /// By pair, its order.
    taken: Vec<Option<usize>>,
    /// By pair, the decisions to which its order is due, sorted; itself if it was decided.
    due_to: Vec<Vec<usize>>,
    /// The pairs whose order was taken, oldest first, and by pair its place there.
    trail: Vec<usize>,
    places: Vec<usize>,
    /// By pair, the order to try first.
    preferred: Vec<usize>,
    /// The pairs, the most certain first; empty before the first decision.
    by_certainty: Vec<usize>,
    explored: u64,
    /// The memory of the lists in `due_to`.
    due_bytes: usize,
    fault: Fault,
}

impl<'g> Orders<'g> {
    /// Prepares the table for a graph without a cycle. `edges` has two lists for each pair of writers of a key:
    /// the edges if the first writer comes first, and those if the second does. The first edge of a list leads
    /// from one writer to the other.
    pub(super) fn new(graph: &'g Grouped<u32>, edges: &'g Grouped<Edge>, fault: Fault) -> Self {
        let (nodes, count) = (graph.len(), edges.len() / 2);
        let mut orders = Self {
            graph,
            edges,
            paths: Paths { words: nodes.div_ceil(64), rows: Vec::new() },
            added: vec![Vec::new(); nodes],
            taken: vec![None; count],
            due_to: vec![Vec::new(); count],
            trail: Vec::new(),
            places: vec![0; count],
            preferred: vec![0; count],
            by_certainty: Vec::new(),
            explored: 0,
            due_bytes: 0,
            fault,
        };
        orders.find_paths();
        orders
    }

    /// Returns the states that the table costs.
    pub(super) fn cost(nodes: usize) -> u64 {
        nodes as u64 * nodes.div_ceil(64) as u64
    }

    /// Orders the pairs. `room` is the memory for the decisions to which their orders are due.
    pub(super) fn run(mut self, states: u64, room: usize) -> Found {
        while self.explored <= states && self.due_bytes <= room {
            match self.infer() {
                Ok(None) => {}
                Ok(Some(open)) if open.is_empty() => return Found::Ordered(self.lists(&self.trail)),
                Ok(Some(open)) => self.decide(&open),
                Err((pair, causes)) => {
                    if let Err(last) = self.reverse(2 * pair, causes) {
                        let certain = self.trail.iter().copied().filter(|pair| self.due_to[*pair].is_empty());
                        let certain: Vec<usize> = certain.collect();
                        return Found::Impossible([self.lists(&certain), vec![last]].concat());
                    }
                }
            }
        }
        Found::Exhausted
    }

    /// Returns the lists of edges that were taken for these pairs.
    fn lists(&self, pairs: &[usize]) -> Vec<usize> {
        pairs.iter().filter_map(|pair| Some(2 * pair + self.taken[*pair]?)).collect()
    }

    /// Finds all paths: those of a node are those of its successors.
    fn find_paths(&mut self) {
        let nodes = self.graph.len();
        self.explored += Self::cost(nodes);
        let successors = |node: usize| {
            self.graph.get(node).iter().copied().chain(self.added[node].iter().map(|(to, _)| *to))
        };
        let mut missing = vec![0_u32; nodes];
        (0..nodes).flat_map(successors).for_each(|to| missing[to as usize] += 1);
        let mut order: Vec<u32> = (0..nodes as u32).filter(|node| missing[*node as usize] == 0).collect();
        let mut next = 0;
        while let Some(node) = order.get(next).copied() {
            next += 1;
            for to in successors(node as usize) {
                missing[to as usize] -= 1;
                if missing[to as usize] == 0 {
                    order.push(to);
                }
            }
        }
        let words = self.paths.words;
        let mut paths = Paths { words, rows: std::mem::take(&mut self.paths.rows) };
        paths.rows.resize(nodes * words, 0);
        for node in order.into_iter().rev() {
            let mut row = vec![0; words];
            row[node as usize / 64] |= 1 << (node % 64);
            for to in successors(node as usize) {
                row.iter_mut().zip(paths.row(to)).for_each(|(word, more)| *word |= more);
            }
            paths.rows[node as usize * words..][..words].copy_from_slice(&row);
        }
        self.paths = paths;
    }

    fn edges(&self, pair: usize, order: usize) -> &'g [Edge] {
        self.edges.get(2 * pair + order)
    }

    /// Returns an edge of this order that would close a cycle.
    fn obstacle(&self, pair: usize, order: usize) -> Option<Edge> {
        self.edges(pair, order).iter().copied().find(|(from, to)| self.paths.has(*to, *from))
    }

    /// Takes every order whose opposite would close a cycle. Returns the open pairs if there was none; the error
    /// is a pair without a possible order, with the decisions to which that is due.
    fn infer(&mut self) -> Result<Option<Vec<usize>>, (usize, Vec<usize>)> {
        let (mut open, mut is_changed) = (Vec::new(), false);
        let all = if self.by_certainty.is_empty() { 0..self.taken.len() } else { 0..self.by_certainty.len() };
        for at in all {
            let pair = self.by_certainty.get(at).copied().unwrap_or(at);
            if self.taken[pair].is_some() {
                continue;
            }
            self.explored += 1;
            let (order, edge) = match [0, 1].map(|order| self.obstacle(pair, order)) {
                [None, None] => {
                    open.push(pair);
                    continue;
                }
                [Some(one), Some(other)] => {
                    return Err((pair, union(&self.causes(one), &self.causes(other))));
                }
                [Some(edge), None] => (1, edge),
                [None, Some(edge)] => (0, edge),
            };
            let causes = self.causes(edge);
            let order = if self.fault == Fault::InferredReversed { 1 - order } else { order };
            self.take(pair, order, causes);
            is_changed = true;
        }
        Ok((!is_changed).then_some(open))
    }

    fn take(&mut self, pair: usize, order: usize, due_to: Vec<usize>) {
        self.taken[pair] = Some(order);
        self.due_bytes += due_to.capacity() * size_of::<usize>();
        self.due_bytes -= std::mem::replace(&mut self.due_to[pair], due_to).capacity() * size_of::<usize>();
        self.places[pair] = self.trail.len();
        self.trail.push(pair);
        for edge in self.edges(pair, order) {
            if !self.paths.has(edge.0, edge.1) {
                self.explored += self.paths.words as u64;
                self.paths.add(*edge);
                self.added[edge.0 as usize].push((edge.1, pair));
            }
        }
    }

    /// Decides some of the open pairs.
    fn decide(&mut self, open: &[usize]) {
        if self.by_certainty.is_empty() {
            self.sort_by_certainty(open);
        }
        let open = self.by_certainty.iter().filter(|pair| self.taken[**pair].is_none());
        for pair in open.copied().take(AT_ONCE).collect::<Vec<_>>() {
            if self.obstacle(pair, self.preferred[pair]).is_some() {
                return;
            }
            self.take(pair, self.preferred[pair], vec![pair]);
        }
    }

    /// Sorts the pairs by how much more their writers have before them than after them.
    fn sort_by_certainty(&mut self, open: &[usize]) {
        let nodes = self.graph.len();
        let mut scores = vec![0_i64; nodes];
        for from in 0..nodes as u32 {
            for (at, word) in self.paths.row(from).iter().enumerate() {
                scores[from as usize] -= i64::from(word.count_ones());
                let mut rest = *word;
                while rest != 0 {
                    scores[64 * at + rest.trailing_zeros() as usize] += 1;
                    rest &= rest - 1;
                }
            }
        }
        let mut certain: Vec<(i64, usize)> = Vec::with_capacity(open.len());
        for pair in open {
            let [one, other] = [0, 1].map(|order| scores[self.edges(*pair, order)[0].0 as usize]);
            let difference = other - one;
            self.preferred[*pair] = usize::from(difference < 0);
            certain.push((-difference.abs(), *pair));
        }
        certain.sort_unstable();
        self.by_certainty = certain.into_iter().map(|(_, pair)| pair).collect();
    }

    /// Returns the decisions to which the path is due that makes an edge impossible.
    fn causes(&self, (from, to): Edge) -> Vec<usize> {
        if self.by_certainty.is_empty() {
            return Vec::new();
        }
        // The path with the fewest added edges, each of which has decisions.
        let mut before: Vec<Option<(u32, Option<usize>, u32)>> = vec![None; self.graph.len()];
        let mut waiting = VecDeque::from([(to, 0)]);
        before[to as usize] = Some((to, None, 0));
        while let Some((node, distance)) = waiting.pop_front().filter(|(node, _)| *node != from) {
            let mut visit = |next: u32, pair: Option<usize>| {
                let distance = distance + u32::from(pair.is_some());
                let is_nearer = before[next as usize].is_none_or(|(.., known)| distance < known);
                if is_nearer && self.paths.has(next, from) {
                    before[next as usize] = Some((node, pair, distance));
                    match pair {
                        None => waiting.push_front((next, distance)),
                        Some(_) => waiting.push_back((next, distance)),
                    }
                }
            };
            self.graph.get(node as usize).iter().for_each(|next| visit(*next, None));
            self.added[node as usize].iter().for_each(|(next, pair)| visit(*next, Some(*pair)));
        }
        let (mut causes, mut at) = (Vec::new(), from);
        while at != to {
            let Some((node, pair, _)) = before[at as usize] else { break };
            causes.extend(pair.iter().flat_map(|pair| &self.due_to[*pair]));
            at = node;
        }
        causes.sort_unstable();
        causes.dedup();
        causes.shrink_to_fit();
        causes
    }

    /// Reverses the latest of these decisions. If there is none, the history has no order, and the error is a
    /// list that it needs and that closes a cycle; at first, that is `last`.
    fn reverse(&mut self, mut last: usize, mut causes: Vec<usize>) -> Result<(), usize> {
        loop {
            let Some(latest) = causes.iter().copied().max_by_key(|pair| self.places[*pair]) else {
                return Err(last);
            };
            causes.retain(|pair| *pair != latest);
            let order = 1 - self.taken[latest].unwrap_or(0);
            for pair in self.trail.split_off(self.places[latest]) {
                self.taken[pair] = None;
            }
            let taken = &self.taken;
            self.added.iter_mut().for_each(|edges| edges.retain(|(_, pair)| taken[*pair].is_some()));
            self.find_paths();
            self.preferred[latest] = order;
            match self.obstacle(latest, order) {
                None => {
                    self.take(latest, order, causes);
                    return Ok(());
                }
                Some(edge) => (last, causes) = (2 * latest + order, union(&causes, &self.causes(edge))),
            }
        }
    }
}

/// Returns the elements of two sorted lists, sorted.
pub(super) fn union(one: &[usize], other: &[usize]) -> Vec<usize> {
    let mut all = [one, other].concat();
    all.sort_unstable();
    all.dedup();
    all
}
