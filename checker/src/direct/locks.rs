//! Locks, by the times at which each owner held them.
//!
//! A *hold* is an acquire and the release that ends it. No other change of the lock comes between the two, so
//! holds are [`chains`] of two levels. A hold without a release must be the last one, as if it were released
//! at the end of time. The algorithm must find the release that belongs to each acquire. Failed operations
//! change nothing; they are inserted afterwards, and if there is no place for one, another order may have had
//! a place, and the search decides.
//!
//! **All outcomes of an owner known.** If the acquire that was called first also returned first, the two can
//! change places in any linearization, and so can two releases. So the n-th release belongs to the n-th
//! acquire.
//!
//! **Unknown outcomes.** An acquire and a release of unknown outcome can be removed from a legal sequence as
//! a pair. Suppose that the completed operations of the owner do not overlap. Then there was a release of
//! unknown outcome between two acquires, an acquire of unknown outcome between two releases, and possibly a
//! release after the last acquire. Since operations of unknown outcome have no return, the n-th such *gap*
//! takes the one that was called n-th.
//!
//! One more case is possible: between an acquire and its release the owner may have released and acquired the
//! lock once more, both with unknown outcome, so that the lock was free for a moment. If an owner has both
//! left over, or if its operations overlap, a linearization that is found is valid, but if none is found,
//! another pairing may have one. In every pairing, a completed acquire holds the lock at least until the
//! first call of a release that may come after it, and the owner holds the lock just before each of its
//! releases. If even these minimal holds exclude each other, the history is wrong. Otherwise the search
//! decides.

use super::chains::{self, Place};
use super::refusals::{self, Shows};
use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    if entries.iter().any(|entry| entry.completed && entry.ret == u64::MAX) {
        return Ruling::Unsure;
    }
    let mut holds = Holds { entries, all: entries.to_vec(), placed: Vec::new(), is_sure: true, fault };
    let mut by_owner: Vec<(u64, bool, usize)> = entries
        .iter()
        .enumerate()
        .filter_map(|(at, entry)| owner_and_kind(entry).map(|(o, r)| (o, r, at)))
        .collect();
    by_owner
        .order_by_key(|(owner, releases, at)| (*owner, *releases, entries[*at].call, entries[*at].ret, *at));
    for owned in by_owner.chunk_by(|one, other| one.0 == other.0) {
        if let Err(releases) = holds.pair(&Owned::of(entries, owned)) {
            return if holds.is_sure {
                Ruling::Wrong(releases)
            } else {
                check_minimal_holds(entries, &by_owner, fault)
            };
        }
    }
    let order = match chains::order(&holds.all, holds.placed, fault) {
        Ruling::Holds(order) => order.into_iter().filter(|at| *at < entries.len()).collect::<Vec<_>>(),
        Ruling::Wrong(replies) if holds.is_sure => return Ruling::Wrong(replies),
        _ => return check_minimal_holds(entries, &by_owner, fault),
    };
    let shows = |role: &Role<'_>| match role {
        Role::Acquire(owner) => Shows::Becomes(Some(*owner)),
        Role::Release(_) => Shows::Becomes(None),
        Role::NotAcquired => Shows::IsNot(None),
        Role::NotReleased(owner) => Shows::IsNot(Some(*owner)),
        _ => Shows::Nothing,
    };
    refusals::insert(entries, order, None, shows, fault)
}

/// Returns the owner, and whether the operation is a release; `None` for failed operations.
fn owner_and_kind(entry: &Entry<'_>) -> Option<(u64, bool)> {
    match entry.role {
        Role::Acquire(owner) => Some((owner, false)),
        Role::Release(owner) => Some((owner, true)),
        _ => None,
    }
}

