//! The memory of a machine: regions, and the logs into which others write. It survives the process, so each change is a value,
//! and a restarted process repeats them all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use super::region::{Applied, RegionMemory};
use crate::bugs::{Bug, Bugs};
use crate::message::{Configuration, Found, Object, Record, Region, RegionLog, Tid, Update, Write, Writes};

/// A change of the memory. The order and the fields of the variants are the format of its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// The whole memory.
    Image(Box<Memory>),
    /// Another machine writes a record to its log.
    Write(Write),
    /// The processor executes the next record of this machine's log.
    Execute(u32),
    /// The next configuration, which is not committed yet.
    Install(Configuration),
    /// The configuration is committed: executes what is left in the logs of earlier ones, which end.
    Drain,
    /// Other replicas of a region have these records.
    Merge(Region, RegionLog),
    /// Gives access to a region.
    Activate(Region),
    /// An interrupted transaction is committed or aborted.
    Decide(Tid, bool),
    /// All replicas know that decision.
    Truncate(Tid),
    /// Objects of the primary, for a new backup.
    Copy(Region, Vec<(String, Object)>),
}

/// The log of one machine at another, in one configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Ring {
    /// The position of the next record to execute.
    next: u64,
    records: BTreeMap<u64, Write>,
}

/// The result of a [`Record::Lock`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockResult {
    /// The transaction.
    pub tid: Tid,
    /// Whether all objects are locked.
    pub is_locked: bool,
}

/// The memory of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    machine: u32,
    configuration: Configuration,
    /// The configuration for which the logs were drained last (`LastDrained`).
    drained: u64,
    rings: BTreeMap<(u64, u32), Ring>,
    regions: BTreeMap<Region, RegionMemory>,
    #[serde(skip)]
    bugs: Bugs,
}

impl Memory {
    /// Creates an empty memory.
    pub fn new(machine: u32, bugs: Bugs) -> Memory {
        Memory { machine, bugs, ..Memory::default() }
    }

    /// Returns the configuration.
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// Returns the configuration for which the logs were drained last.
    pub fn drained(&self) -> u64 {
        self.drained
    }

    /// Returns the replicas of this machine.
    pub fn regions(&self) -> &BTreeMap<Region, RegionMemory> {
        &self.regions
    }

    /// Reads an object, if this machine gives access to it.
    pub fn read(&self, key: &str) -> Option<Found> {
        self.regions.get(&self.configuration.region_of(key))?.read(key)
    }

    /// Returns the machines whose logs have a record to execute.
    pub fn ready(&self) -> Vec<u32> {
        let logs = self.rings.range((self.drained, 0)..=(self.drained, u32::MAX));
        logs.filter(|(_, ring)| ring.records.contains_key(&ring.next)).map(|((_, from), _)| *from).collect()
    }

    /// Changes the memory. Returns what took effect, and the result of a record that locks.
    pub fn change(&mut self, change: Change) -> (Vec<Applied>, Option<LockResult>) {
        let region = |memory: &mut Memory, region, act: &mut dyn FnMut(&mut RegionMemory) -> Vec<Applied>| {
            memory.regions.get_mut(&region).map(act).unwrap_or_default()
        };
        let applied = match change {
            Change::Image(memory) => {
                *self = Memory { bugs: self.bugs, ..*memory };
                Vec::new()
            }
            Change::Write(write) => {
                self.write(write);
                Vec::new()
            }
            Change::Execute(from) => return self.execute_next(from),
            Change::Install(configuration) => {
                self.install(configuration);
                Vec::new()
            }
            Change::Drain => self.drain(),
            Change::Merge(at, mut log) => {
                region(self, at, &mut |region| region.merge(std::mem::take(&mut log)))
            }
            Change::Activate(at) => {
                let (config, bugs) = (self.configuration.id, self.bugs);
                region(self, at, &mut |region| {
                    region.activate(config, bugs);
                    Vec::new()
                })
            }
            Change::Decide(tid, commits) => self.decide(tid, commits),
            Change::Truncate(tid) => {
                self.regions.values_mut().for_each(|region| region.truncate_recovery(tid));
                Vec::new()
            }
            Change::Copy(at, mut objects) => region(self, at, &mut |region| {
                region.copy(std::mem::take(&mut objects));
                Vec::new()
            }),
        };
        (applied, None)
    }

