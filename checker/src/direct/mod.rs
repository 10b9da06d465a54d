//! Decisions without search, in polynomial time, for partitions whose replies show the order of the
//! operations.
//!
//! To find a linearization is NP-complete in general (Gibbons & Korach 1997, theorem 4.2) and easy if it is
//! known which write each read saw (their theorem 4.5). It is known if every value that was read was written
//! once. So a model only says which [`Role`](crate::Role) each operation has. The algorithm for these roles
//! tests its precondition in one pass; it decides the partition, or returns [`Ruling::Unsure`] and leaves it
//! to the search. The algorithms are
//!
//! - [`registers`]: writes, reads and compare-and-sets, by clusters of one value and chains of
//!   compare-and-sets;
//! - [`appends`]: texts with appends, as registers whose values are the prefixes of those that were read;
//! - [`lists`]: lists that only grow, by the longest one read;
//! - [`versions`]: puts that name the version they replace, by version;
//! - [`queues`]: first-in, first-out queues, value by value;
//! - [`stacks`]: stacks, from the bottom up;
//! - [`locks`]: locks, by the times of the holders;
//! - [`counts`]: counters, by the number of increments before each read, and [`sums`] if they differ;
//! - [`elements`]: sets, element by element, or by the new elements of each read;
//! - [`priorities`]: priority queues, from the first priority to the last;
//! - [`necessary`]: where none of these decides, conditions that every linearizable history meets;
//! - [`repeats`]: where some values were written again, the algorithms above for each write that a read may have
//!   seen.
//!
//! **Unknown outcomes**: an operation whose effect no reply shows is left out, and one whose effect is shown
//! returns at the end of time. Removals from queues and stacks are assigned to the elements that must have
//! left.
//!
//! **Every answer has evidence.** A pass comes with a linearization, a violation with the few replies that
//! contradict each other, which are checked again with all others forgotten. Builds with debug assertions replay
//! the linearization through the model.

mod appends;
mod chains;
mod counts;
mod dead_end;
mod elements;
mod lists;
mod locks;
mod names;
mod necessary;
mod priorities;
mod queues;
mod refusals;
mod registers;
mod repeats;
mod stacks;
mod sums;
mod version_table;
mod versions;
mod witness;

pub(crate) use dead_end::dead_end;

use crate::fault::Fault;
use crate::object::{Entry, Object, View};
use crate::path::Path;
use crate::role::{Answer, Role};

/// The result of an algorithm. Operations are numbered as they were given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ruling {
    /// The partition is linearizable, and this is a linearization.
    Holds(Vec<usize>),
    /// The replies to these operations contradict each other, with all other replies forgotten.
    Wrong(Vec<usize>),
    /// The algorithm does not decide this partition.
    Unsure,
}

/// Buffers that are reused from check to check.
#[derive(Default)]
pub(crate) struct Room {
    registers: registers::Room,
}

impl Room {
    /// Recycles the memory of a [`Ruling::Holds`].
    pub(crate) fn take_back(&mut self, order: Vec<usize>) {
        self.registers.chains.order = order;
    }
}

/// Decides a partition, if one of the algorithms can.
pub(crate) fn rule(object: &dyn Object, views: &[View], fault: Fault, room: &mut Room) -> (Path, Ruling) {
    let (path, ruling) = rule_once(object, views, fault, room);
    if fault == Fault::None {
        confirm(object, views, path, &ruling);
    }
    (path, ruling)
}

/// In builds with debug assertions, panics if an order is wrong.
pub(crate) fn confirm(object: &dyn Object, views: &[View], path: Path, ruling: &Ruling) {
    if let Ruling::Holds(order) = ruling {
        debug_assert!(witness::holds(object, views, order), "{path} gave a wrong order");
    }
}

/// Decides a partition. The replies of a violation contradict each other without any others.
fn rule_once(object: &dyn Object, views: &[View], fault: Fault, room: &mut Room) -> (Path, Ruling) {
    match decide(&object.entries(views), fault, room) {
        (path, Ruling::Wrong(replies)) => (path, Ruling::Wrong(alone(object, views, replies, fault))),
        ruling => ruling,
    }
}

