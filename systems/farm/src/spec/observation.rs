//! What an observer sees of the machines.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use crate::message::{Configuration, Ending, Lease, Record, Region, RenewLease, Tid, Vote};
use crate::protocol::{Applied, Memory};

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A machine has read its memory, into which the observer can look from now on.
    Started {
        /// The machine.
        machine: u32,
        /// Its memory.
        memory: Rc<RefCell<Memory>>,
    },
    /// An update took effect at a replica.
    Applied {
        /// The machine that has the replica.
        machine: u32,
        /// The update.
        applied: Applied,
        /// The configuration of the machine.
        config: u64,
    },
    /// A record is in the memory of a machine, which has not drained its log.
    Written {
        /// The machine.
        machine: u32,
        /// The record.
        record: Record,
    },
    /// The client of a transaction that writes is about to learn that it is committed.
    Committed {
        /// The transaction.
        tid: Tid,
        /// The configuration in which it was executed.
        configuration: Configuration,
    },
    /// A machine is about to tell a client what it has read or written.
    Answered {
        /// The machine.
        machine: u32,
        /// The configuration in which the transaction was executed.
        config: u64,
    },
    /// An interrupted transaction was decided.
    Decided {
        /// The transaction.
        tid: Tid,
        /// The decision.
        commits: bool,
        /// The votes.
        votes: Vec<Vote>,
    },
    /// A manager answers a request for a lease.
    Renewed {
        /// The manager.
        manager: u32,
        /// The request.
        request: RenewLease,
        /// The answer.
        lease: Lease,
    },
    /// A machine hears from the manager.
    Heard {
        /// The machine.
        machine: u32,
        /// The time since its process started.
        at: Duration,
    },
    /// A machine has read the stored configuration.
    Found {
        /// Its number.
        stored: u64,
        /// The number of the last committed one when the machine asked.
        committed: u64,
    },
    /// The manager takes the leases of all machines that are not in a configuration for ended.
    Outwaited {
        /// The configuration.
        next: Configuration,
        /// The time since its process started.
        at: Duration,
        /// The length of a lease.
        lease: Duration,
    },
    /// A primary gives access to a region after a change of the configuration.
    Activated {
        /// The primary.
        machine: u32,
        /// The region.
        region: Region,
    },
    /// A primary takes the records of interrupted transactions for known at all backups.
    Replicated {
        /// The primary.
        machine: u32,
        /// The region.
        region: Region,
    },
    /// A machine is about to store a configuration.
    Proposed(Configuration),
    /// The manager is about to commit a configuration.
    Configured(Configuration),
    /// A machine begins to work in a committed configuration.
    Begun {
        /// The machine.
        machine: u32,
        /// The configuration.
        config: u64,
    },
    /// A new backup has all objects of a region.
    Copied {
        /// The machine.
        machine: u32,
        /// The region.
        region: Region,
    },
    /// A client received an ending.
    Returned(Ending),
}
