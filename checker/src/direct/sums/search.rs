//! The best-first search over the configurations of a counter.
//!
//! Of the configurations with an untried step, the one is continued that has come furthest. Jumps wait until
//! the search has stalled for a while, since an increment that is used in vain may be missed much later.

use super::timeline::{Operation, Timeline};
use rustc_hash::FxHashSet;
use std::collections::BinaryHeap;

/// The number of steps between two jumps, once the search has stalled.
const BETWEEN: usize = 16;

/// The number of operations at the end of the best order that stay open when the search starts again.
const OPEN: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Configuration {
    /// The first completed operation that is not placed.
    base: u32,
    /// The bits of the later ones that are.
    ahead: u64,
    sum: i128,
}

/// The beginning of a search.
pub(super) struct Start {
    at: Configuration,
    /// The part of the sum that is due to increments of unknown outcome.
    jumped: i128,
    /// By value, the number of these increments; `None` if jumps may reach any sum that they span.
    used: Option<Vec<u32>>,
}

impl Start {
    pub(super) fn first(timeline: &Timeline) -> Self {
        let at = Configuration { base: 0, ahead: 0, sum: 0 };
        Self { at, jumped: 0, used: Some(vec![0; timeline.unknown.len()]) }
    }

    /// Returns a start from which every order can be completed that exists from the return of `base` on.
    pub(super) fn any(timeline: &Timeline, base: usize) -> Self {
        let reads = timeline.in_flight(base).filter(|operation| operation.is_read && base > 0);
        let ahead = reads.fold(0, |bits, read| bits | read.bit);
        // A read that returned before shows what the completed increments cannot have added.
        let shown = (0..base).filter(|at| timeline.grows && timeline.operations[*at].is_read).map(|at| {
            let open = timeline.in_flight(at).filter(|operation| !operation.is_read);
            let read = timeline.operations[at];
            read.value - read.before - open.map(|increment| increment.value).sum::<i128>()
        });
        let jumped = shown.fold(0, i128::max);
        let sum = timeline.operations[base].before + jumped;
        Self { at: Configuration { base: base as u32, ahead, sum }, jumped, used: None }
    }
}

/// The end of a search.
#[derive(PartialEq, Eq)]
pub(super) enum Ended {
    Reached,
    /// All configurations were tried.
    Exhausted,
    /// There is no room for more.
    Full,
}

/// The step that led to a configuration.
#[derive(Clone, Copy)]
enum Transition {
    /// None, or a jump; the numbers of increments used say which.
    Jump,
    /// The completed increment with this entry.
    Increment(u32),
}

#[derive(Clone, Copy)]
struct Node {
    at: Configuration,
    jumped: i128,
    parent: u32,
    step: Transition,
    /// The start of its numbers in `used`.
    used: u32,
    /// The next step to try: the operations in flight as increments, then as reads to jump to.
    next: u32,
}

pub(super) struct Search<'t> {
    timeline: &'t Timeline,
    start: Start,
    nodes: Vec<Node>,
    /// Lists as in [`Start::used`], one after the other.
    used: Vec<u32>,
    entered: FxHashSet<Configuration>,
    /// The nodes with an untried increment, and those with an untried jump; each after its base.
    waiting: [BinaryHeap<(u32, u32)>; 2],
    /// The number of steps since `best` changed.
    stalled: usize,
    /// The number of such steps before the first jump.
    delay: usize,
    /// The node that came furthest.
    best: usize,
    /// The work for jumps, in configurations.
    effort: usize,
}

impl<'t> Search<'t> {
    pub(super) fn new(timeline: &'t Timeline, start: Start, delay: usize) -> Self {
        let Start { at, jumped, .. } = start;
        let used = start.used.clone().unwrap_or_default();
        let (nodes, entered, waiting) = Default::default();
        let mut search =
            Self { timeline, start, nodes, used, entered, waiting, stalled: 0, delay, best: 0, effort: 0 };
        let at = search.with_reads(at, |_| {});
        search.nodes.push(Node { at, jumped, parent: 0, step: Transition::Jump, used: 0, next: 0 });
        search.wait(0, false);
        search
    }

    /// Returns the number of operations that the best order has without a gap.
    pub(super) fn furthest(&self) -> usize {
        self.nodes[self.best].at.base as usize
    }

    /// Searches until the first `goal` operations are placed.
    pub(super) fn run(&mut self, room: usize, goal: usize) -> Ended {
        while self.furthest() < goal {
            if self.nodes.len() + self.effort > room {
                return Ended::Full;
            }
            self.stalled += 1;
            let first = usize::from(self.stalled >= self.delay && self.stalled.is_multiple_of(BETWEEN));
            let next = self.waiting[first].pop().or_else(|| self.waiting[1 - first].pop());
            let Some((_, id)) = next else { return Ended::Exhausted };
            let node = self.nodes[id as usize];
            let width = self.timeline.in_flight(node.at.base as usize).count() as u32;
            let end = if node.next < width { width } else { 2 * width };
            let found = (node.next..end).find(|next| self.try_step(id, *next % width, end > width));
            let next = found.map_or(end, |tried| tried + 1);
            self.nodes[id as usize].next = next;
            if next < width || next < 2 * width && !self.timeline.unknown.is_empty() {
                self.wait(id, next >= width);
            }
        }
        Ended::Reached
    }

    fn wait(&mut self, id: u32, for_jump: bool) {
        self.waiting[usize::from(for_jump)].push((self.nodes[id as usize].at.base, id));
    }

