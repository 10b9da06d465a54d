//! The partitions of the table, and the group of each.

use std::ops::Bound;

use crate::message::{PartitionMap, Split};

impl PartitionMap {
    /// Returns the map of a table that is split at these keys; the groups are used in their order.
    pub fn new(split_at: &[String]) -> PartitionMap {
        let keys = std::iter::once(String::new()).chain(split_at.iter().cloned());
        PartitionMap { partitions: keys.zip(0..).collect(), split: None }
    }

    /// Returns the group that serves a key; `None` if the map is empty, since it was not read yet.
    pub fn group_of(&self, key: &str) -> Option<u32> {
        self.partitions
            .range::<str, _>((Bound::Unbounded, Bound::Included(key)))
            .next_back()
            .map(|(_, group)| *group)
    }

    /// Begins a split at this key, if no other one is in progress and one of `groups` is unused. Returns the split in
    /// progress.
    pub fn begin_split(&mut self, at: &str, groups: u32) -> Option<Split> {
        let target = self.partitions.len() as u32;
        if self.split.is_none()
            && target < groups
            && !self.partitions.contains_key(at)
            && let Some(source) = self.group_of(at)
        {
            self.split = Some(Split { at: at.to_owned(), source, target });
        }
        self.split.clone()
    }

    /// Ends the split at this key, if it is in progress: the new group serves its partition.
    pub fn finish_split(&mut self, at: &str) {
        if let Some(split) = self.split.take_if(|split| split.at == at) {
            self.partitions.insert(split.at, split.target);
        }
    }
}
