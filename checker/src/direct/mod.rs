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
//! - [`appends`]: appends, puts and reads, by the longest value read;
//! - [`lists`]: lists that only grow, by the longest one read;
//! - [`versions`]: puts that name the version they replace, by version;
//! - [`queues`]: first-in, first-out queues, value by value;
//! - [`stacks`]: stacks, from the bottom up;
//! - [`locks`]: locks, by the times of the holders;
//! - [`counts`]: counters, by the number of increments before each read, and [`sums`] if they differ;
//! - [`elements`]: sets, element by element, or by the new elements of each read;
//! - [`priorities`]: priority queues, from the first priority to the last;
//! - [`necessary`]: where none of these decides, conditions that every linearizable history meets.
//!
//! **Unknown outcomes**: an operation whose effect no reply shows is left out, and one whose effect is shown
//! returns at the end of time. Removals from queues and stacks are assigned to the elements that must have
//! left.
//!
//! **Every answer has evidence.** A pass comes with a linearization, a violation with the few replies that
//! contradict each other. Builds with debug assertions replay the linearization through the model, and check
//! the replies again with all others forgotten.

mod appends;
mod chains;
mod counts;
mod dead_end;
mod elements;
mod lists;
mod locks;
mod necessary;
mod priorities;
mod queues;
mod refusals;
mod registers;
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

/// In builds with debug assertions, panics if a ruling is wrong.
pub(crate) fn confirm(object: &dyn Object, views: &[View], path: Path, ruling: &Ruling) {
    if !cfg!(debug_assertions) {
        return;
    }
    match ruling {
        Ruling::Holds(order) => assert!(witness::holds(object, views, order), "{path} gave a wrong order"),
        Ruling::Wrong(replies) => {
            let mut alone: Vec<View> = views.iter().map(|view| view.forgotten()).collect();
            replies.iter().for_each(|at| alone[*at] = views[*at]);
            let again = rule_once(object, &alone, Fault::None, &mut Room::default()).1;
            assert!(matches!(again, Ruling::Wrong(_)), "{path}: {replies:?} are not wrong alone: {again:?}");
        }
        Ruling::Unsure => {}
    }
}

/// Decides a partition. The replies of a violation contradict each other without any others.
fn rule_once(object: &dyn Object, views: &[View], fault: Fault, room: &mut Room) -> (Path, Ruling) {
    let entries = object.entries(views);
    match decide(&entries, fault, room) {
        (path, Ruling::Wrong(replies)) => {
            (path, Ruling::Wrong(alone(object, views, &entries, path, replies, fault)))
        }
        ruling => ruling,
    }
}

/// Decides a partition. The replies of a violation may need more replies to contradict each other; see
/// [`alone`].
pub(crate) fn decide(entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> (Path, Ruling) {
    let Some(path) = path(entries) else { return (Path::Search, Ruling::Unsure) };
    (path, follow(path, entries, fault, room))
}

/// Extends the replies that an algorithm found to a set that is contradictory with all others forgotten.
pub(crate) fn alone(
    object: &dyn Object,
    views: &[View],
    entries: &[Entry<'_>],
    path: Path,
    replies: Vec<usize>,
    fault: Fault,
) -> Vec<usize> {
    match path < Path::Holds {
        true => with_failed(entries, replies),
        false => enough(object, views, entries, path, replies, fault),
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

/// Runs an algorithm. If it does not decide, a necessary condition may still refute the partition.
fn follow(path: Path, entries: &[Entry<'_>], fault: Fault, room: &mut Room) -> Ruling {
    let ruling = match path {
        Path::Search => Ruling::Unsure,
        Path::Zones | Path::Swaps => registers::rule(entries, fault, &mut room.registers),
        Path::Appends => appends::rule(entries, fault),
        Path::List => lists::rule(entries, fault),
        Path::Versions => versions::rule(entries, fault),
        Path::Queue => queues::rule(entries, fault),
        Path::Stack => stacks::rule(entries, fault),
        Path::Holds => locks::rule(entries, fault),
        Path::Counts => counts::rule(entries, fault),
        Path::Elements => elements::rule(entries, fault),
        Path::Priorities => priorities::rule(entries, fault),
    };
    match ruling {
        Ruling::Unsure => necessary::rule(path, entries, fault, room),
        ruling => ruling,
    }
}

/// Returns these replies and those of all failed operations: if such a reply is forgotten, the operation may
/// have had an effect, and the algorithms do not name the replies that rule this out.
fn with_failed(entries: &[Entry<'_>], mut replies: Vec<usize>) -> Vec<usize> {
    replies.extend((0..entries.len()).filter(|at| entries[*at].failed()));
    replies.sort_unstable();
    replies.dedup();
    replies
}

/// Returns the first of these sets that is contradictory with all other replies forgotten: these replies; all
/// up to the last of them; all. Forgotten operations may have effects: a release whose reply is forgotten may
/// end any later hold.
fn enough(
    object: &dyn Object,
    views: &[View],
    entries: &[Entry<'_>],
    path: Path,
    replies: Vec<usize>,
    fault: Fault,
) -> Vec<usize> {
    let forgotten: Vec<View> = views.iter().map(|view| view.forgotten()).collect();
    let forgotten = object.entries(&forgotten);
    let is_wrong = |replies: &Vec<usize>| {
        let mut alone = forgotten.clone();
        replies.iter().for_each(|at| alone[*at] = entries[*at]);
        matches!(follow(path, &alone, fault, &mut Room::default()), Ruling::Wrong(_))
    };
    let some = [replies.clone(), locks::with_acquires(entries, &replies)];
    if let Some(some) = some.into_iter().find(is_wrong) {
        return some;
    }
    let completed = || (0..entries.len()).filter(|at| entries[*at].completed);
    let until = replies.iter().map(|at| entries[*at].ret).max();
    let early: Vec<usize> = completed().filter(|at| Some(entries[*at].ret) <= until).collect();
    if is_wrong(&early) { early } else { completed().collect() }
}
