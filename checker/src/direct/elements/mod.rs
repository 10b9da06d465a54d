//! Sets.
//!
//! **If only single elements are read**, each element is an independent object (Herlihy & Wing 1990, theorem
//! 1). An element that is never removed is decided as in [`growing`]. For any other, the general search
//! decides with the two states in and out. It has few choices, unless the element is added and removed by
//! many operations at once; then it may give up.
//!
//! **If the whole set is read**, its elements depend on each other. Without removals, each read has all
//! elements of an earlier one: see [`growing`]. With removals, [`lazy`] finds most linearizations, and
//! the search must decide the rest.
//!
//! An add of unknown outcome is left out unless a reply shows its element in the set, and a removal unless a
//! reply shows its element missing.

mod growing;
mod lazy;
mod member;

use super::{Entry, Role, Ruling};
use crate::fault::Fault;
use crate::sort::Sort;
use std::collections::BTreeMap;

/// Indices into the entries.
type Indices = Vec<usize>;

pub(super) fn rule(entries: &[Entry<'_>], fault: Fault) -> Ruling {
    let is_removal = |entry: &Entry<'_>| matches!(entry.role, Role::Remove(_));
    if entries.iter().any(|entry| matches!(entry.role, Role::Members(_))) {
        if entries.iter().any(|entry| is_removal(entry) && entry.completed) {
            return lazy::rule(entries);
        }
        let kept = (0..entries.len()).filter(|at| !is_removal(&entries[*at])).collect();
        return match growing::rule(entries, kept, fault) {
            // An element may have been removed by an operation of unknown outcome.
            Ruling::Wrong(_) if entries.iter().any(is_removal) => lazy::rule(entries),
            ruling => ruling,
        };
    }
    let mut by_element: BTreeMap<&str, Indices> = BTreeMap::new();
    for (at, entry) in entries.iter().enumerate() {
        if let Role::Add(value) | Role::Remove(value) | Role::Contains(value, _) = entry.role {
            by_element.entry(value).or_default().push(at);
        }
    }
    let (mut points, mut is_sure) = (Vec::with_capacity(entries.len()), true);
    for mut of in by_element.into_values() {
        let saw = |is_in: bool| {
            of.iter().any(|at| matches!(entries[*at].role, Role::Contains(_, seen) if seen == is_in))
        };
        let (seen_in, seen_out) = (saw(true), saw(false));
        of.retain(|at| {
            let needed = if is_removal(&entries[*at]) { seen_out } else { seen_in };
            entries[*at].completed || needed
        });
        let ruling = match of.iter().any(|at| is_removal(&entries[*at])) {
            true => member::rule(entries, &of, fault),
            false => growing::rule(entries, of, fault),
        };
        match ruling {
            Ruling::Holds(order) => {
                // Merged as in `partitions::merge`: the point of an operation is the latest call up to it.
                let mut point = 0;
                points.extend(order.into_iter().map(|at| {
                    point = point.max(entries[at].call);
                    (point, at)
                }));
            }
            Ruling::Unsure => is_sure = false,
            wrong => return wrong,
        }
    }
    if !is_sure {
        return Ruling::Unsure;
    }
    points.order_by_key(|(point, _)| *point);
    Ruling::Holds(points.into_iter().map(|(_, at)| at).collect())
}