/// Decides a partition. The replies of a violation may need more replies to contradict each other; see
/// [`alone`].
pub(crate) fn decide(entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> (Path, Ruling) {
    let Some(path) = path(entries) else { return (Path::Search, Ruling::Unsure) };
    match follow(path, entries, fault, room) {
        Ruling::Holds(_) if entries.iter().any(|entry| entry.is_coarse) => (path, Ruling::Unsure),
        ruling => (path, ruling),
    }
}

/// Returns the algorithm for the roles of these operations, if there is one.
fn path(entries: &[Entry<'_>]) -> Option<Path> {
    let mut path = Path::Zones;
    for entry in entries {
        path = path.max(match entry.role {
            Role::Other => return None,
            Role::Look | Role::Read(_) | Role::Write(_) => Path::Zones,
            Role::Swap { .. } | Role::NotSwapped { .. } => Path::Swaps,
            Role::Append { .. } => Path::Appends,
            Role::AppendElement(_) | Role::Elements(_) => Path::List,
            Role::VersionedPut { .. } | Role::VersionedRead(_) => Path::Versions,
            Role::Enqueue(_) | Role::Dequeue(_) => Path::Queue,
            Role::Push(_) | Role::Pop(_) => Path::Stack,
            Role::Acquire(_) | Role::Release(_) | Role::NotAcquired | Role::NotReleased(_) => Path::Holds,
            Role::Increment(_) | Role::Count(_) => Path::Counts,
            Role::Add(_) | Role::Remove(_) | Role::Contains(..) | Role::Members(_) => Path::Elements,
            Role::Insert { .. } | Role::TakeLeast(_) => Path::Priorities,
        });
    }
    Some(path)
}

/// Runs an algorithm. If it does not decide, a necessary condition may still refute the partition, or it may
/// decide once the repeated values are renamed.
fn follow(path: Path, entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> Ruling {
    let ruling = match run(path, entries, fault, room) {
        Ruling::Unsure => necessary::rule(path, entries, fault, room),
        // Few small histories that hold would otherwise reach a fault in the conditions.
        Ruling::Holds(_) if matches!(fault, Fault::RepliesAtTheirCall | Fault::RepliesAtTheirReturn) => {
            necessary::rule(path, entries, fault, room)
        }
        ruling => ruling,
    };
    let mut renamed = || repeats::rule(entries, &mut |entries| run(path, entries, fault, room));
    match (ruling, path) {
        (Ruling::Unsure, Path::Zones | Path::Swaps) => registers::with_failed(entries, renamed(), fault),
        (Ruling::Unsure, Path::Queue | Path::Stack | Path::Priorities) => renamed(),
        (ruling, _) => ruling,
    }
}

fn run(path: Path, entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> Ruling {
    match path {
        Path::Search => Ruling::Unsure,
        Path::Zones | Path::Swaps => registers::rule(entries, fault, &mut room.registers),
        Path::Appends => appends::rule(entries, fault, room),
        Path::List => lists::rule(entries, fault),
        Path::Versions => versions::rule(entries, fault),
        Path::Queue => queues::rule(entries, fault),
        Path::Stack => stacks::rule(entries, fault),
        Path::Holds => locks::rule(entries, fault),
        Path::Counts => counts::rule(entries, fault),
        Path::Elements => elements::rule(entries, fault),
        Path::Priorities => priorities::rule(entries, fault),
    }
}

/// Extends the replies that an algorithm found to a set that is contradictory with all others forgotten.
///
/// Forgotten operations may have effects: a failed compare-and-set may have written its value, and a release may
/// end any later hold. The result is the first of these sets that is enough: the replies; with those of the
/// operations that failed or acquired; all up to the last of them; all.
pub(crate) fn alone(object: &dyn Object, views: &[View], replies: Vec<usize>, fault: Fault) -> Vec<usize> {
    let entries = object.entries(views);
    let completed = || (0..entries.len()).filter(|at| entries[*at].completed);
    let until = replies.iter().map(|at| entries[*at].ret).max();
    let is_called = |at: &usize| Some(entries[*at].call) <= until;
    let failed = || completed().filter(|at| entries[*at].failed()).filter(is_called);
    let sets: [&dyn Fn() -> Vec<usize>; 5] = [
        &|| replies.clone(),
        &|| locks::with_acquires(&entries, &replies),
        &|| failed().chain(replies.iter().copied()).collect(),
        &|| completed().filter(|at| Some(entries[*at].ret) <= until).collect(),
        &|| completed().filter(is_called).collect(),
    ];
    let mut tried = Vec::new();
    for set in sets {
        let mut set = set();
        set.sort_unstable();
        set.dedup();
        if !tried.contains(&set) && are_wrong_alone(object, views, &set, fault) {
            return set;
        }
        tried.push(set);
    }
    completed().collect()
}

fn are_wrong_alone(object: &dyn Object, views: &[View], replies: &[usize], fault: Fault) -> bool {
    let mut alone: Vec<View> = views.iter().map(|view| view.forgotten()).collect();
    replies.iter().for_each(|at| alone[*at] = views[*at]);
    matches!(decide(&object.entries(&alone), fault, &mut Room::default()).1, Ruling::Wrong(_))
}