    /// Places an increment in flight, or jumps to a read in flight. Returns whether the configuration is new.
    fn try_step(&mut self, parent: u32, place: u32, jumps: bool) -> bool {
        let timeline = self.timeline;
        let mut node = Node { parent, next: 0, ..self.nodes[parent as usize] };
        let (base, ahead) = (node.at.base as usize, node.at.ahead);
        let is_left = move |operation: &&Operation| operation.bit & ahead == 0;
        let operation = timeline.in_flight(base).nth(place as usize).filter(is_left);
        let Some(operation) = operation.filter(|operation| operation.is_read == jumps) else { return false };
        // Of equal operations, the one that returns first is placed first.
        let mut earlier = timeline.in_flight(base).take(place as usize).filter(is_left);
        if earlier.any(|other| other.is_read == jumps && other.value == operation.value) {
            return false;
        }
        let by = if jumps { operation.value - node.at.sum } else { operation.value };
        node.at.sum += by;
        if jumps {
            (node.step, node.jumped) = (Transition::Jump, node.jumped + by);
        } else {
            node.step = Transition::Increment(operation.entry as u32);
            node.at.ahead |= operation.bit;
        }
        let Operation { ceiling, spare, .. } = timeline.operations[base];
        let mut reads = timeline.in_flight(base).filter(is_left).filter(|operation| operation.is_read);
        let is_past = node.at.sum > ceiling || node.jumped > spare;
        if timeline.grows && (by < 0 || is_past || reads.any(|read| read.value < node.at.sum)) {
            return false;
        }
        node.at = self.with_reads(node.at, |_| {});
        if self.entered.contains(&node.at) || jumps && !self.pay(&mut node, by, base) {
            return false;
        }
        self.entered.insert(node.at);
        if node.at.base as usize > self.furthest() {
            (self.best, self.stalled) = (self.nodes.len(), 0);
        }
        self.nodes.push(node);
        self.wait(self.nodes.len() as u32 - 1, false);
        true
    }

    /// Finds the increments of unknown outcome for a jump; `false` if there are none.
    fn pay(&mut self, node: &mut Node, by: i128, base: usize) -> bool {
        let values = self.timeline.unknown.len();
        self.effort += values / 16;
        if self.start.used.is_none() {
            return self.timeline.span(base).contains(&node.jumped);
        }
        let before = node.used as usize..node.used as usize + values;
        let Some(parts) = self.timeline.compose(by, base, &self.used[before.clone()]) else { return false };
        node.used = self.used.len() as u32;
        self.used.extend_from_within(before);
        parts.into_iter().for_each(|part| self.used[node.used as usize + part] += 1);
        true
    }

    /// Places all reads that return the sum, and calls `placed` with each.
    fn with_reads(&self, mut at: Configuration, mut placed: impl FnMut(usize)) -> Configuration {
        while let Some(first) = self.timeline.operations.get(at.base as usize) {
            for read in self.timeline.in_flight(at.base as usize) {
                if read.is_read && read.bit & at.ahead == 0 && read.value == at.sum {
                    at.ahead |= read.bit;
                    placed(read.entry);
                }
            }
            if first.bit & at.ahead == 0 {
                break;
            }
            (at.base, at.ahead) = (at.base + 1, at.ahead & !first.bit);
        }
        at
    }

    /// Adds the best order to `order`.
    pub(super) fn take_order(&self, order: &mut Vec<usize>) {
        self.take(self.best, order);
    }

    /// Adds the best order without its end to `order`, and returns the start after it; `None` if that is no
    /// progress.
    pub(super) fn take_beginning(&self, order: &mut Vec<usize>) -> Option<Start> {
        let until =
            self.furthest().checked_sub(OPEN).filter(|until| *until > self.start.at.base as usize + OPEN)?;
        let id = self.way_back(self.best).find(|id| self.nodes[*id].at.base as usize <= until)?;
        let node = Some(self.nodes[id]).filter(|_| id > 0)?;
        self.take(id, order);
        Some(Start { at: node.at, jumped: node.jumped, used: Some(self.used_by(&node).to_vec()) })
    }

    fn way_back(&self, id: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(id), |id| (*id > 0).then(|| self.nodes[*id].parent as usize))
    }

    fn used_by(&self, node: &Node) -> &[u32] {
        &self.used[node.used as usize..][..self.timeline.unknown.len()]
    }

    /// Adds the operations that lead to a node to `order`.
    fn take(&self, id: usize, order: &mut Vec<usize>) {
        let mut at = self.start.at;
        for id in self.way_back(id).collect::<Vec<_>>().into_iter().rev() {
            let node = &self.nodes[id];
            match node.step {
                Transition::Increment(entry) => {
                    let mut in_flight = self.timeline.in_flight(at.base as usize);
                    at.ahead |= in_flight.find(|of| of.entry == entry as usize).map_or(0, |of| of.bit);
                    order.push(entry as usize);
                }
                Transition::Jump => {
                    let counts =
                        self.used_by(&self.nodes[node.parent as usize]).iter().zip(self.used_by(node));
                    for (unknown, (before, after)) in self.timeline.unknown.iter().zip(counts) {
                        order.extend(
                            unknown.calls[*before as usize..*after as usize].iter().map(|(_, entry)| entry),
                        );
                    }
                }
            }
            at = self.with_reads(Configuration { sum: node.at.sum, ..at }, |entry| order.push(entry));
        }
    }
}
