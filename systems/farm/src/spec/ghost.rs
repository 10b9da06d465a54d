//! Everything observed in a run, kept outside of the machines.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::probe::{self, Property};
use stormglass_base::transactions::spec::describe;

use super::Observation;
use crate::message::{Configuration, Ending, Op, Record, Region, RenewLease, Replica, Tid, Writes};
use crate::protocol::{Applied, Memory};

/// Numbers of observed events, by which a story can check that a run was not idle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Transactions whose commit reached the client.
    pub committed: u64,
    /// Transactions whose abort reached the client.
    pub aborted: u64,
    /// Decisions to commit an interrupted transaction.
    pub recovered: u64,
    /// Decisions to abort one.
    pub refused: u64,
    /// Committed configurations.
    pub configurations: u64,
}

/// The machines that have a record of a transaction.
#[derive(Debug, Default)]
struct Records {
    regions: BTreeSet<Region>,
    backups: BTreeSet<u32>,
    primaries: BTreeSet<u32>,
}

/// Everything observed so far, indexed for the properties.
#[derive(Debug, Default)]
pub struct Ghost {
    configuration: Configuration,
    /// Later configurations, which were perhaps stored.
    proposed: Vec<Configuration>,
    /// The transaction that has written each version of each object.
    writers: BTreeMap<String, BTreeMap<u64, Tid>>,
    records: BTreeMap<Tid, Records>,
    outcomes: BTreeMap<Tid, bool>,
    /// The members that work in the configuration.
    begun: BTreeSet<u32>,
    /// The replicas that have all objects.
    complete: BTreeSet<(Region, u32)>,
    counts: Counts,
    /// The memories of the machines' last processes.
    memories: BTreeMap<u32, Rc<RefCell<Memory>>>,
    /// When each manager's process last granted leases.
    granted: BTreeMap<u32, BTreeMap<u32, Duration>>,
    /// When each process last heard from a manager.
    heard: BTreeMap<u32, Duration>,
    /// For each manager's process the machines that it has answered, in which configurations, with which stamps.
    stamps: BTreeMap<u32, BTreeSet<(u32, u64, u64)>>,
}

impl Ghost {
    /// Looks into the memory of a machine.
    pub(super) fn look<T>(&self, machine: u32, look: impl FnOnce(&Memory) -> Option<T>) -> Option<T> {
        look(&self.memories.get(&machine)?.borrow())
    }

    /// Returns when a manager last granted leases, by its clock.
    pub(super) fn granted(&self, manager: u32) -> impl Iterator<Item = (u32, Duration)> {
        self.granted.get(&manager).into_iter().flatten().map(|(machine, at)| (*machine, *at))
    }

    /// Returns when a machine last heard from a manager, by its clock.
    pub(super) fn heard(&self, machine: u32) -> Option<Duration> {
        self.heard.get(&machine).copied()
    }

    /// Returns whether a manager has given a machine this stamp in its configuration.
    pub(super) fn has_told(&self, manager: u32, request: &RenewLease, stamp: u64) -> bool {
        let told = (request.machine, request.config, stamp);
        self.stamps.get(&manager).is_some_and(|stamps| stamps.contains(&told))
    }

    /// Returns the later configurations that were perhaps stored.
    pub(super) fn proposed(&self) -> impl Iterator<Item = &Configuration> {
        self.proposed.iter()
    }

    /// Returns the last committed configuration.
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// Returns whether a machine with this configuration can be a member. One that was removed may go on, unheard.
    pub fn is_current(&self, config: u64) -> bool {
        config >= self.configuration.id
    }

    /// Returns the transaction that has written a version of an object.
    pub fn writer(&self, key: &str, version: u64) -> Option<Tid> {
        self.writers.get(key)?.get(&version).copied()
    }

    /// Returns the regions in which a transaction writes, the backups that have its record, and the primaries that will
    /// execute it.
    pub fn records(&self, tid: Tid) -> (BTreeSet<Region>, BTreeSet<u32>, BTreeSet<u32>) {
        let records = self.records.get(&tid);
        let copy =
            |records: &Records| (records.regions.clone(), records.backups.clone(), records.primaries.clone());
        records.map(copy).unwrap_or_default()
    }

    /// Returns whether a transaction is known to be committed or aborted.
    pub fn outcome(&self, tid: Tid) -> Option<bool> {
        self.outcomes.get(&tid).copied()
    }

    /// Returns whether the configuration has this many machines, and each region this many replicas with all objects.
    pub fn has_settled(&self, machines: usize, replicas: usize) -> bool {
        let regions = 0..self.configuration.regions.len() as Region;
        let has_all = |region| {
            let mut members = self.configuration.replicas(region);
            let count = self.configuration.replicas(region).count();
            count == replicas.min(machines)
                && members.all(|machine| self.complete.contains(&(region, machine)))
        };
        self.configuration.machines.len() == machines && regions.into_iter().all(has_all)
    }

    /// Returns whether all members work in the configuration.
    pub fn has_begun(&self) -> bool {
        self.configuration.machines.keys().all(|machine| self.begun.contains(machine))
    }

