//! Versioned puts, in the order of the versions.
//!
//! Version `k` is created by one put over version `k - 1`, and lasts until the next one is created. Let
//! `p(k)` be the instant at which version `k` is created. It lies between call and return of a put over
//! `k - 1` with the value that was read at `k`. It is not before `p(k - 1)` nor before the call of a read at
//! `k - 1`, and not after the return of a read at `k`. So reads only bound these instants, and going up the
//! versions yields the earliest schedule: of several puts, the one that allows the earliest `p(k)` may create
//! the version, since everything later only requires that `p(k)` is not too late.
//!
//! **A put that failed because of its version** `v` took place at a version below `v` (and at least 1) or
//! above it. Above means that `p(v + 1)` is not after its return. Below means that `p(v)` is not before its
//! call. If the earliest schedule satisfies the first condition, the put is placed above: that is possible
//! for all such puts at once. If not, no schedule does, and the second condition is required. It makes the
//! earliest schedule later, and all failed puts are checked again. Only necessary conditions are ever added,
//! so the result is the earliest schedule of all, and if there is none, the history is wrong. The search is
//! needed only if this takes too many rounds.
//!
//! **Unknown outcomes and `Maybe`**: a put has no effect if its version is not needed. After the last version
//! that a reply shows, such puts may create further versions as long as they form a chain; failed puts may
//! need these.

use super::version_table::Table;
use super::{Answer, Entry, Role, Ruling};
use crate::fault::Fault;

/// By version, from 1 on, the instant at which it is created, and the put that creates it.
type Schedule = Vec<(u64, usize)>;

/// The number of rounds after which the search decides.
const ROUNDS: usize = 64;

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let mut table = match Table::of(entries) {
        Ok(table) => table,
        Err(ruling) => return ruling,
    };
    for _ in 0..ROUNDS {
        let schedule = match schedule(entries, &table) {
            Ok(schedule) => schedule,
            Err(ruling) => return ruling,
        };
        let mut forced = false;
        for at in &table.failed {
            match ask(entries, &schedule, *at, fault) {
                Asked::Fits => {}
                Asked::Below { version } => {
                    if let Some(version) = table.versions.get_mut(version as usize - 1)
                        && version.not_before < entries[*at].call
                    {
                        version.not_before = entries[*at].call;
                        table.forced = true;
                        forced = true;
                    }
                }
                Asked::Nowhere => return all(entries),
            }
        }
        if !forced {
            // Versions that are not needed are left out. A failed put needs at least one version.
            let needs = table.failed.iter().map(|at| above(entries, &schedule, *at).unwrap_or(1));
            let needed = needs.fold(table.seen, usize::max);
            return Ruling::Holds(lay_out(entries, &schedule[..needed]));
        }
    }
    Ruling::Unsure
}

