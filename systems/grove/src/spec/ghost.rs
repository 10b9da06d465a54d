//! What an observer has seen: the configurations, the state of every server, and all committed updates in their order.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{Config, Store, Version, WriteId};
use crate::protocol::{Reading, View};

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A reconfigurer has reserved an epoch.
    Reserved(u64),
    /// The configuration service has this configuration.
    Config(Config),
    /// A server has started, or may have changed.
    Server {
        /// The server.
        server: u32,
        /// Its state.
        state: View,
    },
    /// A server reports to a reconfigurer that it has begun an epoch.
    Begun {
        /// The server.
        server: u32,
        /// The epoch.
        epoch: u64,
    },
    /// A server gives its state to a reconfigurer.
    Sealed {
        /// The server.
        server: u32,
        /// The epoch in which it must accept no more updates.
        epoch: u64,
        /// The epoch that begins with the state.
        next: u64,
        /// The number of its last update.
        last: u64,
    },
    /// A server read an object for a client.
    Reading {
        /// The server.
        server: u32,
        /// The key of the object.
        key: String,
        /// What it found.
        reading: Reading,
    },
    /// A server answered a query.
    Read {
        /// The server.
        server: u32,
        /// The key of the object.
        key: String,
        /// What it returned.
        reading: Reading,
    },
    /// A client received a reply.
    Returned(Op),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    reserved: u64,
    configs: BTreeMap<u64, Config>,
    servers: BTreeMap<u32, View>,
    /// The last epoch that each server has certainly begun.
    begun: BTreeMap<u32, u64>,
    /// The epoch in which each server gave its state to a reconfigurer, and its last update then.
    sealed: BTreeMap<u32, (u64, u64)>,
    /// The epochs that have had a primary.
    primaries: BTreeSet<u64>,
    /// The committed updates.
    log: Vec<Version>,
    places: BTreeMap<WriteId, u64>,
}

impl Ghost {
    /// Returns the last reserved epoch.
    pub fn reserved(&self) -> u64 {
        self.reserved
    }

    /// Returns the last configuration.
    pub fn config(&self) -> Option<&Config> {
        self.configs.last_key_value().map(|(_, config)| config)
    }

    /// Returns the configuration of an epoch.
    pub fn config_of(&self, epoch: u64) -> Option<&Config> {
        self.configs.get(&epoch)
    }

    /// Returns the last configuration before an epoch.
    pub fn config_before(&self, epoch: u64) -> Option<&Config> {
        self.configs.range(..epoch).next_back().map(|(_, config)| config)
    }

    /// Returns the last seen state of a server.
    pub fn server(&self, server: u32) -> Option<&View> {
        self.servers.get(&server)
    }

    /// Returns the last epoch that a server has certainly begun.
    pub fn begun(&self, server: u32) -> u64 {
        self.begun.get(&server).copied().unwrap_or_default()
    }

    /// Returns in which epoch a server was last sealed, and the number of its last update then.
    pub fn sealed(&self, server: u32) -> Option<(u64, u64)> {
        self.sealed.get(&server).copied()
    }

    /// Returns whether an epoch has had a primary.
    pub fn had_primary(&self, epoch: u64) -> bool {
        self.primaries.contains(&epoch)
    }

    /// Returns the number of committed updates.
    pub fn committed(&self) -> u64 {
        self.log.len() as u64
    }

    /// Returns a committed update by its number, from 1.
    pub fn committed_update(&self, number: u64) -> Option<&Version> {
        self.log.get(usize::try_from(number.checked_sub(1)?).ok()?)
    }

    /// Returns the number of a client's update if it is committed.
    pub fn place(&self, id: WriteId) -> Option<u64> {
        self.places.get(&id).copied()
    }

    /// Returns the number of the last committed version of an object, 0 if there is none.
    pub fn last_commit(&self, key: &str) -> u64 {
        self.log.iter().rev().find(|version| version.key == key).map_or(0, |version| version.number)
    }

    /// Returns an update that a server has.
    pub fn update<'a>(&'a self, view: &'a View, number: u64) -> Option<&'a Version> {
        if number <= view.store.committed {
            return self.committed_update(number);
        }
        view.pending.iter().find(|version| version.number == number)
    }

    /// Returns whether a server has all committed updates.
    pub fn has_all(&self, view: &View) -> bool {
        let mut open = view.store.committed + 1..=self.committed();
        open.all(|number| self.update(view, number) == self.committed_update(number))
    }

    /// Returns the effect of the committed updates up to this one. Those that are committed in this moment were pending at
    /// the server.
    ///
    /// # Errors
    /// If the server did not have them.
    pub fn replay(&self, server: u32, committed: u64) -> Result<Store, String> {
        let unknown = View::default();
        let view = self.servers.get(&server).unwrap_or(&unknown);
        // That state was compared when it was recorded.
        let before = Some(&view.store).filter(|store| store.committed <= committed);
        let mut store = before.cloned().unwrap_or_default();
        for number in store.committed + 1..=committed {
            let version = self.committed_update(number).or_else(|| self.update(view, number));
            let version = version
                .ok_or_else(|| format!("server {server} committed update {number}, which it did not have"))?;
            store.apply(version.clone());
        }
        Ok(store)
    }

    /// Returns whether all of `count` servers belong to the configuration, with all updates and none pending.
    pub fn has_settled(&self, count: usize) -> bool {
        let Some(config) = self.config().filter(|config| config.servers.len() == count) else { return false };
        let works = |view: &View| {
            let is_current = view.status.epoch == config.epoch && !view.status.is_sealed;
            is_current && view.pending.is_empty() && view.store.committed == self.committed()
        };
        self.had_primary(config.epoch) && self.servers.values().all(works)
    }

    /// Describes the configuration, and how far each server is.
    pub fn progress(&self) -> String {
        let servers = self.servers.iter().map(|(server, View { status, store, pending, .. })| {
            let (sealed, committed, pending) =
                (if status.is_sealed { ", sealed" } else { "" }, store.committed, pending.len());
            format!(
                "; server {server}: epoch {}{sealed}, {committed} committed, {pending} pending",
                status.epoch
            )
        });
        let Config { epoch, servers: members } = self.config().cloned().unwrap_or_default();
        let updates = self.committed();
        format!("epoch {epoch} of servers {members:?}, {updates} updates{}", servers.collect::<String>())
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Reserved(epoch) => self.reserved = self.reserved.max(epoch),
            Observation::Config(config) => _ = self.configs.entry(config.epoch).or_insert(config),
            Observation::Begun { server, epoch } => {
                let begun = self.begun.entry(server).or_default();
                *begun = epoch.max(*begun);
            }
            Observation::Sealed { server, epoch, last, .. } => _ = self.sealed.insert(server, (epoch, last)),
            Observation::Server { server, state } => {
                let before = self.servers.insert(server, state.clone()).unwrap_or_default();
                for number in self.committed() + 1..=state.store.committed {
                    let Some(version) = self.update(&before, number).cloned() else { break };
                    self.places.insert(version.id, number);
                    self.log.push(version);
                }
                if state.status.is_primary {
                    self.primaries.insert(state.status.epoch);
                }
            }
            Observation::Reading { .. } | Observation::Read { .. } | Observation::Returned(_) => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Begun { epoch, .. } => format!("begins epoch {epoch}"),
            Observation::Sealed { epoch, .. } => format!("seals epoch {epoch}"),
            _ => return None,
        })
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