    /// Returns whether all backups have a transaction that no primary executes yet.
    pub fn is_at_backups(&self) -> bool {
        self.records.values().any(|records| {
            let backups = |region: &Region| self.configuration.replicas(*region).skip(1);
            let mut backups = records.regions.iter().flat_map(backups);
            records.primaries.is_empty() && backups.all(|backup| records.backups.contains(&backup))
        })
    }

    /// Returns whether a configuration was proposed after the last committed one. Its new replicas may still lack objects.
    pub fn may_change(&self) -> bool {
        !self.proposed.is_empty()
    }

    /// Returns whether the last configuration, or one that was perhaps stored after it, needs one of these machines: no other
    /// replica has all objects of some region.
    pub fn may_need(&self, machines: &[u32]) -> bool {
        let is_whole = |region, replica: &Replica| {
            replica.since <= self.configuration.id && self.complete.contains(&(region, replica.machine))
        };
        let others_have = |(region, replicas): (Region, &Vec<Replica>)| {
            replicas.iter().any(|one| !machines.contains(&one.machine) && is_whole(region, one))
        };
        let mut latest = self.proposed.iter().chain([&self.configuration]);
        latest.any(|next| !(0..).zip(&next.regions).all(others_have))
    }

    /// Replaces the configuration. New replicas have to copy their regions, but for the first ones, which are empty.
    fn configure(&mut self, next: Configuration) {
        let is_first = self.configuration.id == 0;
        let members = |next: &Configuration| {
            let regions = 0..next.regions.len() as Region;
            let all = regions.flat_map(|region| next.replicas(region).map(move |machine| (region, machine)));
            all.collect::<BTreeSet<_>>()
        };
        let all = members(&next);
        // Also those of a configuration in between that was not committed.
        let before = self.configuration.id;
        let created = |(region, machine): &(Region, u32)| {
            let replicas = next.regions.get(*region as usize).into_iter().flatten();
            replicas.into_iter().any(|replica| replica.machine == *machine && replica.since > before)
        };
        self.complete.retain(|replica| all.contains(replica) && !created(replica));
        if is_first {
            self.complete = all;
        }
        self.proposed.retain(|proposed| proposed.id > next.id);
        self.begun.clear();
        self.configuration = next;
        self.counts.configurations += 1;
    }

    /// Returns the numbers of observed events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn written(&mut self, machine: u32, record: &Record) {
        match record {
            Record::Lock(Writes { tid, regions, .. }) => {
                self.records.entry(*tid).or_default().regions.clone_from(regions);
            }
            Record::CommitBackup(Writes { tid, .. }) => {
                self.records.entry(*tid).or_default().backups.insert(machine);
            }
            Record::CommitPrimary(tid) => _ = self.records.entry(*tid).or_default().primaries.insert(machine),
            Record::Abort(_) | Record::Truncate => {}
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Vec<Op>;
    type Outcome = Ending;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { machine, memory } => {
                self.memories.insert(machine, memory);
                self.granted.remove(&machine);
                self.heard.remove(&machine);
                self.stamps.remove(&machine);
            }
            Observation::Renewed { manager, request, lease } => {
                let told = (request.machine, lease.config, lease.stamp);
                self.stamps.entry(manager).or_default().insert(told);
                if lease.is_granted {
                    let at = Duration::from_nanos(lease.stamp);
                    self.granted.entry(manager).or_default().insert(request.machine, at);
                }
            }
            Observation::Heard { machine, at } => _ = self.heard.insert(machine, at),
            Observation::Applied { config, .. } if !self.is_current(config) => {}
            Observation::Applied { applied: Applied { tid, key, version }, .. } => {
                // Only what is committed takes effect.
                self.outcomes.entry(tid).or_insert(true);
                self.writers.entry(key).or_default().entry(version).or_insert(tid);
            }
            Observation::Written { machine, record } => self.written(machine, &record),
            Observation::Committed { tid, .. } => _ = self.outcomes.entry(tid).or_insert(true),
            Observation::Answered { .. }
            | Observation::Found { .. }
            | Observation::Outwaited { .. }
            | Observation::Activated { .. }
            | Observation::Replicated { .. } => {}
            Observation::Decided { tid, commits, .. } => {
                _ = self.outcomes.entry(tid).or_insert(commits);
                if commits { self.counts.recovered += 1 } else { self.counts.refused += 1 }
            }
            Observation::Proposed(next) if next.id <= self.configuration.id => {}
            Observation::Proposed(next) => self.proposed.push(next),
            Observation::Configured(next) => self.configure(next),
            Observation::Begun { machine, config } => {
                self.begun.extend((config == self.configuration.id).then_some(machine));
            }
            Observation::Copied { machine, region } => _ = self.complete.insert((region, machine)),
            Observation::Returned(Ending::Committed { .. }) => self.counts.committed += 1,
            Observation::Returned(Ending::Aborted) => self.counts.aborted += 1,
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Configured(next) => format!("commits configuration {} as its manager", next.id),
            Observation::Committed { tid, .. } => format!("commits {tid}"),
            _ => return None,
        })
    }

    fn returned(_: &Vec<Op>, outcome: &Ending) -> Observation {
        Observation::Returned(outcome.clone())
    }

    fn describe(ops: &Vec<Op>, outcome: Option<&Ending>) -> String {
        describe(ops, outcome)
    }
}
