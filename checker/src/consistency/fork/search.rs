//! The search for the tree of views.

use super::super::ALLOCATION;
use super::ForkFault;
use crate::object::{Object, States, View, following};
use crate::verdict::{Budget, Why};
use crate::wing_gong::needed_until;
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;

/// A bit set of clients.
type Group = u64;

/// The operations placed in the common view of a group of clients, and the states after them.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Configuration {
    group: Group,
    /// The operations, as bits.
    placed: Vec<u64>,
    /// By key, the number of the state.
    states: Vec<u32>,
}

impl Configuration {
    fn bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.placed[..]) + size_of_val(&self.states[..]) + 3 * ALLOCATION
    }

    fn has(&self, at: usize) -> bool {
        self.placed[at / 64] >> (at % 64) & 1 == 1
    }

    fn place(&mut self, at: usize) {
        self.placed[at / 64] |= 1 << (at % 64);
    }
}

/// The view of a group of clients from some configuration on.
struct Tree {
    group: Group,
    /// The operations that all of them see.
    trunk: Vec<usize>,
    /// The views after the fork, if there is one.
    branches: Vec<Tree>,
}

struct Frame {
    at: Configuration,
    /// The number of operations placed before the one that led here.
    mark: usize,
    /// The operations that may come next.
    waiting: Vec<usize>,
    next: usize,
    /// The next state to try, of several that follow the operation.
    branch: usize,
}

impl Frame {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.at.bytes() + size_of_val(&self.waiting[..]) + ALLOCATION
    }
}

pub(super) struct Search<'a> {
    object: &'a dyn Object,
    /// The operations; only some of their replies count.
    views: Vec<View>,
    clients: Vec<u64>,
    /// By client, the operations that can be placed, in the order of the history.
    operations: Vec<Vec<usize>>,
    /// By operation, the number of its key.
    keys: Vec<usize>,
    states: Box<dyn States + 'a>,
    /// Configurations without a view.
    failed: FxHashSet<Configuration>,
    /// The size of `failed` in bytes.
    failed_bytes: usize,
    /// The size of all frames in bytes.
    stack_bytes: usize,
    pub(super) explored: u64,
    fault: ForkFault,
}

impl<'a> Search<'a> {
    /// Creates a search in which only the replies of `kept` count. The error is the number of clients if a
    /// group cannot represent them.
    pub(super) fn new(object: &'a dyn Object, kept: &[usize], fault: ForkFault) -> Result<Self, usize> {
        let mut views: Vec<View> = object.views().into_iter().map(View::forgotten).collect();
        kept.iter().for_each(|at| views[*at] = object.view(*at));
        let mut numbers: BTreeMap<Option<&str>, Vec<View>> = BTreeMap::new();
        for view in &views {
            numbers.entry(object.key(view.index)).or_default().push(*view);
        }
        let mut keys = vec![0; views.len()];
        let mut is_open: Vec<bool> = views.iter().map(|view| view.has_reply).collect();
        for (key, of) in numbers.into_values().enumerate() {
            for (view, needed) in of.iter().zip(needed_until(object, &of, Some(u64::MAX))) {
                keys[view.index] = key;
                is_open[view.index] |= needed && fault != ForkFault::UnknownTakenAsFailed;
            }
        }
        let mut operations: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (at, is_open) in is_open.into_iter().enumerate() {
            let of = operations.entry(object.client(at)).or_default();
            of.extend(is_open.then_some(at));
        }
        if operations.len() > Group::BITS as usize {
            return Err(operations.len());
        }
        let (clients, operations) = operations.into_iter().unzip();
        Ok(Self {
            object,
            views,
            clients,
            operations,
            keys,
            states: object.states(),
            failed: FxHashSet::default(),
            failed_bytes: 0,
            stack_bytes: 0,
            explored: 0,
            fault,
        })
    }

