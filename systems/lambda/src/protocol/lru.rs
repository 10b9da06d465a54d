//! A cache that forgets what was not used for the longest time.

use std::collections::BTreeMap;

use bytes::Bytes;

/// Values of a limited total length.
#[derive(Debug)]
pub struct Lru<K> {
    capacity: usize,
    length: usize,
    /// The values, each with the time of its last use.
    values: BTreeMap<K, (u64, Bytes)>,
    /// The keys by the time of their last use.
    uses: BTreeMap<u64, K>,
    now: u64,
}

impl<K: Copy + Ord> Lru<K> {
    /// Creates an empty cache for this many bytes.
    pub fn new(capacity: usize) -> Lru<K> {
        Lru { capacity, length: 0, values: BTreeMap::new(), uses: BTreeMap::new(), now: 0 }
    }

    /// Returns a value, and marks it as used.
    pub fn get(&mut self, key: K) -> Option<Bytes> {
        let (used, value) = self.values.get_mut(&key)?;
        self.uses.remove(used);
        self.now += 1;
        *used = self.now;
        self.uses.insert(self.now, key);
        Some(value.clone())
    }

    /// Adds or replaces a value.
    pub fn insert(&mut self, key: K, value: Bytes) {
        self.remove(key);
        self.now += 1;
        self.length += value.len();
        self.uses.insert(self.now, key);
        self.values.insert(key, (self.now, value));
        while self.length > self.capacity
            && let Some((_, oldest)) = self.uses.first_key_value()
        {
            self.remove(*oldest);
        }
    }

    /// Removes a value, if there is one.
    pub fn remove(&mut self, key: K) {
        if let Some((used, value)) = self.values.remove(&key) {
            self.uses.remove(&used);
            self.length -= value.len();
        }
    }
}
