//! The leases of a chunkserver (section 3.1).

use std::collections::BTreeMap;
use std::time::Duration;

use super::HEARTBEAT;
use crate::bugs::{Bug, Bugs};
use crate::message::{ChunkHandle, GrantLease, Orders, RequestId, RevokeLease, UsedLease};

/// A lease as the primary knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct HeldLease {
    version: u64,
    secondaries: Vec<String>,
    /// When the message came that has granted it.
    since: Duration,
    /// Until when it is valid, by the clock of the chunkserver.
    until: Duration,
    /// Whether the next heartbeat asks for more time.
    is_used: bool,
    /// The last attempt of each client.
    last: BTreeMap<u64, u64>,
}

/// All leases of one process of a chunkserver.
#[derive(Debug, Default)]
pub struct Leases {
    held: BTreeMap<ChunkHandle, HeldLease>,
    bugs: Bugs,
}

impl Leases {
    /// Creates it for a process without leases.
    pub fn new(bugs: Bugs) -> Leases {
        Leases { bugs, ..Leases::default() }
    }

    /// Takes a lease. It is valid when the master has answered a heartbeat that asks for it: the message that grants it may have
    /// been on its way for long.
    pub fn grant(&mut self, grant: GrantLease, now: Duration) {
        let GrantLease { chunk, version, secondaries } = grant;
        if self.held.get(&chunk).is_none_or(|held| held.version < version) {
            let (last, is_used) = (BTreeMap::new(), true);
            let lease = HeldLease { version, secondaries, since: now, until: now, is_used, last };
            self.held.insert(chunk, lease);
        }
    }

    /// Ends a lease before its time.
    pub fn revoke(&mut self, RevokeLease { chunk, version }: RevokeLease) {
        self.held.retain(|held, lease| *held != chunk || lease.version != version);
    }

    /// Returns the leases that a heartbeat should extend: those that are new, or were used since the last one.
    pub fn used(&mut self, now: Duration) -> Vec<UsedLease> {
        // Another heartbeat may be on its way, which asks for the first time of a lease.
        self.held.retain(|_, lease| lease.is_used || now < lease.until.max(lease.since + HEARTBEAT));
        let used = self.held.iter_mut().filter_map(|(chunk, lease)| {
            let (version, secondaries) = (lease.version, lease.secondaries.clone());
            std::mem::take(&mut lease.is_used).then_some(UsedLease { chunk: *chunk, version, secondaries })
        });
        used.collect()
    }

    /// Takes the reply to the heartbeat that was `sent` at this time. The master counts from when it has received that, which was
    /// later.
    pub fn extend(&mut self, orders: &Orders, sent: Duration, now: Duration) {
        let from = if self.bugs.has(Bug::CountsFromGrant) { now } else { sent };
        for (chunk, version) in &orders.extended {
            // After a lease was returned, a copy of the message that has granted it may bring it back.
            let is_meant = |lease: &&mut HeldLease| lease.version == *version && lease.since <= sent;
            if let Some(lease) = self.held.get_mut(chunk).filter(is_meant) {
                lease.until = from + orders.lease;
            }
        }
    }

    /// Returns the secondaries if the chunkserver is the primary now. The lease counts as used.
    pub fn secondaries(&mut self, chunk: ChunkHandle, version: u64, now: Duration) -> Option<Vec<String>> {
        let is_valid = |lease: &&mut HeldLease| lease.version == version && now < lease.until;
        let lease = self.held.get_mut(&chunk).filter(is_valid)?;
        lease.is_used = true;
        Some(lease.secondaries.clone())
    }

    /// Returns whether an attempt of a client comes after those that were ordered under the lease. A late copy of an earlier one
    /// would undo what the client has written since.
    pub fn is_new(&mut self, chunk: ChunkHandle, data: RequestId) -> bool {
        let Some(lease) = self.held.get_mut(&chunk) else { return false };
        let last = lease.last.entry(data.client).or_default();
        let is_new = *last < data.number || self.bugs.has(Bug::IgnoresOrder);
        *last = data.number.max(*last);
        is_new
    }
}