    /// Adds a record to a log. Those of a drained log are ignored, though their sender has an acknowledgement: the
    /// network card does not know the configuration.
    fn write(&mut self, write: Write) {
        if write.config >= self.drained {
            let ring = self.rings.entry((write.config, write.from)).or_default();
            if write.position >= ring.next {
                ring.records.insert(write.position, write);
            }
        }
    }

    fn execute_next(&mut self, from: u32) -> (Vec<Applied>, Option<LockResult>) {
        let Some(ring) = self.rings.get_mut(&(self.drained, from)) else { return Default::default() };
        let Some(write) = ring.records.remove(&ring.next) else { return Default::default() };
        ring.next += 1;
        self.execute(write)
    }

    fn execute(&mut self, write: Write) -> (Vec<Applied>, Option<LockResult>) {
        let mut applied = Vec::new();
        for tid in write.truncated {
            applied.extend(self.regions.values_mut().flat_map(|region| region.truncate(tid)));
        }
        self.regions.values_mut().for_each(|region| region.forget(write.oldest));
        match write.record {
            Record::Lock(writes) => return (applied, Some(self.lock(writes))),
            Record::CommitBackup(writes) => self.add(writes, true),
            Record::CommitPrimary(tid) => {
                applied.extend(self.regions.values_mut().flat_map(|region| region.commit(tid)));
            }
            Record::Abort(tid) => self.regions.values_mut().for_each(|region| region.abort(tid)),
            Record::Truncate => {}
        }
        (applied, None)
    }

    fn region_of(&mut self, update: &Update) -> Option<&mut RegionMemory> {
        self.regions.get_mut(&self.configuration.region_of(&update.key))
    }

    fn add(&mut self, writes: Writes, is_backup: bool) {
        let Writes { tid, regions, updates } = writes;
        for update in updates {
            // A replica that began later has had these records from the others. Here they may be those of a coordinator that
            // was removed, together with this machine, and went on.
            if let Some(region) = self.region_of(&update).filter(|region| region.since <= tid.config) {
                region.add(tid, &regions, update, is_backup);
            }
        }
    }

    /// Locks all objects, or none.
    fn lock(&mut self, writes: Writes) -> LockResult {
        let (tid, bugs) = (writes.tid, self.bugs);
        let mut can_lock =
            |update| self.region_of(update).is_some_and(|region| region.can_lock(tid, update, bugs));
        let is_locked = writes.updates.iter().all(&mut can_lock);
        let updates = writes.updates.clone();
        self.add(writes, false);
        for update in updates.iter().filter(|_| is_locked) {
            if let Some(region) = self.region_of(update) {
                region.lock(tid);
            }
        }
        LockResult { tid, is_locked }
    }

    /// Takes over the next configuration. A region whose primary is another now is not accessible until its locks are
    /// recovered.
    fn install(&mut self, next: Configuration) {
        if next.id <= self.configuration.id {
            return;
        }
        let machine = self.machine;
        let mut regions = BTreeMap::new();
        for (region, replicas) in (0..).zip(&next.regions) {
            let Some(replica) = replicas.iter().find(|replica| replica.machine == machine) else { continue };
            let known = self.regions.remove(&region).filter(|known| known.since == replica.since);
            let mut known = known.unwrap_or_else(|| RegionMemory::new(replica.since, !next.is_formed));
            // A primary that keeps its region stays the primary, and gives access all the time.
            if self.bugs.has(Bug::OpensEarly) {
                known.is_active |= next.primary(region) == Some(machine);
            }
            regions.insert(region, known);
        }
        (self.regions, self.configuration) = (regions, next);
    }

    fn drain(&mut self) -> Vec<Applied> {
        let config = self.configuration.id;
        let current = self.rings.split_off(&(config, 0));
        let rings = std::mem::replace(&mut self.rings, current);
        self.drained = config;
        let records = rings.into_values().flat_map(|ring| ring.records.into_values());
        let records: Vec<Write> = records.filter(|_| !self.bugs.has(Bug::DropsLogs)).collect();
        records.into_iter().flat_map(|write| self.execute(write).0).collect()
    }

    fn decide(&mut self, tid: Tid, commits: bool) -> Vec<Applied> {
        if commits {
            return self.regions.values_mut().flat_map(|region| region.commit(tid)).collect();
        }
        self.regions.values_mut().for_each(|region| region.abort_recovery(tid));
        Vec::new()
    }
}

impl Logged for Memory {
    type Record = Change;

    fn replay(&mut self, change: Change) {
        self.change(change);
    }

    fn snapshot(&self) -> Vec<Change> {
        vec![Change::Image(Box::new(self.clone()))]
    }
}
