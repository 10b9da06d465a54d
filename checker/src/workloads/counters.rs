//! Counters that begin at zero: `g-counter` and `pn-counter` look at final reads, `counter` at all of them.

use super::kind::Kind;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use crate::format::edn::Value;
use crate::sort::Sort;
use std::collections::BTreeMap;

/// An add that did not fail.
#[derive(Clone, Copy)]
struct Add<'a> {
    entry: Entry<'a>,
    by: i128,
}

fn adds<'a>(run: &mut Run<'_>, entries: &[Entry<'a>]) -> Result<Vec<Add<'a>>, Malformed> {
    let adds = entries.iter().filter(|entry| entry.f != "read" && !entry.has_failed());
    run.count("acknowledged", adds.clone().filter(|add| add.is_ok()).count());
    adds.map(|&entry| Ok(Add { entry, by: entry.number(entry.written()?)? })).collect()
}

/// Returns the result of a read. Many stores answer `nil` for a counter before its first add.
fn sum_seen(read: Entry<'_>) -> Result<i128, Malformed> {
    if *read.seen() == Value::Nil { Ok(0) } else { read.number(read.seen()) }
}

/// The numbers from `least` to `most`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    least: i128,
    most: i128,
}

impl Range {
    /// Includes the sums with an add that may have taken effect.
    fn widen(&mut self, by: i128) {
        self.least += by.min(0);
        self.most += by.max(0);
    }

    /// Drops the sums without an add by which it was widened.
    fn settle(&mut self, by: i128) {
        self.least += by.max(0);
        self.most += by.min(0);
    }
}

/// Returns the sums of all subsets as ranges, in order; `None` if they are too many.
fn subset_sums(amounts: impl Iterator<Item = i128>) -> Option<Vec<Range>> {
    const MOST_RANGES: usize = 1 << 20;
    const MOST_STEPS: usize = 1 << 25;
    let mut counts: BTreeMap<(i128, i128), i128> = BTreeMap::new();
    amounts.for_each(|by| *counts.entry((by.abs(), by)).or_default() += 1);
    let (mut sums, mut steps) = (vec![Range::default()], 0);
    for ((_, by), mut left) in counts {
        // Bundles of 1, 2, 4, … equal amounts have the same sums as the single ones.
        let mut bundle = 1;
        while left > 0 {
            let shift = by * bundle.min(left);
            (left, bundle) = (left - bundle, bundle * 2);
            let shifted = sums.iter().map(|sum| Range { least: sum.least + shift, most: sum.most + shift });
            sums.extend(shifted.collect::<Vec<_>>());
            sums.order();
            sums.dedup_by(|next, sum| {
                let touches = next.least <= sum.most + 1;
                sum.most = if touches { sum.most.max(next.most) } else { sum.most };
                touches
            });
            steps += sums.len();
            if sums.len() > MOST_RANGES || steps > MOST_STEPS {
                return None;
            }
        }
    }
    Some(sums)
}

/// Checks that each final read is the sum of the acknowledged adds and of some whose outcome is unknown.
pub(super) fn final_reads(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let (certain, unknown): (Vec<Add<'_>>, Vec<Add<'_>>) =
        adds(run, entries)?.into_iter().partition(|add| add.entry.is_ok());
    let called: Vec<Entry<'_>> =
        entries.iter().copied().filter(|entry| entry.f == "read" && entry.is_final).collect();
    let reads: Vec<Entry<'_>> = called.iter().copied().filter(|read| read.is_ok()).collect();
    run.count("final reads", reads.len());
    match (called.first(), reads.first()) {
        (None, _) => {
            run.undecided("no read is marked as final (:final? true); the workload counter checks all reads")
        }
        (Some(_), None) => run.no_read(called.last(), "final read"),
        (_, Some(&first)) => {
            let (sum, mut bounds) = (certain.iter().map(|add| add.by).sum::<i128>(), Range::default());
            unknown.iter().for_each(|add| bounds.widen(add.by));
            let sums = subset_sums(unknown.iter().map(|add| add.by));
            for &read in &reads {
                let seen = sum_seen(read)?;
                let rest = seen - sum;
                let is_sum = match &sums {
                    Some(sums) => sums
                        .get(sums.partition_point(|sum| sum.most < rest))
                        .is_some_and(|sum| sum.least <= rest),
                    None => (bounds.least..=bounds.most).contains(&rest),
                };
                if !is_sum {
                    let kind = if rest < bounds.least { Kind::Lost } else { Kind::Unexpected };
                    run.found(
                        kind,
                        (if kind == Kind::Lost { bounds.least - rest } else { seen }).to_string(),
                        |run| {
                            Case::new(
                                &[read],
                                format!(
                                    "{} returned {seen}, although {}",
                                    run.name(read),
                                    sum_in_words(sum, unknown.len())
                                ),
                            )
                        },
                    );
                } else if sums.is_none() && rest != 0 {
                    run.undecided("the adds of unknown outcome have too many different sums");
                }
                diverged(run, first, read)?;
            }
        }
    }
    Ok(())
}

