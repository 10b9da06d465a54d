//! *Callbacks*: the server promises clients to tell them before a file changes. Until then they use their copies without asking.
//!
//! A promise ends after some time (a *lease*), so that a client that does not answer delays others only for that long. The promises
//! are in memory: a server that has just started waits until all that it may have made have ended.

use std::collections::BTreeMap;
use std::time::Duration;

/// The time for which a promise holds.
pub const PROMISE: Duration = Duration::from_secs(2);

/// The part of that time for which a client relies on it, counted from its request: clocks may differ by a tenth in their speed.
pub const RELIED_ON: Duration = Duration::from_millis(1700);

/// After so many promises, the files are forgotten whose promises have all ended.
const SWEEP: u64 = 1000;

/// The promises for the files, to clients with the address `C`.
#[derive(Debug)]
pub struct Promises<C> {
    /// For each path the clients, with the number and the end of the promise.
    made: BTreeMap<String, BTreeMap<C, (u64, Duration)>>,
    /// The number of changes in progress for each path, for which nothing is promised.
    changing: BTreeMap<String, usize>,
    last: u64,
}

impl<C> Default for Promises<C> {
    fn default() -> Self {
        Promises { made: BTreeMap::new(), changing: BTreeMap::new(), last: 0 }
    }
}

impl<C: Copy + Ord> Promises<C> {
    /// Promises a client to tell it before a file changes. Returns the number and the duration of the promise, which is zero if
    /// the file is changing.
    pub fn make(&mut self, path: &str, client: C, now: Duration) -> (u64, Duration) {
        self.last += 1;
        if self.last.is_multiple_of(SWEEP) {
            self.made.retain(|_, made| made.values().any(|(_, end)| now < *end));
        }
        if self.changing.contains_key(path) {
            return (self.last, Duration::ZERO);
        }
        let made = self.made.entry(path.to_owned()).or_default();
        // Each client has its own address, and most files never change.
        made.retain(|_, (_, end)| now < *end);
        made.insert(client, (self.last, now + PROMISE));
        (self.last, PROMISE)
    }

    /// Begins to change a file. Returns the clients that must be told, with the number and the end of each promise.
    pub fn begin_change(&mut self, path: &str, now: Duration) -> Vec<(C, u64, Duration)> {
        *self.changing.entry(path.to_owned()).or_default() += 1;
        let made = self.made.get(path).into_iter().flatten().filter(|(_, (_, end))| now < *end);
        made.map(|(client, (number, end))| (*client, *number, *end)).collect()
    }

    /// Ends a change. No client relies on an earlier promise any more.
    pub fn end_change(&mut self, path: &str) {
        self.made.remove(path);
        if let Some(count) = self.changing.get_mut(path) {
            *count -= 1;
            if *count == 0 {
                self.changing.remove(path);
            }
        }
    }
}
