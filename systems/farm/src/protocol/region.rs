//! One replica of a region in the memory of a machine.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{Found, Logged, Object, Region, RegionLog, Tid, Update, Vote};

/// An update that took effect at a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The transaction.
    pub tid: Tid,
    /// The key of the object.
    pub key: String,
    /// Its new version.
    pub version: u64,
}

/// A replica: objects, and the records of transactions that are not truncated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionMemory {
    /// The configuration since which the machine has it.
    pub since: u64,
    /// Whether it has all objects. A new backup has to copy them first.
    pub is_complete: bool,
    /// Whether this is the primary, and gives access to the objects.
    pub is_active: bool,
    objects: BTreeMap<String, Object>,
    log: RegionLog,
    /// The transactions that have locked what they write.
    locks: BTreeSet<Tid>,
}

impl RegionMemory {
    /// Creates an empty replica.
    pub fn new(since: u64, is_complete: bool) -> RegionMemory {
        RegionMemory { since, is_complete, ..RegionMemory::default() }
    }

    /// Reads an object, if the region is accessible.
    pub fn read(&self, key: &str) -> Option<Found> {
        let object = self.objects.get(key).cloned().unwrap_or_default();
        self.is_active.then(|| Found { object, is_locked: self.is_locked(key, None) })
    }

    /// Returns whether a transaction other than this one has locked an object.
    fn is_locked(&self, key: &str, by: Option<Tid>) -> bool {
        let writes = |tid| self.log.transactions.get(tid).is_some_and(|logged| logged.writes(key));
        self.locks.iter().any(|tid| Some(*tid) != by && writes(tid))
    }

    /// Returns whether a transaction can lock an object: it has the version that the transaction has read.
    pub fn can_lock(&self, tid: Tid, update: &Update, bugs: Bugs) -> bool {
        let version = self.objects.get(&update.key).map_or(0, |object| object.version);
        let is_current = version + 1 == update.object.version || bugs.has(Bug::LocksAnyVersion);
        self.is_active && is_current && !self.is_locked(&update.key, Some(tid))
    }

    /// Adds a record to the log.
    pub fn add(&mut self, tid: Tid, regions: &BTreeSet<Region>, update: Update, is_backup: bool) {
        let logged = self.log.transactions.entry(tid).or_default();
        logged.regions.clone_from(regions);
        logged.updates.push(update);
        logged.commit_backup |= is_backup;
    }

    /// Locks what a transaction writes.
    pub fn lock(&mut self, tid: Tid) {
        self.locks.insert(tid);
    }

    /// Executes a transaction and unlocks its objects. Does nothing if the region has no record of it.
    pub fn commit(&mut self, tid: Tid) -> Vec<Applied> {
        self.locks.remove(&tid);
        let Some(logged) = self.log.transactions.get_mut(&tid) else { return Vec::new() };
        logged.commit_primary = true;
        let mut applied = Vec::new();
        for Update { key, object } in &logged.updates {
            let current = self.objects.entry(key.clone()).or_default();
            // Transactions are truncated in any order.
            if object.version > current.version {
                current.clone_from(object);
                applied.push(Applied { tid, key: key.clone(), version: object.version });
            }
        }
        applied
    }

    /// Removes the record of a transaction that did not take effect.
    pub fn abort(&mut self, tid: Tid) {
        self.locks.remove(&tid);
        self.log.transactions.remove(&tid);
    }

    /// Removes the record of a committed transaction, which takes effect here at the latest.
    pub fn truncate(&mut self, tid: Tid) -> Vec<Applied> {
        let applied = self.commit(tid);
        if self.log.transactions.remove(&tid).is_some() {
            self.log.truncated.insert(tid);
        }
        applied
    }

    /// Forgets truncated transactions of a coordinator before this one.
    pub fn forget(&mut self, oldest: Tid) {
        let is_old =
            |tid: &Tid| (tid.config, tid.machine) == (oldest.config, oldest.machine) && *tid < oldest;
        self.log.truncated.retain(|tid| !is_old(tid));
    }