fn sum_in_words(sum: i128, unknown: usize) -> String {
    let others = match unknown {
        0 => String::new(),
        1 => ", and the add of unknown outcome is not the difference".to_owned(),
        _ => format!(", and no choice of the {unknown} adds of unknown outcome makes up the difference"),
    };
    format!("the acknowledged adds come to {sum}{others}")
}

fn diverged(run: &mut Run<'_>, first: Entry<'_>, read: Entry<'_>) -> Result<(), Malformed> {
    let (one, other) = (sum_seen(first)?, sum_seen(read)?);
    if one != other {
        run.found(Kind::Diverged, other.to_string(), |run| {
            Case::new(
                &[first, read],
                format!("{} returned {one}, and {} {other}", run.name(first), run.name(read)),
            )
        });
    }
    Ok(())
}

/// Checks that each read has every add that was acknowledged before its call, and none that was called after its
/// return.
pub(super) fn bounds(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let called = adds(run, entries)?;
    let mut acknowledged: Vec<Add<'_>> = called.iter().copied().filter(|add| add.entry.is_ok()).collect();
    acknowledged.order_by_key(|add| add.entry.end());
    let prefixes = |adds: &[Add<'_>], change: fn(&mut Range, i128)| {
        let sums = adds.iter().scan(Range::default(), |sum, add| {
            change(sum, add.by);
            Some(*sum)
        });
        std::iter::once(Range::default()).chain(sums).collect::<Vec<Range>>()
    };
    let (widened, settled) = (prefixes(&called, Range::widen), prefixes(&acknowledged, Range::settle));
    for &read in entries.iter().filter(|entry| entry.is_ok_read()) {
        run.count("reads", 1);
        let seen = sum_seen(read)?;
        let before = acknowledged.partition_point(|add| add.entry.end() < read.call);
        let possible = widened[called.partition_point(|add| add.entry.call <= read.end())];
        let (least, most) = (possible.least + settled[before].least, possible.most + settled[before].most);
        if seen < least {
            run.found(Kind::Stale, seen.to_string(), |run| {
                let last = before.checked_sub(1).map(|last| acknowledged[last].entry);
                let after = last.map_or_else(String::new, |last| format!(" after {}", run.name(last)));
                let sentence = format!(
                    "{} returned {seen}, although the counter was at least {least}{after}",
                    run.name(read)
                );
                Case::new(&[last.unwrap_or(read), read], sentence)
            });
        } else if seen > most {
            run.found(Kind::Unexpected, seen.to_string(), |run| {
                let sentence = format!(
                    "{} returned {seen}, although the adds so far come to at most {most}",
                    run.name(read)
                );
                Case::new(&[read], sentence)
            });
        }
    }
    if !entries.iter().any(|entry| entry.is_ok_read()) {
        run.no_read(entries.last(), "read");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::subset_sums;
    use std::collections::BTreeSet;

    #[test]
    fn ranges_have_the_sums_of_all_subsets() {
        const AMOUNTS: [i128; 5] = [-7, -1, 0, 3, 10];
        for code in 0..5_usize.pow(5) {
            let amounts = [1, 5, 25, 125, 625].map(|digit| AMOUNTS[code / digit % 5]);
            let sum = |subset: usize| (0..5).filter(|at| subset >> at & 1 == 1).map(|at| amounts[at]).sum();
            let all: BTreeSet<i128> = (0..32).map(sum).collect();
            let ranges = subset_sums(amounts.into_iter()).unwrap();
            assert!(ranges.iter().flat_map(|range| range.least..=range.most).eq(all), "{amounts:?}");
        }
    }
}
