//! What an observer sees of servers and clerks, and what it remembers.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};
use stormglass_base::probe;
use stormglass_raft::message::{Index, ServerId};

use super::Fingerprint;
use super::moments::Moments;
use super::operations::{Op, Outcome};
use crate::message::{Answer, Page, Range, WriteId};
use crate::protocol::PutError;

/// The execution of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Executed {
    /// A hash of the key and the change, see [`digest`](super::digest).
    pub what: u64,
    /// The result.
    pub answer: Answer,
}

/// An event that the observer sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A server started with an empty store.
    Started {
        /// The server.
        server: ServerId,
    },
    /// A server applied a log entry.
    Applied {
        /// The server.
        server: ServerId,
        /// The index of the entry.
        index: Index,
        /// A hash of the result, of the changed key and of the number of sessions.
        digest: u64,
        /// The key of the write, and the [`fingerprint`](super::fingerprint) of its value after the entry, if
        /// the key exists.
        changed: Option<(String, Fingerprint)>,
        /// The session that the entry opened.
        opened: Option<u64>,
        /// The sessions that ended to make room.
        ended: Vec<u64>,
        /// The write in the entry.
        used: Option<WriteId>,
        /// The result, if this entry executed the write. `None` for a copy.
        executed: Option<Executed>,
        /// The number of open sessions after the entry, and its maximum.
        sessions: (usize, usize),
    },
    /// A server took a snapshot.
    Snapshot {
        /// The server.
        server: ServerId,
        /// The index of the last entry that the server had applied.
        index: Index,
        /// A hash of the whole state, including what the snapshot may lack.
        digest: u64,
        /// The length of the snapshot.
        bytes: usize,
    },
    /// A server replaced its state by a snapshot.
    Restored {
        /// The server.
        server: ServerId,
        /// The index of the last entry in the snapshot.
        index: Index,
        /// A hash of the state after the replacement.
        digest: u64,
    },
    /// A clerk received the result of its write.
    Told {
        /// The write.
        by: WriteId,
        /// The change that the clerk requested, and the result that it received.
        told: Executed,
    },
    /// A clerk is about to report that its write was not executed.
    Refused {
        /// The write.
        by: WriteId,
    },
    /// A clerk returned a result to its client.
    Returned {
        /// The result.
        outcome: Outcome,
    },
    /// A client called a scan.
    ScanBegins {
        /// The clerk. It has one operation in progress at a time.
        clerk: u64,
    },
    /// A scan returned.
    Scanned {
        /// The clerk.
        clerk: u64,
        /// The range.
        range: Range,
        /// The answer.
        page: Page,
    },
}

/// Counts of events, by which a story checks that it has tested what it claims to test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Starts of servers.
    pub started: u64,
    /// Executed writes.
    pub executed: u64,
    /// Executed writes that changed a key.
    pub effective: u64,
    /// Copies of writes that were not executed again.
    pub repeated: u64,
    /// Ended sessions.
    pub ended: u64,
    /// Size of the largest snapshot in bytes; 0 without one.
    pub largest_snapshot: usize,
    /// Restored snapshots.
    pub restored: u64,
    /// Versioned puts that returned `Ok`.
    pub ok: u64,
    /// Versioned puts that returned `ErrMaybe`.
    pub maybe: u64,
    /// Versioned puts that returned `ErrVersion` or `ErrNoKey`.
    pub refused: u64,
    /// Writes that no leader accepted in time.
    pub not_done: u64,
    /// Scans whose page ended before the range.
    pub cut: u64,
    /// Scans during which at least two keys of their range changed.
    pub raced: u64,
}

/// The observer's memory.
#[derive(Debug, Default)]
pub struct Ghost {
    applied: BTreeMap<ServerId, Index>,
    effects: FxHashMap<Index, u64>,
    last: Index,
    executed: FxHashMap<WriteId, (Index, Executed)>,
    /// The number of the latest executed write of each session.
    latest: FxHashMap<u64, u64>,
    /// The open sessions, each with the index of the entry that last used it.
    used: BTreeMap<u64, Index>,
    snapshots: FxHashMap<Index, u64>,
    refused: FxHashSet<WriteId>,
    moments: Moments,
    /// For each clerk, the highest index that any server had applied when its scan was called.
    scans: FxHashMap<u64, Index>,
    counts: Counts,
}

impl Ghost {
    /// Returns the index of the last entry that the server has applied, by itself or by a snapshot.
    pub fn applied(&self, server: ServerId) -> Index {
        self.applied.get(&server).copied().unwrap_or(0)
    }

