//! The events that the servers report to the observer.

use std::hash::Hasher;
use std::rc::Rc;

use rustc_hash::FxHasher;
use stormglass_base::admission::Admission;

use super::{Op, Outcome};
use crate::message::{Configuration, Entry, Index, Payload, ServerId, Term};

/// What the observer stores of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mark {
    /// The entry's index.
    pub index: Index,
    /// The entry's term.
    pub term: Term,
    /// A hash of the payload, see [`digest`].
    pub digest: u64,
    /// The configuration, if the entry holds one.
    pub config: Option<Rc<Configuration>>,
}

impl Mark {
    /// Creates the mark of an entry.
    pub fn of(entry: &Entry) -> Mark {
        let config = match &entry.payload {
            Payload::Config(config) => Some(Rc::new(config.clone())),
            Payload::Noop | Payload::Command(_) => None,
        };
        Mark { index: entry.index, term: entry.term, digest: digest(&entry.payload), config }
    }
}

/// Returns a hash of a payload. It is fast, and the same in every run.
pub fn digest(payload: &Payload) -> u64 {
    let mut hasher = FxHasher::default();
    match payload {
        Payload::Noop => hasher.write_u8(0),
        Payload::Command(command) => {
            hasher.write_u8(1);
            hasher.write(command);
        }
        Payload::Config(config) => {
            hasher.write_u8(2);
            for set in [&config.voters, &config.outgoing, &config.learners] {
                hasher.write_usize(set.len());
                set.iter().for_each(|&id| hasher.write_u64(id));
            }
        }
    }
    hasher.finish()
}

/// Returns a hash of a snapshot.
pub fn digest_bytes(bytes: &[u8]) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(bytes);
    hasher.finish()
}

/// An event at a server or client. Terms, logs and commit indexes are those in a server's memory, unless the
/// text says disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A server started with what was on its disk.
    Booted {
        /// The server.
        server: ServerId,
        /// currentTerm.
        term: Term,
        /// votedFor.
        voted_for: Option<ServerId>,
        /// Index and term of the last entry in its snapshot; zeros without a snapshot.
        snapshot: (Index, Term),
        /// The hash of the snapshot.
        snapshot_digest: u64,
        /// The entries after the snapshot.
        log: Vec<Mark>,
        /// The configuration in force.
        config: Configuration,
    },
    /// A server is about to start, with an admission that it has just received or found on its disk.
    Admitted {
        /// The server.
        server: ServerId,
        /// The admission.
        admission: Admission,
    },
    /// The story has damaged the files of a server, which may therefore refuse to start until it is replaced.
    Damaged {
        /// The server.
        server: ServerId,
    },
    /// A server cannot start because its disk is damaged.
    Unreadable {
        /// The server.
        server: ServerId,
        /// The error.
        reason: String,
    },
    /// A server voted, for another candidate or for itself, and the vote is on its disk.
    Voted {
        /// The voter.
        server: ServerId,
        /// The term.
        term: Term,
        /// The candidate.
        candidate: ServerId,
    },
    /// A server entered a higher term.
    TermRose {
        /// The server.
        server: ServerId,
        /// The new term.
        term: Term,
    },
    /// A server became leader.
    Leads {
        /// The server.
        server: ServerId,
        /// The term that it leads.
        term: Term,
        /// The voters whose votes it counted.
        votes: Vec<ServerId>,
    },
    /// A server is no longer leader.
    SteppedDown {
        /// The server.
        server: ServerId,
        /// The term that it led.
        term: Term,
    },
    /// A log changed: the entry at `from` and all after it were removed, if there were any, and `marks` were
    /// appended.
    Log {
        /// The server.
        server: ServerId,
        /// The index at which the change begins.
        from: Index,
        /// The new entries.
        marks: Vec<Mark>,
    },
    /// The log up to this entry is on disk.
    Synced {
        /// The server.
        server: ServerId,
        /// The last entry on disk.
        index: Index,
    },
    /// The configuration in force changed at a server.
    Configured {
        /// The server.
        server: ServerId,
        /// The index of the configuration's entry, or of the snapshot that holds it.
        index: Index,
        /// The configuration.
        config: Configuration,
    },
    /// A commit index changed.
    Committed {
        /// The server.
        server: ServerId,
        /// Its term at that time.
        term: Term,
        /// Whether the server decided this as leader. Otherwise it learnt it from the leader.
        leads: bool,
        /// The new commit index.
        index: Index,
    },
    /// A state machine applied an entry.
    Applied {
        /// The server.
        server: ServerId,
        /// The entry.
        mark: Mark,
    },
    /// A server made a snapshot of its state machine.
    Snapshot {
        /// The server.
        server: ServerId,
        /// The last entry that the snapshot replaces.
        index: Index,
        /// The term of that entry.
        term: Term,
        /// The hash of the snapshot.
        digest: u64,
    },
    /// The log up to this entry was removed, because a snapshot replaces it.
    Compacted {
        /// The server.
        server: ServerId,
        /// The last removed entry.
        index: Index,
    },
    /// A server installed a leader's snapshot: it is on disk, and the entries that it replaces are removed.
    Installed {
        /// The server.
        server: ServerId,
        /// The last entry that the snapshot replaces.
        index: Index,
        /// The term of that entry.
        term: Term,
        /// Whether the entries after the snapshot were kept.
        keep_suffix: bool,
    },
    /// A snapshot replaced the state of a state machine.
    Restored {
        /// The server.
        server: ServerId,
        /// The last entry that the snapshot replaces.
        index: Index,
        /// The hash of the snapshot.
        digest: u64,
    },
    /// A client's read arrived at a server.
    ReadBegins {
        /// The server.
        server: ServerId,
        /// Identifies the read until the server stops.
        ticket: u64,
    },
    /// A server answered a read from its current state.
    ReadServed {
        /// The server.
        server: ServerId,
        /// Identifies the read.
        ticket: u64,
        /// The last entry applied to that state.
        index: Index,
    },
    /// A server told a client that its command was executed.
    Acknowledged {
        /// The server.
        server: ServerId,
        /// The index of the command.
        index: Index,
        /// The term in which the command was proposed.
        term: Term,
    },
    /// An operation of a client returned.
    Returned {
        /// The operation.
        op: Op,
        /// Its result.
        outcome: Outcome,
    },
    /// A server stopped, crashed or lost power. Its memory is lost.
    Gone {
        /// The server.
        server: ServerId,
    },
}
