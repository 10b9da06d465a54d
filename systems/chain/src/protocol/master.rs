//! The master: removes silent servers from the chain, and adds new ones at its tail.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::storage::journal::Logged;

use super::{LEASE, SUSPECT_AFTER};
use crate::bugs::{Bug, Bugs};
use crate::message::{Chain, Heartbeat};

/// The chain, and when each server was last heard of. Only the chain is durable.
#[derive(Debug, Default)]
pub struct Master {
    /// The number of servers that may be part of the chain.
    count: u32,
    chain: Chain,
    heard: BTreeMap<u32, Duration>,
    bugs: Bugs,
}

impl Master {
    /// Creates the master of a chain that begins with all of `count` servers.
    pub fn new(count: u32, bugs: Bugs) -> Master {
        let chain = Chain { epoch: 1, servers: (0..count).collect(), is_extending: false };
        Master { count, chain, heard: BTreeMap::new(), bugs }
    }

    /// Returns the chain.
    pub fn chain(&self) -> &Chain {
        &self.chain
    }

    /// Notes that a server lives. A server outside of the chain joins at its tail, one at a time. Returns whether the
    /// chain has changed.
    pub fn heartbeat(&mut self, heartbeat: Heartbeat, now: Duration) -> bool {
        let Heartbeat { server, epoch, is_ready, .. } = heartbeat;
        if server >= self.count {
            return false;
        }
        self.heard.insert(server, now);
        // A server that does not know the last change may not know that it was removed.
        if !is_ready || epoch != self.chain.epoch {
            return false;
        }
        let is_member = self.chain.servers.contains(&server);
        match self.chain.is_extending {
            false if !is_member => self.chain.servers.push(server),
            true if self.chain.tail() == Some(server) => {}
            _ => return false,
        }
        self.chain.is_extending = !is_member;
        self.chain.epoch += 1;
        true
    }

    /// Removes the servers that have been silent for so long that their leases are over. If none of the others certainly
    /// has all updates, all remain, and the chain waits for them. Returns whether the chain has changed.
    pub fn suspect(&mut self, now: Duration) -> bool {
        let limit = if self.bugs.has(Bug::SuspectsEarly) { LEASE / 2 } else { SUSPECT_AFTER };
        // A restarted master does not know when it has granted the last leases.
        let heard = |server: &u32| *self.heard.entry(*server).or_insert(now);
        let heard: Vec<Duration> = self.chain.servers.iter().map(heard).collect();
        let lives = |at: usize| now.saturating_sub(heard[at]) <= limit;
        let count = self.chain.servers.len();
        if (0..count).all(lives) || !(0..self.complete_count()).any(lives) {
            return false;
        }
        let alive = (0..count).filter(|at| lives(*at)).map(|at| self.chain.servers[at]).collect();
        self.chain.is_extending &= lives(count - 1);
        self.chain.servers = alive;
        self.chain.epoch += 1;
        true
    }

    /// Returns how many servers, from the head, have all updates.
    fn complete_count(&self) -> usize {
        if self.bugs.has(Bug::TrustsNewTail) { self.chain.servers.len() } else { self.chain.complete().len() }
    }
}

impl Logged for Master {
    type Record = Chain;

    fn replay(&mut self, chain: Chain) {
        self.chain = chain;
    }

    fn snapshot(&self) -> Vec<Chain> {
        vec![self.chain.clone()]
    }
}
