//! The backup: receives the log, acknowledges it, and replays it.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use super::{DETECT, Machine};
use crate::bugs::{Bug, Bugs};
use crate::message::{Entry, Log, Received};

/// The machine as it is replayed on the backup.
#[derive(Debug)]
pub(super) struct Backup {
    pub(super) generation: u64,
    pub(super) primary: u32,
    /// The number of the last entry before the copy of the machine was made.
    pub(super) copied_at: u64,
    pub(super) machine: Rc<Machine>,
    /// The entries that are not replayed yet.
    log: VecDeque<Entry>,
    /// The number of the last entry that it has.
    pub(super) received: u64,
    /// The number of the entry that it must have before it can go on; unknown until the first entries arrive.
    needed: Option<u64>,
    /// The average time to replay an entry.
    time: Duration,
    /// When the primary was last heard of.
    heard: Duration,
    /// Whether the shared disk lets it go on. It does so when it has replayed the log.
    pub(super) has_won: bool,
    bugs: Bugs,
}

impl Backup {
    /// Begins with a copy of the machine.
    pub(super) fn new(primary: u32, generation: u64, machine: Machine, now: Duration, bugs: Bugs) -> Backup {
        Backup {
            generation,
            primary,
            copied_at: machine.executed,
            received: machine.executed,
            machine: Rc::new(machine),
            log: VecDeque::new(),
            needed: None,
            time: Duration::ZERO,
            heard: now,
            has_won: false,
            bugs,
        }
    }

    /// Accepts entries, unless it has begun to go on without the primary. Returns how far it is.
    pub(super) fn receive(&mut self, log: Log, now: Duration) -> Option<Received> {
        if log.generation != self.generation || self.has_won {
            return None;
        }
        (self.heard, self.needed) = (now, Some(log.needed));
        for entry in log.entries {
            let is_next = entry.number == self.received + 1;
            if is_next || (entry.number > self.received && self.bugs.has(Bug::AcceptsGaps)) {
                self.received = entry.number;
                self.log.push_back(entry);
            }
        }
        Some(self.progress())
    }

    fn progress(&self) -> Received {
        let replayed = self.machine.executed;
        let received = if self.bugs.has(Bug::AcksReplayed) { replayed } else { self.received };
        Received { received, replayed, time: self.time.as_micros() as u64 }
    }

    /// Returns whether the primary sends entries.
    pub(super) fn has_begun(&self) -> bool {
        self.needed.is_some()
    }

    /// Returns whether there are entries to replay.
    pub(super) fn has_log(&self) -> bool {
        !self.log.is_empty()
    }

    /// Replays the next entry, if there is one. The host needed this time for it.
    pub(super) fn replay(&mut self, time: Duration) {
        let Some(mut entry) = self.log.pop_front() else { return };
        self.time = (self.time * 7 + time) / 8;
        if self.bugs.has(Bug::OwnRandom) {
            entry.random = self.copied_at;
        }
        Rc::make_mut(&mut self.machine).execute(&entry);
    }

    /// Returns whether the machine can go on here when the log is replayed.
    pub(super) fn is_drained(&self) -> bool {
        self.has_won && (self.log.is_empty() || self.bugs.has(Bug::SkipsLog))
    }

    /// Returns whether it has all entries whose output the world has seen.
    pub(super) fn is_complete(&self) -> bool {
        self.needed.is_some_and(|needed| self.received >= needed) || self.bugs.has(Bug::CountsEarly)
    }

    /// Returns whether nothing is heard of the primary.
    pub(super) fn misses_primary(&self, now: Duration) -> bool {
        !self.has_won && now.saturating_sub(self.heard) > DETECT
    }
}
