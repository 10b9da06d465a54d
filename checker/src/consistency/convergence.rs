//! Convergence: after all writes have ended and the network has healed, all clients read the same, and no
//! write is lost.

use crate::client_names::ClientNames;
use std::collections::BTreeMap;
use std::fmt::{Display, Formatter};

/// The result of a check of convergence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Convergence<V> {
    /// All final reads are equal and have every acknowledged write.
    Converged,
    /// Two clients read different elements.
    Diverged {
        /// The clients.
        clients: [u64; 2],
        /// The first index at which they differ.
        place: usize,
        /// The element of each there; `None` beyond the end.
        elements: [Option<V>; 2],
    },
    /// All final reads are equal, but an acknowledged write is missing, or occurs too rarely.
    Lost {
        /// The element.
        value: V,
        /// The minimum expected number of copies, and the actual number.
        counts: [usize; 2],
    },
    /// All final reads are equal, but have an element that was not written, or occurs too often.
    Unfounded {
        /// The element.
        value: V,
        /// The maximum expected number of copies, and the actual number.
        counts: [usize; 2],
    },
    /// There is no final read, so nothing is known.
    Unread,
}

/// The expected number of copies of an element in the final reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bound<V> {
    /// The element.
    pub value: V,
    /// The minimum.
    pub least: usize,
    /// The maximum.
    pub most: usize,
}

/// Compares the final reads of clients with the acknowledged writes. Every acknowledged write must be there,
/// and a value that was acknowledged twice must be there twice. Elements are compared in order; those of a
/// set must be sorted first. Writes without an acknowledgement may be there or not.
///
/// ```
/// use stormglass_checker::consistency::{Convergence, convergence};
///
/// assert_eq!(convergence(&[1, 2], &[(0, &[2, 1]), (1, &[2, 1])]), Convergence::Converged);
/// assert_eq!(convergence(&[1, 2], &[(0, &[1]), (1, &[1])]), Convergence::Lost { value: 2, counts: [1, 0] });
/// assert_eq!(
///     convergence(&[1], &[(0, &[1]), (1, &[1, 3])]).to_string(),
///     "c0 and c1 differ at place 1: nothing and 3"
/// );
/// assert_eq!(
///     convergence(&[1, 1], &[(0, &[1])]).to_string(),
///     "1 was acknowledged twice, but final reads have it once"
/// );
/// ```
pub fn convergence<V: Clone + Ord>(acknowledged: &[V], finals: &[(u64, &[V])]) -> Convergence<V> {
    let least = counts(acknowledged);
    let bounds =
        least.into_iter().map(|(value, least)| Bound { value: value.clone(), least, most: usize::MAX });
    converged(&bounds.collect::<Vec<_>>(), finals)
}

/// Compares the final reads of clients with bounds for some elements. Other elements may be there or not.
pub fn converged<V: Clone + Ord>(bounds: &[Bound<V>], finals: &[(u64, &[V])]) -> Convergence<V> {
    let Some((first, expected)) = finals.first() else { return Convergence::Unread };
    if let Some((client, seen)) = finals.iter().find(|(_, seen)| seen != expected) {
        let place = expected.iter().zip(*seen).take_while(|(one, other)| one == other).count();
        let elements = [expected.get(place).cloned(), seen.get(place).cloned()];
        return Convergence::Diverged { clients: [*first, *client], place, elements };
    }
    let present = counts(expected);
    let broken = bounds.iter().find_map(|Bound { value, least, most }| {
        let seen = present.get(value).copied().unwrap_or(0);
        let value = || value.clone();
        if seen < *least {
            Some(Convergence::Lost { value: value(), counts: [*least, seen] })
        } else {
            (seen > *most).then(|| Convergence::Unfounded { value: value(), counts: [*most, seen] })
        }
    });
    broken.unwrap_or(Convergence::Converged)
}

fn counts<V: Ord>(values: &[V]) -> BTreeMap<&V, usize> {
    let mut counts = BTreeMap::new();
    values.iter().for_each(|value| *counts.entry(value).or_default() += 1);
    counts
}

fn times(count: usize) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        count => format!("{count} times"),
    }
}

impl<V: Display> Display for Convergence<V> {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.describe(&ClientNames::default()))
    }
}

impl<V: Display> Convergence<V> {
    /// Describes the result, using client names instead of numbers.
    pub fn describe(&self, names: &ClientNames) -> String {
        match self {
            Convergence::Converged => {
                "all final reads are equal and have every acknowledged write".to_owned()
            }
            Convergence::Diverged { clients: [one, other], place, elements } => {
                let [first, second] = elements.each_ref().map(|element| match element {
                    Some(element) => element.to_string(),
                    None => "nothing".to_owned(),
                });
                let [one, other] = [one, other].map(|client| names.show(*client));
                format!("{one} and {other} differ at place {place}: {first} and {second}")
            }
            Convergence::Lost { value, counts: [_, 0] } => {
                format!("{value} was acknowledged, but no final read holds it")
            }
            Convergence::Lost { value, counts: [least, seen] } => {
                let (least, seen) = (times(*least), times(*seen));
                format!("{value} was acknowledged {least}, but final reads have it {seen}")
            }
            Convergence::Unfounded { value, counts: [0, _] } => {
                format!("final reads have {value}, which was not added, or not since it was removed")
            }
            Convergence::Unfounded { value, counts: [most, seen] } => {
                let (most, seen) = (times(*most), times(*seen));
                format!("{value} was written {most} at most, but final reads have it {seen}")
            }
            Convergence::Unread => "there is no final read".to_owned(),
        }
    }
}
