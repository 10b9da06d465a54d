//! Where to split a partition.

use std::collections::BTreeMap;

use crate::message::Load;

/// The number of keys that are counted one by one.
const KEYS: usize = 1000;

/// Counts the capacity units that clients asked for, by key.
#[derive(Debug, Default)]
pub struct LoadCounter {
    total: u64,
    units: BTreeMap<String, u64>,
}

impl LoadCounter {
    /// Counts a request.
    pub fn count(&mut self, key: &str, units: u64) {
        self.total += units;
        if let Some(counted) = self.units.get_mut(key) {
            *counted += units;
        } else if self.units.len() < KEYS {
            self.units.insert(key.to_owned(), units);
        }
    }

    /// Returns the load since the last call. There is a key at which to split if each side then has at least a quarter of
    /// the load: to split off a single hot item is of no use.
    pub fn report(&mut self) -> Load {
        let counted = std::mem::take(&mut self.units);
        let units: u64 = counted.values().sum();
        let mut below = 0;
        let sides = counted.into_iter().map(|(key, more)| {
            let smaller = below.min(units - below);
            below += more;
            (smaller, key)
        });
        let best = sides.max_by_key(|(smaller, _)| *smaller);
        let split_at = best.filter(|(smaller, _)| 4 * smaller >= units).map(|(_, key)| key);
        Load { units: std::mem::take(&mut self.total), split_at }
    }
}
