//! The order of operations: one history is a line, in which each operation has seen all before it.

use crate::bugs::{Bug, Bugs};
use crate::message::{Vector, Version};

/// Returns whether a history with the last operations `later` can contain the one with `earlier`: `earlier ≤ later` in the paper.
pub fn precedes(earlier: &Vector, later: &Vector, bugs: Bugs) -> bool {
    if bugs.has(Bug::ComparesSums) {
        let sum = |vector: &Vector| vector.values().map(|last| last.number).sum::<u64>();
        return sum(earlier) <= sum(later);
    }
    earlier
        .iter()
        .all(|(user, last)| later.get(user).is_some_and(|later| last.number < later.number || last == later))
}

/// Returns two operations that cannot be in one history, if there are such.
pub fn fork<'a>(
    versions: impl IntoIterator<Item = &'a Version>,
    bugs: Bugs,
) -> Option<(&'a Version, &'a Version)> {
    let versions = versions.into_iter().map(|version| (version.position(), version.vector(), version));
    let mut versions: Vec<_> = versions.collect();
    versions.sort_by_key(|(position, ..)| *position);
    // The relation is transitive.
    let pair = versions.windows(2).find(|pair| !precedes(&pair[0].1, &pair[1].1, bugs))?;
    Some((pair[0].2, pair[1].2))
}
