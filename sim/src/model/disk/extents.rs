//! A set of block indices, stored as ranges, so that a large file without holes costs one entry.

use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Extents {
    /// Sorted ranges that are not empty and do not touch each other.
    ranges: Vec<Range<u64>>,
    count: u64,
}

impl Extents {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn contains(&self, index: u64) -> bool {
        self.count_within(&(index..index + 1)) == 1
    }

    /// Returns the number of the indices of `range` that are in the set.
    pub(super) fn count_within(&self, range: &Range<u64>) -> u64 {
        let overlapping = self.ranges[self.overlapping(range)].iter();
        overlapping.map(|it| it.end.min(range.end) - it.start.max(range.start)).sum()
    }

    /// Returns the ranges below `end` that are not in the set.
    pub(super) fn gaps(&self, end: u64) -> impl Iterator<Item = Range<u64>> {
        let starts = [0].into_iter().chain(self.ranges.iter().map(|it| it.end));
        let ends = self.ranges.iter().map(move |it| it.start.min(end)).chain([end]);
        starts.zip(ends).map(|(start, end)| start..end).filter(|gap| !gap.is_empty())
    }

    pub(super) fn insert(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        let missing = range.end - range.start - self.count_within(&range);
        if missing > 0 {
            self.count += missing;
            let touching = self.overlapping(&(range.start.saturating_sub(1)..range.end + 1));
            let old = self.ranges[touching.clone()].iter();
            let merged = old.fold(range, |all, it| all.start.min(it.start)..all.end.max(it.end));
            self.ranges.splice(touching, [merged]);
        }
    }

    pub(super) fn remove(&mut self, range: Range<u64>) {
        let overlapping = self.overlapping(&range);
        if !overlapping.is_empty() {
            self.count -= self.count_within(&range);
            let before = self.ranges[overlapping.start].start..range.start;
            let after = range.end..self.ranges[overlapping.end - 1].end;
            self.ranges.splice(overlapping, [before, after].into_iter().filter(|it| !it.is_empty()));
        }
    }

    /// Returns the positions in `ranges` of those that have an index in common with `range`.
    fn overlapping(&self, range: &Range<u64>) -> Range<usize> {
        if range.is_empty() {
            return 0..0;
        }
        self.ranges.partition_point(|it| it.end <= range.start)
            ..self.ranges.partition_point(|it| it.start < range.end)
    }
}
