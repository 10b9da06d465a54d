//! What an observer has seen: the chains, the state of every server, and all committed updates in their order.

use std::collections::BTreeMap;

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{Chain, Stamped, Store, Version, WriteId};
use crate::protocol::View;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The master has started, and has read this chain from its disk.
    MasterStarted(Chain),
    /// The master has this chain on disk.
    Chain(Chain),
    /// A server has started, or may have changed.
    Server {
        /// The server.
        server: u32,
        /// Its state.
        state: View,
    },
    /// The tail named the committed version of an object.
    Named {
        /// The tail.
        server: u32,
        /// The key of the object.
        key: String,
        /// The number of the version, 0 if there is none.
        version: u64,
    },
    /// A server answered a query.
    Read {
        /// The server.
        server: u32,
        /// The key of the object.
        key: String,
        /// What it returned.
        found: Option<Stamped<String>>,
        /// The version that the tail named, if it was asked.
        named: Option<u64>,
    },
    /// A client received a reply.
    Returned(Op),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    chains: BTreeMap<u64, Chain>,
    servers: BTreeMap<u32, View>,
    /// The committed updates.
    log: Vec<Version>,
    places: BTreeMap<WriteId, u64>,
}

impl Ghost {
    /// Returns the last chain.
    pub fn chain(&self) -> Option<&Chain> {
        self.chains.last_key_value().map(|(_, chain)| chain)
    }

    /// Returns the chain of an epoch.
    pub fn chain_of(&self, epoch: u64) -> Option<&Chain> {
        self.chains.get(&epoch)
    }

    /// Returns the last seen state of a server.
    pub fn server(&self, server: u32) -> Option<&View> {
        self.servers.get(&server)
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

    /// Returns the last committed version of an object.
    pub fn last_commit(&self, key: &str) -> Option<&Version> {
        self.log.iter().rev().find(|version| version.key == key)
    }

    /// Returns whether all of `count` servers are in the chain, with all updates and none in process.
    pub fn has_settled(&self, count: usize) -> bool {
        let is_whole = self.chain().is_some_and(|chain| chain.complete().len() == count);
        let has_all = |view: &View| view.store.committed == self.committed() && view.pending.is_empty();
        is_whole && self.servers.values().all(has_all)
    }

    /// Describes the chain, and how far each server is.
    pub fn progress(&self) -> String {
        let servers = self.servers.iter().map(|(server, view)| {
            format!(
                "; server {server}: {} committed, {} in process",
                view.store.committed,
                view.pending.len()
            )
        });
        let chain = self.chain().map_or(&[][..], |chain| &chain.servers);
        format!("chain {chain:?}, {} updates committed{}", self.committed(), servers.collect::<String>())
    }

    /// Returns an update that a server has.
    pub fn update<'a>(&'a self, view: &'a View, number: u64) -> Option<&'a Version> {
        if number <= view.store.committed {
            return self.committed_update(number);
        }
        view.pending.iter().find(|version| version.number == number)
    }

    /// Returns the effect of the committed updates up to this one. Those that are committed in this moment were in process
    /// at the server.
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
            let Version { id, key, value, .. } = version
                .ok_or_else(|| format!("server {server} committed update {number}, which it did not have"))?;
            store.objects.insert(key.clone(), Stamped { version: number, value: value.clone() });
            store.clients.insert(id.session, Stamped { version: number, value: id.number });
            store.committed = number;
        }
        Ok(store)
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Chain(chain) => _ = self.chains.entry(chain.epoch).or_insert(chain),
            Observation::Server { server, state } => {
                let before = self.servers.insert(server, state.clone()).unwrap_or_default();
                for number in self.committed() + 1..=state.store.committed {
                    let Some(version) = self.update(&before, number).cloned() else { break };
                    self.places.insert(version.id, number);
                    self.log.push(version);
                }
            }
            _ => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Chain(chain) = seen else { return None };
        Some(format!("stores the chain {:?} of epoch {}", chain.servers, chain.epoch))
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        super::describe(op, outcome)
    }
}