    /// Returns the hash of what the entry did on the first server that applied it.
    pub fn effect(&self, index: Index) -> Option<u64> {
        self.effects.get(&index).copied()
    }

    /// Returns the execution of the write and the index of its entry.
    pub fn executed(&self, by: WriteId) -> Option<(Index, Executed)> {
        self.executed.get(&by).copied()
    }

    /// Returns the number of the latest executed write of the session.
    pub fn latest(&self, session: u64) -> u64 {
        self.latest.get(&session).copied().unwrap_or(0)
    }

    /// Returns the open sessions with the indexes of the entries that last used them, least recently used
    /// first.
    pub fn by_use(&self) -> Vec<(u64, Index)> {
        let mut sessions: Vec<_> = self.used.iter().map(|(&session, &used)| (session, used)).collect();
        sessions.sort_unstable_by_key(|&(_, used)| used);
        sessions
    }

    /// Returns the hash of the state after this entry, if a snapshot was taken there.
    pub fn snapshot(&self, index: Index) -> Option<u64> {
        self.snapshots.get(&index).copied()
    }

    /// Returns whether a client was told that this write was not executed.
    pub fn was_refused(&self, by: WriteId) -> bool {
        self.refused.contains(&by)
    }

    /// Returns the history of the replicated keys.
    pub fn moments(&self) -> &Moments {
        &self.moments
    }

    /// Returns the highest index that any server had applied when the clerk's scan was called.
    pub fn scans_since(&self, clerk: u64) -> Index {
        self.scans.get(&clerk).copied().unwrap_or(0)
    }

    /// Returns the counts of events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn remember(&mut self, seen: &Observation) {
        match *seen {
            Observation::Started { server } => {
                self.counts.started += 1;
                self.applied.insert(server, 0);
            }
            Observation::Applied { server, index, .. } => {
                self.applied.insert(server, index);
                if index > self.last {
                    self.last = index;
                    self.apply(seen);
                }
            }
            Observation::Snapshot { index, digest, bytes, .. } => {
                self.counts.largest_snapshot = self.counts.largest_snapshot.max(bytes);
                self.snapshots.entry(index).or_insert(digest);
            }
            Observation::Restored { server, index, .. } => {
                self.counts.restored += 1;
                self.applied.insert(server, index);
            }
            Observation::Refused { by } => _ = self.refused.insert(by),
            Observation::Returned { ref outcome } => match outcome {
                Outcome::PutAt(Ok(())) => self.counts.ok += 1,
                Outcome::PutAt(Err(PutError::Maybe)) => self.counts.maybe += 1,
                Outcome::PutAt(Err(PutError::Version | PutError::NoKey)) => self.counts.refused += 1,
                Outcome::NotDone | Outcome::PutAt(Err(PutError::NotDone)) => self.counts.not_done += 1,
                _ => {}
            },
            Observation::Told { .. } => {}
            Observation::ScanBegins { clerk } => _ = self.scans.insert(clerk, self.last),
            Observation::Scanned { clerk, ref range, ref page } => {
                let changed = self.moments.changed(range, self.scans_since(clerk));
                self.counts.cut += u64::from(page.next.is_some());
                self.counts.raced += u64::from(changed > 1);
            }
        }
    }

    /// Remembers the effects of an entry that is applied for the first time.
    fn apply(&mut self, seen: &Observation) {
        let Observation::Applied { index, digest, ref changed, opened, ref ended, used, executed, .. } =
            *seen
        else {
            return;
        };
        self.effects.insert(index, digest);
        if let Some((key, fingerprint)) = changed {
            self.moments.note(index, key, *fingerprint);
        }
        for ended in ended {
            self.counts.ended += 1;
            self.used.remove(ended);
        }
        if let Some(opened) = opened {
            self.used.insert(opened, index);
        }
        let Some(by) = used else { return };
        if let Some(last) = self.used.get_mut(&by.session) {
            *last = index;
        }
        match executed {
            None => self.counts.repeated += 1,
            Some(executed) => {
                self.counts.executed += 1;
                self.counts.effective += u64::from(executed.answer == Answer::Done);
                self.executed.insert(by, (index, executed));
                self.latest.insert(by.session, by.number);
            }
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Outcome;

    const PROPERTIES: &'static [(&'static str, probe::Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        self.remember(&seen);
    }

    fn returned(_: &Op, outcome: &Outcome) -> Observation {
        Observation::Returned { outcome: outcome.clone() }
    }

    fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
        super::history::describe(op, outcome)
    }
}
