//! The primary's end of the logging channel (section 3.2 of the paper): keeps the entries that the backup has not replayed.

use std::collections::VecDeque;
use std::time::Duration;

use super::BUFFER;
use crate::message::{Entry, Received};

/// The entries from the first that the backup has not replayed, as far as the primary knows.
#[derive(Debug, Default)]
pub(super) struct Channel {
    entries: VecDeque<Entry>,
    /// The number of the last entry that was sent.
    sent: u64,
    /// The number of the last entry that the backup has.
    received: u64,
    /// The number of times that entries were sent again.
    round: u64,
    /// The time that the backup needs for an entry.
    time: Duration,
}

impl Channel {
    /// Creates the channel to a backup that has all entries up to the number `executed`.
    pub(super) fn new(executed: u64) -> Channel {
        Channel { sent: executed, received: executed, ..Channel::default() }
    }

    /// Adds an entry.
    pub(super) fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
    }

    /// Returns the number of entries.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of the last entry that the backup has.
    pub(super) fn received(&self) -> u64 {
        self.received
    }

    /// Returns the number of the last entry that was sent, and the next entries to send. Nothing waits for replies to earlier
    /// entries; only after a loss are entries sent again.
    pub(super) fn next(&mut self) -> (u64, Vec<Entry>) {
        let after = self.sent;
        let first = self.entries.front().map_or(0, |entry| entry.number);
        let known = (after + 1).saturating_sub(first) as usize;
        let entries: Vec<Entry> = self.entries.iter().skip(known).take(BUFFER).cloned().collect();
        self.sent += entries.len() as u64;
        (after, entries)
    }

    /// Returns the number of times that entries were sent again.
    pub(super) fn round(&self) -> u64 {
        self.round
    }

    /// Notes what the backup has. If it lacked an entry before those of the message, all that it lacks are sent again, once
    /// for all messages of the same round.
    pub(super) fn acknowledged(&mut self, after: u64, round: u64, reply: Received) {
        let Received { received, replayed, time } = reply;
        self.time = Duration::from_micros(time);
        self.received = self.received.max(received);
        while self.entries.front().is_some_and(|entry| entry.number <= replayed) {
            self.entries.pop_front();
        }
        if received < after && round == self.round {
            (self.sent, self.round) = (self.received, round + 1);
        }
    }

    /// Returns the time that the backup needs for an entry.
    pub(super) fn time(&self) -> Duration {
        self.time
    }
}
