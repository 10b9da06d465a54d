//! The operations of a counter in the order of their returns, and those that are in flight at each.

use crate::direct::{Entry, Role};
use crate::sort::Sort;
use std::collections::BTreeMap;

/// A completed operation.
#[derive(Clone, Copy)]
pub(super) struct Operation {
    pub(super) entry: usize,
    pub(super) ret: u64,
    pub(super) is_read: bool,
    /// The sum that it read, or the increment.
    pub(super) value: i128,
    /// A bit that no operation has that is in flight with it.
    pub(super) bit: u64,
    /// The end of the list of those that are in flight at its return.
    end: usize,
    /// The sum of the completed increments that return before it.
    pub(super) before: i128,
    /// Where the counter only grows: the greatest sum that the reads allow which are called after its return.
    pub(super) ceiling: i128,
    /// Where the counter only grows: the most that increments of unknown outcome can have added by then.
    pub(super) spare: i128,
}

/// The increments of unknown outcome that have one value.
pub(super) struct Unknown {
    pub(super) value: i128,
    /// Their calls and entries, sorted.
    pub(super) calls: Vec<(u64, usize)>,
}

pub(super) struct Timeline {
    pub(super) operations: Vec<Operation>,
    in_flight: Vec<u32>,
    /// Sorted by value.
    pub(super) unknown: Vec<Unknown>,
    /// Whether no increment is negative.
    pub(super) grows: bool,
}

impl Timeline {
    /// Lays out the operations; `None` if more than 64 are in flight at once.
    pub(super) fn new(entries: &[Entry<'_>]) -> Option<Self> {
        let mut operations = Vec::with_capacity(entries.len());
        let mut unknown: BTreeMap<i128, Vec<(u64, usize)>> = BTreeMap::new();
        let mut grows = true;
        for (entry, Entry { role, call, ret, completed, .. }) in entries.iter().copied().enumerate() {
            let (Role::Increment(value) | Role::Count(value)) = role else { continue };
            let (is_read, value) = (matches!(role, Role::Count(_)), i128::from(value));
            grows &= is_read || value >= 0;
            if completed {
                let (ceiling, spare) = (i128::MAX, i128::MAX);
                operations.push(Operation {
                    entry,
                    ret,
                    is_read,
                    value,
                    bit: 0,
                    end: 0,
                    before: 0,
                    ceiling,
                    spare,
                });
            } else if value != 0 {
                unknown.entry(value).or_default().push((call, entry));
            }
        }
        operations.order_by_key(|operation| operation.ret);
        unknown.values_mut().for_each(|calls| calls.sort_unstable());
        let unknown = unknown.into_iter().map(|(value, calls)| Unknown { value, calls }).collect();
        let mut timeline = Self { operations, in_flight: Vec::new(), unknown, grows };
        timeline.sweep(entries)?;
        Some(timeline)
    }

    fn sweep(&mut self, entries: &[Entry<'_>]) -> Option<()> {
        let operations = &mut self.operations;
        let mut by_call: Vec<(u64, u32)> =
            operations.iter().map(|of| entries[of.entry].call).zip(0..).collect();
        by_call.sort_unstable();
        let mut by_call = by_call.into_iter().peekable();
        let (mut open, mut bits, mut sum) = (Vec::<u32>::new(), 0_u64, 0);
        for base in 0..operations.len() {
            while let Some((_, id)) = by_call.next_if(|(call, _)| *call <= operations[base].ret) {
                let called = &mut operations[id as usize];
                called.bit = 1_u64.checked_shl(bits.trailing_ones())?;
                bits |= called.bit;
                open.insert(open.partition_point(|other| *other < id), id);
                let seen = called.value;
                if self.grows && called.is_read && base > 0 {
                    let last = &mut operations[base - 1];
                    (last.ceiling, last.spare) = (last.ceiling.min(seen), last.spare.min(seen - sum));
                }
            }
            self.in_flight.extend(&open);
            let returned = &mut operations[open.remove(0) as usize];
            (returned.end, returned.before) = (self.in_flight.len(), sum);
            bits &= !returned.bit;
            sum += if returned.is_read { 0 } else { returned.value };
        }
        for base in (1..operations.len()).rev() {
            let Operation { ceiling, spare, .. } = operations[base];
            let last = &mut operations[base - 1];
            (last.ceiling, last.spare) = (last.ceiling.min(ceiling), last.spare.min(spare));
        }
        Some(())
    }

    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    /// Returns the operations in flight at the return of `base`, by return: itself first.
    pub(super) fn in_flight(&self, base: usize) -> impl Iterator<Item = &Operation> + Clone {
        let start = base.checked_sub(1).map_or(0, |before| self.operations[before].end);
        self.in_flight[start..self.operations[base].end].iter().map(|id| &self.operations[*id as usize])
    }

    /// Returns by value the number of increments of unknown outcome that were called by the return of `base`.
    pub(super) fn called(&self, base: usize) -> impl Iterator<Item = usize> {
        let now = self.operations[base].ret;
        self.unknown.iter().map(move |unknown| unknown.calls.partition_point(|(call, _)| *call <= now))
    }

    /// Returns the least and the greatest sum of some of these increments.
    pub(super) fn span(&self, base: usize) -> std::ops::RangeInclusive<i128> {
        let sums = self.called(base).zip(&self.unknown).map(|(called, of)| called as i128 * of.value);
        let (least, most) = sums.fold((0, 0), |(least, most), sum| (least + sum.min(0), most + sum.max(0)));
        least..=most
    }

    /// Returns values of unknown increments, as places in `unknown`, that add up to `sum`: one or two if that
    /// is possible, else the greatest that fit. `used` is by value the number of those that are gone.
    pub(super) fn compose(&self, sum: i128, base: usize, used: &[u32]) -> Option<Vec<usize>> {
        let mut left: Vec<usize> =
            self.called(base).zip(used).map(|(called, used)| called - *used as usize).collect();
        let find = |value: i128, left: &[usize]| {
            self.unknown.binary_search_by_key(&value, |of| of.value).ok().filter(|at| left[*at] > 0)
        };
        let (mut parts, mut sum) = (Vec::new(), sum);
        loop {
            if let Some(last) = find(sum, &left) {
                parts.push(last);
                return Some(parts);
            }
            let value = |at: &usize| self.unknown[*at].value;
            let some = (0..left.len()).filter(|at| left[*at] > 0);
            let is_half = |at: &usize| {
                find(sum - value(at), &left).is_some_and(|other| other != *at || left[other] > 1)
            };
            let fits = |at: &usize| value(at).signum() == sum.signum() && value(at).abs() < sum.abs();
            let next =
                some.clone().find(is_half).or_else(|| some.filter(fits).max_by_key(|at| value(at).abs()))?;
            left[next] -= 1;
            sum -= value(&next);
            parts.push(next);
        }
    }
}