/// Returns a violation by all replies: a failed put may contradict any of them.
fn all(entries: &[Entry<'_>]) -> Ruling {
    Ruling::Wrong((0..entries.len()).filter(|at| entries[*at].completed).collect())
}

/// Returns the earliest schedule. After the last version that a reply shows, it continues as long as there
/// are puts.
fn schedule(entries: &[Entry<'_>], table: &Table<'_>) -> Result<Schedule, Ruling> {
    let mut schedule = Schedule::new();
    // The earliest instant for the next version, the operation whose call sets it, and that operation's
    // version.
    let mut earliest = (table.missing.iter().map(|at| (entries[*at].call, *at)).max(), 0);
    for (index, version) in table.versions.iter().enumerate() {
        let from = earliest.0.map_or(0, |(call, _)| call).max(version.not_before);
        let makers = version.makers(entries);
        let made = makers.map(|at| (entries[at].call.max(from), at));
        let Some((instant, at)) = made.filter(|(instant, at)| *instant <= entries[*at].ret).min() else {
            if index >= table.seen {
                break;
            }
            return Err(table.contradiction(entries, earliest, (index, None)));
        };
        if earliest.0.is_none_or(|(call, _)| call < entries[at].call) {
            earliest = (Some((entries[at].call, at)), index);
        }
        let late = version.reads.iter().find(|read| entries[**read].ret < instant);
        if let Some(read) = late {
            return Err(table.contradiction(entries, earliest, (index, Some(*read))));
        }
        schedule.push((instant, at));
        let last = version.reads.iter().map(|read| (entries[*read].call, *read)).max();
        if last.is_some_and(|(call, _)| earliest.0.is_none_or(|(before, _)| before < call)) {
            earliest = (last, index);
        }
    }
    Ok(schedule)
}

/// The possible place of a failed put.
enum Asked {
    /// It has a place in the schedule.
    Fits,
    /// It fits if this version was created after the put was called.
    Below { version: u64 },
    /// There is no place.
    Nowhere,
}

/// Returns the place of a failed put.
fn ask(entries: &[Entry<'_>], schedule: &[(u64, usize)], at: usize, fault: Fault) -> Asked {
    let Role::VersionedPut { version, .. } = entries[at].role else { return Asked::Nowhere };
    if schedule.first().is_none_or(|(instant, _)| *instant > entries[at].ret) {
        Asked::Nowhere
    } else if above(entries, schedule, at).is_some() {
        Asked::Fits
    } else if version >= 2 && fault != Fault::FailedPutsOnlyAbove {
        if version as usize <= schedule.len() && schedule[version as usize - 1].0 < entries[at].call {
            return Asked::Below { version };
        }
        Asked::Fits
    } else {
        Asked::Nowhere
    }
}

/// Returns the version above that of a failed put, if it is created before the put returned.
fn above(entries: &[Entry<'_>], schedule: &[(u64, usize)], at: usize) -> Option<usize> {
    let Role::VersionedPut { version, .. } = entries[at].role else { return None };
    let index = usize::try_from(version).ok()?;
    schedule.get(index).filter(|(instant, _)| *instant <= entries[at].ret).map(|_| index + 1)
}

/// Returns the linearization of a schedule: every operation at an instant between its call and return, and at
/// a version.
fn lay_out(entries: &[Entry<'_>], schedule: &[(u64, usize)]) -> Vec<usize> {
    // The number of versions that are created by an instant.
    let made = |instant: u64| schedule.partition_point(|(made, _)| *made <= instant);
    let first = schedule.first().map_or(0, |(instant, _)| *instant);
    let mut spots: Vec<(u64, usize, u64, usize)> = Vec::with_capacity(entries.len());
    for (version, (instant, at)) in schedule.iter().enumerate() {
        spots.push((*instant, 2 * (version + 1), 0, *at));
    }
    let makes =
        |version: u64, at: usize| schedule.get(version as usize).is_some_and(|(_, maker)| *maker == at);
    for (at, entry) in entries.iter().enumerate().filter(|(_, entry)| entry.completed) {
        let (instant, version) = match entry.role {
            Role::VersionedRead(Some((_, version))) => {
                (entry.call.max(schedule[version as usize - 1].0), version as usize)
            }
            Role::VersionedPut { version, answer: Answer::Version, .. } => {
                let above = schedule.get(version as usize).filter(|(made, _)| *made <= entry.ret);
                match above {
                    Some((instant, _)) => {
                        let instant = entry.call.max(*instant);
                        (instant, made(instant))
                    }
                    None => {
                        let instant = entry.call.max(first);
                        (instant, made(instant).min((version as usize).saturating_sub(1)))
                    }
                }
            }
            Role::VersionedPut { version, answer: Answer::Maybe, .. } if !makes(version, at) => {
                (entry.call, made(entry.call))
            }
            Role::VersionedPut { answer: Answer::Ok | Answer::Maybe, .. } => continue,
            _ => (entry.call, 0),
        };
        spots.push((instant, 2 * version + 1, entry.call, at));
    }
    spots.sort_unstable();
    spots.into_iter().map(|(_, _, _, at)| at).collect()
}

impl Table<'_> {
    /// Returns the violation in which version `late.0 + 1` must be created both before and after some
    /// instant: after the call of `early`, an operation of a lower version, and before the read `late.1`. If
    /// that is `None`, all puts that could create it returned too early.
    fn contradiction(
        &self,
        entries: &[Entry<'_>],
        (early, index): (Option<(u64, usize)>, usize),
        late: (usize, Option<usize>),
    ) -> Ruling {
        // A `Maybe` that returned too early may be the reason why a later put had to create a version.
        let maybe =
            |entry: &Entry<'_>| matches!(entry.role, Role::VersionedPut { answer: Answer::Maybe, .. });
        if self.forced || entries.iter().any(maybe) {
            return all(entries);
        }
        let mut replies: Vec<usize> = early.map(|(_, at)| at).into_iter().chain(late.1).collect();
        replies.extend(self.asks_for_last);
        for version in [index, late.0].map(|index| &self.versions[index]) {
            replies.extend(version.reads.first());
            replies.extend(version.all());
        }
        replies.retain(|at| entries[*at].completed);
        replies.sort_unstable();
        replies.dedup();
        Ruling::Wrong(replies)
    }
}
