//! A memcached server: its rows, leases (section 3.2.1) and remote markers (section 5).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::bugs::{Bug, Bugs};
use crate::message::{Got, Mark, Row, Set, Stored, WriteId};

/// What a memcached server keeps, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The number of keys, at least 1. Those that were not used for the longest time are evicted.
    pub keys: usize,
    /// The time after which another web server gets the lease of a key that was not set.
    pub lease: Duration,
    /// The time for which a deleted row is given to those who must wait for the new one.
    pub stale: Duration,
    /// The time after which a remote marker disappears that was never removed.
    pub marker: Duration,
}

impl Default for Limits {
    /// A million keys. Leases and deleted rows last for 10 s, markers for 10 min.
    fn default() -> Self {
        let ten = Duration::from_secs(10);
        Limits { keys: 1_000_000, lease: ten, stale: ten, marker: 60 * ten }
    }
}

/// The memory of one server. Times are those since it started.
#[derive(Debug)]
pub struct Cache {
    items: BTreeMap<String, Item>,
    /// The keys in the order of their last use.
    uses: BTreeMap<u64, String>,
    evicted: Vec<String>,
    /// The end of each marker.
    markers: BTreeMap<(String, WriteId), Duration>,
    last_lease: u64,
    last_use: u64,
    limits: Limits,
    bugs: Bugs,
}

/// What a server knows about a key.
#[derive(Debug, Default)]
struct Item {
    row: Option<Cached>,
    lease: Option<Lease>,
    /// Until when copies from other clusters are refused.
    held_until: Duration,
    last_use: u64,
}

#[derive(Debug)]
struct Cached {
    row: Row,
    is_deleted: bool,
    until: Duration,
}

#[derive(Debug)]
struct Lease {
    token: u64,
    /// When the next one may be granted.
    until: Duration,
}

impl Cache {
    /// Creates an empty cache. Its leases begin after a random one: a former process may have granted some that are still used.
    pub fn new(last_lease: u64, limits: Limits, bugs: Bugs) -> Cache {
        let (items, uses, evicted, markers) = Default::default();
        Cache { items, uses, evicted, markers, last_lease, last_use: 0, limits, bugs }
    }

    /// Reads a key. If it is not cached, one caller gets the lease, and the others wait.
    pub fn get(&mut self, key: &str, now: Duration) -> Got {
        let (token, until) = (self.last_lease.wrapping_add(1), now + self.limits.lease);
        let grants_always = self.bugs.has(Bug::GrantsAlways);
        let item = self.touch(key);
        drop(item.row.take_if(|cached| cached.until <= now));
        let found = item.row.as_ref().map(|cached| (cached.row.clone(), cached.is_deleted));
        if let Some((row, false)) = found {
            return Got::Hit(row);
        }
        if item.lease.as_ref().is_some_and(|lease| now < lease.until) && !grants_always {
            return Got::Wait(found.map(|(row, _)| row));
        }
        item.lease = Some(Lease { token, until });
        self.last_lease = token;
        Got::Lease(token)
    }

    /// Reads a key for another cluster.
    pub fn peek(&self, key: &str, now: Duration) -> Option<Row> {
        let cached = self.items.get(key)?.row.as_ref()?;
        (!cached.is_deleted && now < cached.until).then(|| cached.row.clone())
    }

    /// Caches a row, if the lease still holds.
    pub fn set(&mut self, set: &Set, now: Duration) -> Stored {
        let is_held = self.is_held(set, now);
        let Some(item) = self.items.get_mut(&set.key) else { return Stored::Refused };
        let holds = item.lease.as_ref().is_some_and(|lease| lease.token == set.lease);
        if !holds && !self.bugs.has(Bug::SetsWithoutLease) {
            return Stored::Refused;
        }
        if is_held {
            return Stored::HeldOff;
        }
        let until = set.expires.map_or(Duration::MAX, |expires| now + expires);
        item.row = Some(Cached { row: set.row.clone(), is_deleted: false, until });
        item.lease = None;
        Stored::Yes
    }

    /// Returns whether a row comes from another cluster, where it may not be deleted yet.
    fn is_held(&self, set: &Set, now: Duration) -> bool {
        let until = self.items.get(&set.key).map_or(Duration::ZERO, |item| item.held_until);
        set.is_copy && now < until && !self.bugs.has(Bug::CopiesAtOnce)
    }

    /// Deletes a key, and refuses copies of it for a while.
    pub fn delete(&mut self, key: &str, hold_off: Duration, now: Duration) {
        if !hold_off.is_zero() {
            self.touch(key).held_until = now + hold_off;
        }
        let Some(item) = self.items.get_mut(key) else { return };
        // Its holder may have read the database before the change.
        if !self.bugs.has(Bug::KeepsLeases) {
            item.lease = None;
        }
        if let Some(cached) = item.row.as_mut().filter(|cached| !cached.is_deleted) {
            cached.is_deleted = true;
            cached.until = cached.until.min(now + self.limits.stale);
        }
    }

    /// Sets a remote marker.
    pub fn mark(&mut self, Mark { key, write }: Mark, now: Duration) {
        self.markers.insert((key, write), now + self.limits.marker);
    }

    /// Returns whether a key has a remote marker.
    pub fn is_marked(&mut self, key: &str, now: Duration) -> bool {
        self.markers.retain(|_, until| now < *until);
        self.markers.keys().any(|(marked, _)| marked == key)
    }

    /// Removes the marker of one write. Others may still be on their way.
    pub fn unmark(&mut self, key: &str, write: WriteId) {
        let removes_all = self.bugs.has(Bug::RemovesAllMarkers);
        self.markers.retain(|(marked, by), _| marked != key || (*by != write && !removes_all));
    }

    /// Returns the keys that were evicted since the last call.
    pub fn take_evicted(&mut self) -> Vec<String> {
        std::mem::take(&mut self.evicted)
    }

    /// Returns what is known about a key, which becomes the last used one.
    fn touch(&mut self, key: &str) -> &mut Item {
        self.last_use += 1;
        if let Some(item) = self.items.get(key) {
            self.uses.remove(&item.last_use);
        }
        while self.uses.len() >= self.limits.keys.max(1) {
            let evicted = self.uses.pop_first().map(|(_, key)| key);
            evicted.iter().for_each(|key| _ = self.items.remove(key));
            self.evicted.extend(evicted);
        }
        self.uses.insert(self.last_use, key.to_owned());
        let item = self.items.entry(key.to_owned()).or_default();
        item.last_use = self.last_use;
        item
    }
}