    /// Returns the records of transactions that began before a configuration.
    pub fn interrupted(&self, config: u64) -> RegionLog {
        let mut log = self.log.clone();
        log.transactions.retain(|tid, _| tid.config < config);
        log
    }

    /// Adds the records that another replica has. What one of them knows to be committed takes effect.
    pub fn merge(&mut self, log: RegionLog) -> Vec<Applied> {
        self.log.truncated.extend(log.truncated);
        for (tid, other) in log.transactions {
            let logged = self.log.transactions.entry(tid).or_default();
            if logged.updates.is_empty() {
                (logged.regions, logged.updates) = (other.regions, other.updates);
            }
            logged.commit_backup |= other.commit_backup;
            logged.commit_primary |= other.commit_primary;
            logged.abort |= other.abort;
        }
        let is_committed =
            |(tid, logged): (&Tid, &Logged)| logged.commit_primary || self.log.truncated.contains(tid);
        let committed = self.log.transactions.iter().filter(|entry| is_committed(*entry));
        let committed: Vec<Tid> = committed.map(|(tid, _)| *tid).collect();
        committed.into_iter().flat_map(|tid| self.commit(tid)).collect()
    }

    /// Locks what interrupted transactions write, and gives access to the other objects (section 5.3, step 4).
    pub fn activate(&mut self, config: u64, bugs: Bugs) {
        let interrupted = self.interrupted(config).transactions.into_iter();
        if !bugs.has(Bug::ForgetsLocks) {
            self.locks.extend(interrupted.filter(|(_, logged)| logged.is_open()).map(|(tid, _)| tid));
        }
        self.is_active = true;
    }

    /// Returns what this replica knows of an interrupted transaction (section 5.3, step 6).
    pub fn vote(&self, tid: Tid) -> Vote {
        match self.log.transactions.get(&tid) {
            Some(logged) if logged.commit_primary => Vote::CommitPrimary,
            Some(logged) if logged.abort => Vote::Abort,
            Some(logged) if logged.commit_backup => Vote::CommitBackup,
            Some(_) => Vote::Lock,
            None if self.log.truncated.contains(&tid) => Vote::Truncated,
            None => Vote::Unknown,
        }
    }

    /// Notes the decision to abort an interrupted transaction.
    pub fn abort_recovery(&mut self, tid: Tid) {
        self.locks.remove(&tid);
        if let Some(logged) = self.log.transactions.get_mut(&tid) {
            logged.abort = true;
        }
    }

    /// Removes the record of an interrupted transaction that all replicas have ended.
    pub fn truncate_recovery(&mut self, tid: Tid) {
        match self.log.transactions.get(&tid) {
            Some(logged) if logged.commit_primary => _ = self.truncate(tid),
            _ => self.abort(tid),
        }
    }

    /// Returns the next objects after a key, at most `count`.
    pub fn objects_after(&self, after: Option<&str>, count: usize) -> Vec<(String, Object)> {
        let objects = self.objects.iter().filter(|(key, _)| after.is_none_or(|after| key.as_str() > after));
        objects.take(count).map(|(key, object)| (key.clone(), object.clone())).collect()
    }

    /// Copies objects of the primary. None after them: the replica has all.
    pub fn copy(&mut self, objects: Vec<(String, Object)>) {
        self.is_complete |= objects.is_empty();
        for (key, object) in objects {
            let current = self.objects.entry(key).or_default();
            if object.version > current.version {
                *current = object;
            }
        }
    }

    /// Returns the transactions that are not truncated.
    pub fn transactions(&self) -> &BTreeMap<Tid, Logged> {
        &self.log.transactions
    }

    /// Returns the number of records and locks. None are left when all transactions have ended.
    pub fn unfinished(&self) -> usize {
        self.log.transactions.len() + self.locks.len()
    }
}

impl Logged {
    /// Returns whether neither a commit nor an abort is known.
    pub fn is_open(&self) -> bool {
        !self.commit_primary && !self.abort
    }

    fn writes(&self, key: &str) -> bool {
        self.updates.iter().any(|update| update.key == key)
    }
}