    /// Returns the views by client; `None` if there are none.
    pub(super) fn run(&mut self, budget: Budget) -> Result<Option<BTreeMap<u64, Vec<usize>>>, Why> {
        let count = self.clients.len();
        let group = if count == 64 { Group::MAX } else { (1 << count) - 1 };
        let placed = vec![0; self.views.len().div_ceil(64)];
        let states = vec![0; self.keys.iter().max().map_or(0, |most| most + 1)];
        let tree = self.grow(Configuration { group, placed, states }, budget)?;
        Ok(tree.map(|tree| {
            let mut views: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
            let mut waiting = vec![(Vec::new(), &tree)];
            while let Some((mut view, tree)) = waiting.pop() {
                view.extend(&tree.trunk);
                for branch in &tree.branches {
                    waiting.push((view.clone(), branch));
                }
                let apart: Group = tree.branches.iter().map(|branch| branch.group).sum();
                for client in members(tree.group & !apart) {
                    views.insert(self.clients[client], view.clone());
                }
            }
            views
        }))
    }

    /// Returns the view of a group from a configuration on; `None` if there is none.
    fn grow(&mut self, start: Configuration, budget: Budget) -> Result<Option<Tree>, Why> {
        let before = self.stack_bytes;
        let grown = self.grow_on(start, budget);
        self.stack_bytes = before;
        grown
    }

    fn grow_on(&mut self, start: Configuration, budget: Budget) -> Result<Option<Tree>, Why> {
        let group = start.group;
        let (mut stack, mut placed): (Vec<Frame>, Vec<usize>) = (Vec::new(), Vec::new());
        let mut entering = Some((start, 0));
        loop {
            if let Some((mut at, mark)) = entering.take() {
                self.explored += 1;
                if self.explored > budget.states {
                    return Err(Why::States);
                }
                self.place_reads(&mut at, &mut placed);
                if members(group).all(|client| self.is_done(&at, client)) {
                    return Ok(Some(Tree { group, trunk: placed, branches: Vec::new() }));
                }
                if self.failed.contains(&self.remembered(&at)) {
                    placed.truncate(mark);
                } else {
                    let waiting = self.waiting(&at);
                    let frame = Frame { at, mark, waiting, next: 0, branch: 0 };
                    self.stack_bytes += frame.bytes();
                    stack.push(frame);
                    self.fits(budget)?;
                }
            }
            let Some(frame) = stack.last_mut() else { return Ok(None) };
            if let Some((operation, at)) = self.next(frame) {
                entering = Some((at, placed.len()));
                placed.push(operation);
                continue;
            }
            let Some(frame) = stack.pop() else { return Ok(None) };
            self.stack_bytes -= frame.bytes();
            if let Some(branches) = self.fork(&frame.at, budget)? {
                return Ok(Some(Tree { group, trunk: placed, branches }));
            }
            let remembered = self.remembered(&frame.at);
            self.failed_bytes += remembered.bytes();
            self.failed.insert(remembered);
            self.fits(budget)?;
            placed.truncate(frame.mark);
        }
    }

    fn fits(&self, budget: Budget) -> Result<(), Why> {
        let bytes =
            self.stack_bytes + self.failed_bytes + self.states.weight() + self.states.table(self.views.len());
        if bytes > budget.bytes() { Err(Why::Memo) } else { Ok(()) }
    }

