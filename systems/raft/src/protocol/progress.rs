//! What a leader knows of one follower, and what it may send next (§5.3; thesis §10.2).

use std::collections::VecDeque;
use std::time::Duration;

use super::effects::Config;
use crate::bugs::{Bug, Bugs};
use crate::message::Index;

/// How entries are sent to a follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Mode {
    /// It is not known where the logs diverge: one request at a time.
    Probe {
        /// A request awaits its reply.
        waiting: bool,
    },
    /// The logs agree: several requests are sent before the first is answered (pipelining).
    Replicate {
        /// The last index of each request that awaits its reply.
        inflight: VecDeque<Index>,
    },
    /// The follower needs entries that were compacted: it receives the snapshot, one chunk at a time.
    Snapshot {
        /// The last index of the snapshot.
        last_index: Index,
        /// How many bytes of it the follower has.
        offset: u64,
        /// A chunk awaits its reply.
        waiting: bool,
    },
}

/// What a leader may send to a follower now.
pub(super) enum NextMessage {
    Nothing,
    /// Entries from nextIndex on, at most this many.
    Entries(usize),
    /// The chunk of the snapshot that begins at this offset.
    Chunk(u64),
}

/// nextIndex and matchIndex (Figure 2) of one follower, with the state of its connection.
#[derive(Debug, Clone)]
pub(super) struct Progress {
    /// The follower's log equals the leader's up to here, on disk.
    pub(super) match_index: Index,
    /// The leader's round at the time when it learnt `match_index`. A request of a later round was sent after that.
    pub(super) matched_in: u64,
    /// The next entry to send.
    pub(super) next_index: Index,
    pub(super) mode: Mode,
    /// The latest heartbeat round that the follower answered; 0 if none in this term.
    pub(super) acked_round: u64,
    /// From when on the follower refuses to vote for others, by the leader's clock in nanoseconds. The lease
    /// rests on it.
    pub(super) lease_start: u64,
    /// Requests without a reply since the last reply.
    pub(super) unanswered: u32,
    /// When the last request with entries, probe or chunk had time to arrive.
    pub(super) sent_at: Duration,
    pub(super) bugs: Bugs,
}

impl Progress {
    pub(super) fn new(next_index: Index, bugs: Bugs) -> Progress {
        Progress {
            match_index: 0,
            matched_in: 0,
            next_index,
            mode: Mode::Probe { waiting: false },
            acked_round: 0,
            lease_start: 0,
            unanswered: 0,
            sent_at: Duration::ZERO,
            bugs,
        }
    }

    /// Returns what may be sent now, and counts it as sent.
    pub(super) fn next_message(&mut self, config: &Config, last_index: Index) -> NextMessage {
        let max_entries = config.batch_entries.max(1);
        match &mut self.mode {
            Mode::Probe { waiting: true } | Mode::Snapshot { waiting: true, .. } => NextMessage::Nothing,
            Mode::Replicate { inflight } => {
                let is_full = inflight.len() >= config.pipeline.max(1);
                if is_full || self.next_index > last_index {
                    NextMessage::Nothing
                } else {
                    NextMessage::Entries(max_entries)
                }
            }
            Mode::Probe { waiting } => {
                *waiting = true;
                // A follower that left two requests unanswered may be down: it is probed without entries.
                NextMessage::Entries(if self.unanswered < 2 { max_entries } else { 0 })
            }
            Mode::Snapshot { offset, waiting, .. } => {
                *waiting = true;
                NextMessage::Chunk(*offset)
            }
        }
    }

    /// Probes at `next_index`, or after what the follower is known to have.
    pub(super) fn become_probe(&mut self, next_index: Index) {
        if !self.bugs.has(Bug::NextNotCorrected) {
            self.next_index = next_index.max(self.match_index.saturating_add(1));
        }
        self.mode = Mode::Probe { waiting: false };
    }

    /// Pipelines entries from now on: the logs agree up to matchIndex.
    pub(super) fn become_replicate(&mut self) {
        self.next_index = self.next_index.max(self.match_index.saturating_add(1));
        self.mode = Mode::Replicate { inflight: VecDeque::new() };
    }

    /// Sends the snapshot up to `last_index` from its beginning, unless it is already being sent.
    pub(super) fn become_snapshot(&mut self, last_index: Index) {
        if !matches!(self.mode, Mode::Snapshot { last_index: current, .. } if current == last_index) {
            self.mode = Mode::Snapshot { last_index, offset: 0, waiting: false };
        }
    }

    /// Records that the follower's log equals the leader's up to `index`. Returns whether this is news.
    pub(super) fn on_match(&mut self, index: Index) -> bool {
        let has_risen = index > self.match_index;
        let may_fall = self.bugs.has(Bug::MatchGoesBack);
        self.match_index = if may_fall { index } else { index.max(self.match_index) };
        self.next_index = self.next_index.max(self.match_index.saturating_add(1));
        match &mut self.mode {
            Mode::Probe { .. } if index.saturating_add(1) >= self.next_index => self.become_replicate(),
            Mode::Snapshot { last_index, .. } if index >= *last_index => self.become_replicate(),
            Mode::Replicate { inflight } => {
                while inflight.front().is_some_and(|&last| last <= index) {
                    inflight.pop_front();
                }
            }
            Mode::Probe { .. } | Mode::Snapshot { .. } => {}
        }
        has_risen
    }

    /// Returns whether a request awaits its reply.
    pub(super) fn is_waiting(&self) -> bool {
        match &self.mode {
            Mode::Probe { waiting } | Mode::Snapshot { waiting, .. } => *waiting,
            Mode::Replicate { inflight } => !inflight.is_empty(),
        }
    }

    /// Gives up waiting for replies, so that the same is sent again.
    pub(super) fn on_lost(&mut self) {
        match &mut self.mode {
            Mode::Probe { waiting } | Mode::Snapshot { waiting, .. } => *waiting = false,
            Mode::Replicate { .. } => self.become_probe(0),
        }
    }
}
