//! The partitions of a history by key, and the order of the whole history from an order for each partition.

use crate::interner::Interner;
use crate::sort::Sort;
use std::cmp::Ordering;

/// The operations of each partition. Its memory can be reused.
#[derive(Default)]
pub(crate) struct Partitions {
    /// Whether the history is sorted by calls.
    pub(crate) is_sorted: bool,
    interner: Interner,
    /// By operation, its partition, numbered in the order in which partitions first occur.
    partition_of: Vec<u32>,
    /// By number, the first operation of each partition.
    firsts: Vec<u32>,
    /// The numbers of the partitions in the order of their keys.
    sorted: Vec<u32>,
    /// By number, the end of each partition in `members`.
    ends: Vec<u32>,
    /// The operations, by partition in the order of the keys.
    members: Vec<u32>,
}

/// The grouping of partitions: by key, or for a planted fault by client.
pub(crate) type Group<'a> = (Option<&'a str>, u64);

impl Partitions {
    /// Partitions this number of operations by group.
    pub(crate) fn split<'a>(&mut self, operations: usize, group: impl Fn(usize) -> Group<'a>) {
        let Self { interner, partition_of, firsts, .. } = self;
        interner.clear(16);
        partition_of.clear();
        firsts.clear();
        for at in 0..operations {
            let next = firsts.len() as u32;
            let own = group(at);
            let partition = interner.number(own, next, |known| group(firsts[known as usize] as usize) == own);
            if partition == next {
                firsts.push(at as u32);
            }
            partition_of.push(partition);
        }
        self.sort(&|one, other| group(one as usize).cmp(&group(other as usize)));
    }

    /// Sorts the partitions, of which `compare` is given the first operations, and lists their members.
    fn sort(&mut self, compare: &dyn Fn(u32, u32) -> Ordering) {
        let Self { partition_of, firsts, sorted, ends, members, .. } = self;
        sorted.clear();
        sorted.extend(0..firsts.len() as u32);
        sorted.sort_unstable_by(|one, other| compare(firsts[*one as usize], firsts[*other as usize]));
        // Counting sort: count the sizes, turn them into start offsets, and advance those while filling.
        let mut begins = std::mem::take(ends);
        begins.clear();
        begins.resize(firsts.len(), 0);
        partition_of.iter().for_each(|part| begins[*part as usize] += 1);
        let mut total = 0;
        for part in &*sorted {
            total += std::mem::replace(&mut begins[*part as usize], total);
        }
        members.clear();
        members.resize(partition_of.len(), 0);
        for (at, part) in partition_of.iter().enumerate() {
            members[begins[*part as usize] as usize] = at as u32;
            begins[*part as usize] += 1;
        }
        *ends = begins;
    }

    /// Returns the number of operations.
    pub(crate) fn operations(&self) -> usize {
        self.members.len()
    }

    /// Returns the number of partitions.
    pub(crate) fn len(&self) -> usize {
        self.sorted.len()
    }

    /// Returns the operations of a partition, which is numbered in the order of the keys.
    pub(crate) fn members(&self, place: usize) -> &[u32] {
        let end = |place: usize| self.ends[self.sorted[place] as usize] as usize;
        let start = if place == 0 { 0 } else { end(place - 1) };
        &self.members[start..end(place)]
    }
}

/// Merges the linearizations of the partitions into one of the whole history (the constructive half of
/// locality). They are concatenated in `orders`, and each ends at one of `ends`. `unsorted_calls` has the
/// times of the calls, unless the history is sorted by them. `counts` is a buffer.
///
/// Let the *point* of an operation be the latest call among the operations of its partition up to it. The
/// point is not before its own call, and not after its return: an operation that was called later than that
/// return cannot stand before it. So sorting by points respects real time across partitions and keeps the
/// order within each.
pub(crate) fn merge(
    (orders, ends): (&[u32], &[usize]),
    operations: usize,
    unsorted_calls: Option<&dyn Fn(usize) -> u64>,
    counts: &mut Vec<u32>,
    merged: &mut Vec<usize>,
) {
    merged.clear();
    if ends.len() <= 1 {
        merged.extend(orders.iter().map(|index| *index as usize));
        return;
    }
    let partitions = || {
        let starts = std::iter::once(&0).chain(ends);
        starts.zip(ends).map(|(start, end)| &orders[*start..*end])
    };
    if let Some(call) = unsorted_calls {
        let mut points = Vec::with_capacity(orders.len());
        for order in partitions() {
            let mut point = 0;
            for index in order {
                point = point.max(call(*index as usize));
                points.push((point, *index as usize));
            }
        }
        points.order_by_key(|(point, _)| *point);
        merged.extend(points.into_iter().map(|(_, index)| index));
        return;
    }
    // If the history is sorted by calls, the latest call has the greatest index, and a counting sort will do.
    counts.clear();
    counts.resize(operations, 0);
    let each = |counts: &mut [u32], found: &mut dyn FnMut(&mut u32, u32)| {
        for order in partitions() {
            let mut point = 0;
            for index in order {
                point = point.max(*index);
                found(&mut counts[point as usize], *index);
            }
        }
    };
    each(counts, &mut |count, _| *count += 1);
    let mut total = 0;
    for count in &mut *counts {
        total += std::mem::replace(count, total);
    }
    merged.resize(orders.len(), 0);
    each(counts, &mut |place, index| {
        merged[*place as usize] = index as usize;
        *place += 1;
    });
}