    /// Returns two branches, if the clients can fork here.
    fn fork(&mut self, at: &Configuration, budget: Budget) -> Result<Option<Vec<Tree>>, Why> {
        if self.fault == ForkFault::NeverForks {
            return Ok(None);
        }
        let waits = |client: &usize| self.operations[*client].iter().any(|operation| !at.has(*operation));
        let waiting: Vec<usize> = members(at.group).filter(waits).collect();
        let Some((first, others)) = waiting.split_first() else { return Ok(None) };
        let all: Group = waiting.iter().map(|client| 1 << client).sum();
        // The first client is always in the first group, so that each split is tried once.
        for bits in 0..(1_u64 << others.len().min(63)) - 1 {
            self.explored += 1;
            if self.explored > budget.states {
                return Err(Why::States);
            }
            let with = others.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
            let one = with.fold(1 << first, |group: Group, (_, client)| group | 1 << client);
            let Some(left) = self.grow(Configuration { group: one, ..at.clone() }, budget)? else { continue };
            if let Some(right) = self.grow(Configuration { group: all & !one, ..at.clone() }, budget)? {
                return Ok(Some(vec![left, right]));
            }
        }
        Ok(None)
    }

    /// Returns the memo's key of a configuration, without operations of clients outside the group.
    fn remembered(&self, at: &Configuration) -> Configuration {
        let mut key = at.clone();
        if self.fault == ForkFault::MemoWithoutState {
            key.states.clear();
        }
        if self.fault != ForkFault::ViewsJoin {
            let everyone = 0..self.clients.len();
            for client in everyone.filter(|client| at.group >> client & 1 == 0) {
                for operation in &self.operations[client] {
                    key.placed[operation / 64] &= !(1 << (operation % 64));
                }
            }
        }
        key
    }

    fn is_done(&self, at: &Configuration, client: usize) -> bool {
        self.operations[client]
            .iter()
            .all(|operation| !self.views[*operation].has_reply || at.has(*operation))
    }

    /// Returns the operations that can come next: those called before the first return of one that must still
    /// come.
    fn waiting(&self, at: &Configuration) -> Vec<usize> {
        let open =
            |client: usize| self.operations[client].iter().copied().filter(|operation| !at.has(*operation));
        let must = members(at.group).flat_map(open).filter(|operation| self.views[*operation].has_reply);
        let end = match self.fault {
            ForkFault::TimeForgotten => None,
            _ => must.filter_map(|operation| self.views[operation].ret).min(),
        };
        let in_time = |operation: &usize| end.is_none_or(|end| self.views[*operation].call <= end);
        let group = if self.fault == ForkFault::ViewsJoin { Group::MAX } else { at.group };
        members(group)
            .take_while(|client| *client < self.clients.len())
            .flat_map(open)
            .filter(in_time)
            .collect()
    }

    /// Places the reads that can come next and are legal. They exclude no other operation of the group,
    /// before or after a fork.
    fn place_reads(&mut self, at: &mut Configuration, placed: &mut Vec<usize>) {
        loop {
            let mut found = false;
            for operation in self.waiting(at) {
                let (view, state) = (self.views[operation], at.states[self.keys[operation]]);
                let is_read = view.has_reply && self.object.read_only(&view);
                if is_read && self.step(operation, state).contains(&state) {
                    at.place(operation);
                    placed.push(operation);
                    found = true;
                }
            }
            if !found {
                return;
            }
        }
    }

    /// Returns the next operation to place, and the configuration after it.
    fn next(&mut self, frame: &mut Frame) -> Option<(usize, Configuration)> {
        while let Some(operation) = frame.waiting.get(frame.next).copied() {
            let key = self.keys[operation];
            let states = self.step(operation, frame.at.states[key]);
            let found = states.get(frame.branch).map(|state| {
                let mut to = frame.at.clone();
                to.place(operation);
                to.states[key] = *state;
                (operation, to)
            });
            frame.branch += 1;
            if frame.branch >= states.len() {
                (frame.next, frame.branch) = (frame.next + 1, 0);
            }
            if found.is_some() {
                return found;
            }
        }
        None
    }

    fn step(&mut self, operation: usize, state: u32) -> Vec<u32> {
        following(&mut *self.states, state, &self.views[operation])
    }
}

/// Returns the clients of a group.
fn members(group: Group) -> impl Iterator<Item = usize> {
    (0..Group::BITS as usize).filter(move |client| group >> client & 1 == 1)
}