/// Refutes the history if the shortest possible holds exclude each other.
fn check_minimal_holds(entries: &[Entry<'_>], by_owner: &[(u64, bool, usize)], fault: Fault) -> Ruling {
    let mut all = entries.to_vec();
    let mut placed = Vec::new();
    for owned in by_owner.chunk_by(|one, other| one.0 == other.0) {
        let owned = Owned::of(entries, owned);
        let perhaps = owned.perhaps_releases.first().map_or(u64::MAX, |at| entries[*at].call);
        // For each release, in the order of returns: the earliest call from there on. The releases that may
        // follow an acquire are a suffix of this order.
        let mut by_ret: Vec<(u64, u64)> =
            owned.releases.iter().map(|at| (entries[*at].ret, entries[*at].call)).collect();
        by_ret.sort_unstable();
        let mut first = perhaps;
        for (_, call) in by_ret.iter_mut().rev() {
            first = first.min(*call);
            *call = first;
        }
        for at in owned.acquires {
            let after = by_ret.partition_point(|(ret, _)| *ret < entries[at].call);
            let call = by_ret.get(after).map_or(perhaps, |(_, call)| *call);
            placed.push((Place { chain: chains::FIRST + 1 + at, level: 0 }, at));
            placed.push((Place { chain: chains::FIRST + 1 + at, level: 1 }, all.len()));
            all.push(Entry { role: Role::Look, call, ret: u64::MAX, completed: false, is_coarse: false });
        }
        placed
            .extend(owned.releases.iter().map(|at| (Place { chain: chains::FIRST + 1 + at, level: 0 }, *at)));
    }
    match chains::order(&all, placed, fault) {
        Ruling::Wrong(replies) => Ruling::Wrong(replies),
        _ => Ruling::Unsure,
    }
}

/// Replaces contradictory replies by a set that probably contradicts itself without the rest of the history: the
/// releases among them, and all earlier acquires of their owners.
pub(super) fn with_acquires(entries: &[Entry<'_>], replies: &[usize]) -> Vec<usize> {
    let until = replies.iter().map(|at| entries[*at].ret).max();
    let owners: Vec<u64> =
        replies.iter().filter_map(|at| owner_and_kind(&entries[*at])).map(|(owner, _)| owner).collect();
    let before = |at: &usize| {
        let Role::Acquire(owner) = entries[*at].role else { return false };
        entries[*at].completed && Some(entries[*at].ret) <= until && owners.contains(&owner)
    };
    let releases = |at: &usize| matches!(entries[*at].role, Role::Release(_));
    let mut all: Vec<usize> = (0..entries.len()).filter(before).collect();
    all.extend(replies.iter().filter(|at| releases(at)));
    all
}

/// The operations of one owner, each list sorted by calls.
#[derive(Default)]
struct Owned {
    acquires: Vec<usize>,
    releases: Vec<usize>,
    /// Acquires of unknown outcome.
    perhaps_acquires: Vec<usize>,
    /// Releases of unknown outcome.
    perhaps_releases: Vec<usize>,
}

impl Owned {
    fn of(entries: &[Entry<'_>], owned: &[(u64, bool, usize)]) -> Self {
        let mut all = Self::default();
        for (_, releases, at) in owned {
            let list = match (*releases, entries[*at].completed) {
                (false, true) => &mut all.acquires,
                (true, true) => &mut all.releases,
                (false, false) => &mut all.perhaps_acquires,
                (true, false) => &mut all.perhaps_releases,
            };
            list.push(*at);
        }
        all
    }
}

struct Holds<'e, 'a> {
    entries: &'e [Entry<'a>],
    /// The entries, and a release at the end of time for each acquire without one.
    all: Vec<Entry<'a>>,
    placed: Vec<(Place, usize)>,
    /// Whether no other pairing can have a linearization if this one has none.
    is_sure: bool,
    fault: Fault,
}

impl Holds<'_, '_> {
    /// Pairs the operations of an owner. The error is releases of which one has no acquire.
    fn pair(&mut self, owned: &Owned) -> Result<(), Vec<usize>> {
        let rises = |list: &[usize]| list.is_sorted_by_key(|at| self.entries[*at].ret);
        self.is_sure &= rises(&owned.acquires) && rises(&owned.releases);
        if owned.perhaps_acquires.is_empty() && owned.perhaps_releases.is_empty() {
            if owned.releases.len() > owned.acquires.len() {
                return Err(owned.releases.clone());
            }
            for (at, acquire) in owned.acquires.iter().enumerate() {
                self.hold(*acquire, owned.releases.get(at).copied());
            }
            return Ok(());
        }
        self.fill_gaps(owned)
    }

    fn fill_gaps(&mut self, owned: &Owned) -> Result<(), Vec<usize>> {
        let entries = self.entries;
        let mut turns: Vec<(usize, bool)> = owned.acquires.iter().map(|at| (*at, false)).collect();
        turns.extend(owned.releases.iter().map(|at| (*at, true)));
        turns.order_by_key(|(at, releases)| (entries[*at].call, entries[*at].ret, *releases, *at));
        let mut perhaps_acquires = owned.perhaps_acquires.iter().copied();
        let mut perhaps_releases = owned.perhaps_releases.iter().copied();
        let (mut holding, mut has_gaps) = (None, false);
        for (at, releases) in &turns {
            match (holding.take(), releases) {
                (Some(acquire), true) => self.hold(acquire, Some(*at)),
                (None, true) => match perhaps_acquires.next() {
                    Some(acquire) => self.hold(acquire, Some(*at)),
                    None => {
                        self.is_sure &= self.follow_each_other(&turns);
                        let until = entries[*at].ret;
                        return Err(owned
                            .releases
                            .iter()
                            .copied()
                            .filter(|at| entries[*at].ret <= until)
                            .collect());
                    }
                },
                (before, false) => {
                    if let Some(acquire) = before {
                        has_gaps = true;
                        self.hold(acquire, perhaps_releases.next());
                    }
                    holding = Some(*at);
                }
            }
        }
        if let Some(acquire) = holding {
            self.hold(acquire, perhaps_releases.next());
        }
        has_gaps |= perhaps_acquires.len() < owned.perhaps_acquires.len()
            || perhaps_releases.len() < owned.perhaps_releases.len();
        let last = owned.releases.iter().map(|at| entries[*at].ret).max();
        let in_time = |list: &[usize]| list.first().is_some_and(|at| Some(entries[*at].call) <= last);
        let can_split = in_time(&owned.perhaps_acquires) && in_time(&owned.perhaps_releases);
        self.is_sure &= !can_split && (!has_gaps || self.follow_each_other(&turns));
        Ok(())
    }

    /// Returns whether each of these returned before the next one was called.
    fn follow_each_other(&self, turns: &[(usize, bool)]) -> bool {
        turns.windows(2).all(|pair| self.entries[pair[0].0].ret < self.entries[pair[1].0].call)
    }

    fn hold(&mut self, acquire: usize, release: Option<usize>) {
        let release = release.unwrap_or(self.all.len());
        if release == self.all.len() {
            let call = if self.fault == Fault::LocksFreeThemselves { 0 } else { u64::MAX };
            self.all.push(Entry {
                role: Role::Look,
                call,
                ret: u64::MAX,
                completed: false,
                is_coarse: false,
            });
        }
        let chain = chains::FIRST + 1 + acquire;
        self.placed.push((Place { chain, level: 0 }, acquire));
        self.placed.push((Place { chain, level: 1 }, release));
    }
}
