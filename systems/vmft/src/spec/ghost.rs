//! What an observer has seen: the hosts, the memory of the machine after each entry, and its output.

use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{DiskWrite, TestAndSet};
use crate::protocol::{Machine, Role, View};

/// The number of entries after which the memory is kept for comparison.
const KEPT: usize = 300;

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A host has started, or its state may have changed.
    Host {
        /// The host.
        host: u32,
        /// Its state.
        state: View,
    },
    /// A host asks the shared disk whether it may go on alone.
    Asks(TestAndSet),
    /// The shared disk lets a host go on alone.
    Won(TestAndSet),
    /// A host sends what follows from an entry.
    Released {
        /// The host.
        host: u32,
        /// The number of the entry.
        entry: u64,
    },
    /// The shared disk has started. It has this number of writes, the last of each object among them.
    Disk((u64, BTreeMap<String, DiskWrite>)),
    /// The shared disk receives a write.
    Write(DiskWrite),
    /// A client received a reply.
    Returned(Op),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    hosts: BTreeMap<u32, View>,
    /// The last generation in which a host has asked to go on alone.
    asked: Option<u64>,
    winners: BTreeMap<u64, u32>,
    /// The last entry that the backup of each generation has had.
    received: BTreeMap<u64, u64>,
    /// The memory by generation and entry.
    machines: BTreeMap<(u64, u64), Rc<Machine>>,
    released: u64,
    writes: Vec<DiskWrite>,
}

impl Ghost {
    /// Returns the last seen state of a host.
    pub fn host(&self, host: u32) -> Option<&View> {
        self.hosts.get(&host)
    }

    /// Returns the host that went on at the end of a generation.
    pub fn winner(&self, generation: u64) -> Option<u32> {
        self.winners.get(&generation).copied()
    }

    /// Returns the number of the last entry that the backup of a generation has had.
    pub fn received(&self, generation: u64) -> u64 {
        self.received.get(&generation).copied().unwrap_or_default()
    }

    /// Returns the memory of the machine after an entry.
    pub fn machine(&self, generation: u64, entry: u64) -> Option<&Rc<Machine>> {
        self.machines.get(&(generation, entry))
    }

    /// Returns the memory after an entry, as the last host that has executed it had it.
    pub fn after(&self, entry: u64) -> Option<&Machine> {
        self.machines.iter().rev().find(|((_, number), _)| *number == entry).map(|(_, machine)| &**machine)
    }

    /// Returns the number of the last entry whose output was sent.
    pub fn released(&self) -> u64 {
        self.released
    }

    /// Returns the number of writes on the shared disk.
    pub fn written(&self) -> u64 {
        self.writes.len() as u64
    }

    /// Returns a write on the shared disk by its number, from 1.
    pub fn write(&self, number: u64) -> Option<&DiskWrite> {
        self.writes.get(usize::try_from(number.checked_sub(1)?).ok()?)
    }

    /// Returns the last write of each object among the first `count`.
    pub fn objects(&self, count: u64) -> BTreeMap<String, DiskWrite> {
        let writes = self.writes.iter().take_while(|write| write.number <= count);
        writes.map(|write| (write.key.clone(), write.clone())).collect()
    }

    /// Returns the host of the primary, the last one if there are two.
    pub fn primary(&self) -> Option<u32> {
        let primaries = self.hosts.iter().filter(|(_, view)| view.role == Role::Primary);
        primaries.max_by_key(|(_, view)| view.generation).map(|(host, _)| *host)
    }

    /// Returns whether primary or backup may fail: the other can go on, and none has begun to.
    pub fn is_redundant(&self) -> bool {
        let Some(primary) = self.primary().and_then(|host| self.host(host)) else { return false };
        let backup = primary.other.and_then(|host| self.host(host));
        backup.is_some_and(|backup| backup.is_complete && backup.generation == primary.generation)
            && self.asked < Some(primary.generation)
    }

    /// Returns whether the machine survives the failure of a host.
    pub fn may_fail(&self, host: u32) -> bool {
        let is_needed = |view: &View| view.role == Role::Primary || view.is_complete;
        // Without a primary this host may just have been allowed to start the machine.
        self.is_redundant() || (self.primary().is_some() && !self.host(host).is_some_and(is_needed))
    }

    /// Returns the host that has last become a backup, if there is one.
    pub fn backup(&self) -> Option<u32> {
        let backups = self.hosts.iter().filter(|(_, view)| view.role == Role::Backup);
        backups.max_by_key(|(_, view)| view.generation).map(|(host, _)| *host)
    }

    /// Describes the hosts, for the message of a run that does not end.
    pub fn progress(&self) -> String {
        let host = |(host, view): (&u32, &View)| {
            let View { role, generation, machine, .. } = view;
            format!("host {host}: {role:?} of generation {generation} after entry {}", machine.executed)
        };
        self.hosts.iter().map(host).collect::<Vec<_>>().join("; ")
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Host { host, state } => {
                if state.role == Role::Backup {
                    let received = self.received.entry(state.generation).or_default();
                    *received = state.received.max(*received);
                }
                if state.role != Role::Free {
                    let place = (state.generation, state.machine.executed);
                    self.machines.entry(place).or_insert_with(|| state.machine.clone());
                    if self.machines.len() > KEPT {
                        self.machines.pop_first();
                    }
                }
                self.hosts.insert(host, state);
            }
            Observation::Asks(test) => self.asked = self.asked.max(Some(test.generation)),
            Observation::Won(test) => _ = self.winners.entry(test.generation).or_insert(test.host),
            Observation::Released { entry, .. } => self.released = self.released.max(entry),
            Observation::Write(write) if write.number == self.written() + 1 => self.writes.push(write),
            Observation::Disk(_) | Observation::Write(_) | Observation::Returned(_) => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Won(winner) = seen else { return None };
        Some(format!("lets host {} go live in generation {}", winner.host, winner.generation))
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
