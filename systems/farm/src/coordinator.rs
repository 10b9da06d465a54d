//! The coordinator of a transaction: executes it, and commits it in the five steps of section 4.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;

use futures::future::join_all;
use stormglass_sim::sync::mpsc;
use stormglass_sim::time::{sleep, timeout};

use crate::bugs::Bug;
use crate::machine::Machine;
use crate::message::{
    Configuration, Ending, Execute, Executed, Found, LockReply, Object, Op, Read, Record, Region, Tid,
    Update, Writes,
};
use crate::protocol::Admission;
use crate::spec::Observation;

/// How often a locked object is read before the transaction is aborted.
const READS: u32 = 4;

/// What a transaction has to commit.
struct Commit {
    configuration: Configuration,
    regions: BTreeSet<Region>,
    /// What it writes.
    updates: Vec<Update>,
    /// The versions of the objects that it only reads.
    reads: Vec<(String, u64)>,
}

impl Commit {
    /// Returns the updates for each primary, or for each backup.
    fn writes(&self, tid: Tid, are_backups: bool) -> BTreeMap<u32, Writes> {
        let mut writes = BTreeMap::new();
        for update in &self.updates {
            let replicas = self.configuration.replicas(self.configuration.region_of(&update.key)).enumerate();
            for (_, machine) in replicas.filter(|(index, _)| (*index > 0) == are_backups) {
                let empty = || Writes { tid, regions: self.regions.clone(), updates: Vec::new() };
                writes.entry(machine).or_insert_with(empty).updates.push(update.clone());
            }
        }
        writes
    }
}

impl Machine {
    /// Executes a client's transaction once.
    pub(super) async fn execute(self: Rc<Self>, request: Execute) -> Option<Executed> {
        let boot = self.boot;
        if request.boot != boot {
            return Some(Executed { boot, is_member: self.is_member(), ending: None });
        }
        let admission = self.coordinator.borrow_mut().admit(&request);
        let ending = match admission {
            Admission::New => {
                let ending = self.transact(&request.ops).await;
                self.coordinator.borrow_mut().answered(&request, ending.clone());
                ending
            }
            Admission::Known(ending) => ending,
            Admission::Late => return None,
        };
        Some(Executed { boot, is_member: self.is_member(), ending: Some(ending) })
    }

    /// Executes the steps of a transaction, and commits it.
    async fn transact(self: &Rc<Self>, ops: &[Op]) -> Ending {
        // While the configuration changes, clients wait.
        let opened = self.until(|| self.is_member().then(|| self.configuration()));
        let Ok(configuration) = timeout(self.config.lease * 10, opened).await else {
            return Ending::Aborted;
        };
        let mut objects = BTreeMap::new();
        for op in ops {
            if !objects.contains_key(op.key()) {
                let Some(object) = self.find(&configuration, op.key()).await else {
                    return Ending::Aborted;
                };
                objects.insert(op.key(), (object, false));
            }
        }
        let mut found = Vec::new();
        for op in ops {
            let Some((object, is_written)) = objects.get_mut(op.key()) else { continue };
            match op {
                Op::Read { .. } => found.push(object.list.clone()),
                Op::Append { value, .. } => {
                    object.version += u64::from(!*is_written);
                    object.list.push(*value);
                    *is_written = true;
                }
            }
        }
        let (mut updates, mut reads) = (Vec::new(), Vec::new());
        for (key, (object, is_written)) in objects {
            if is_written {
                updates.push(Update { key: key.to_owned(), object });
            } else {
                reads.push((key.to_owned(), object.version));
            }
        }
        let regions = updates.iter().map(|update| configuration.region_of(&update.key)).collect();
        let is_committed = self.commit(Commit { configuration, regions, updates, reads }).await;
        if is_committed { Ending::Committed { reads: Some(found) } } else { Ending::Aborted }
    }

    /// Reads an object from the primary of its region, unless it stays locked.
    async fn find(&self, configuration: &Configuration, key: &str) -> Option<Object> {
        for _ in 0..READS {
            if let Found { object, is_locked: false } = self.read_primary(configuration, key).await? {
                return Some(object);
            }
            sleep(self.config.lease / 50).await;
        }
        None
    }

    async fn read_primary(&self, configuration: &Configuration, key: &str) -> Option<Found> {
        let primary = configuration.primary(configuration.region_of(key))?;
        self.deliver(configuration.id, primary, &Read { key: key.to_owned() }).await?
    }

    /// Commits a transaction. Returns whether it is committed.
    async fn commit(self: &Rc<Self>, commit: Commit) -> bool {
        if commit.updates.is_empty() {
            // One object is read at one moment.
            let is_valid = (commit.reads.len() < 2 && !self.config.bugs.has(Bug::ValidatesAll))
                || self.is_valid(&commit).await;
            return is_valid && self.may_answer(commit.configuration.id).await;
        }
        let tid = self.coordinator.borrow_mut().begin(commit.regions.clone());
        let ended = self.commit_writes(tid, &commit).await;
        let is_committed = match ended {
            Some(is_committed) => is_committed,
            // The configuration has changed.
            None => self.until(|| self.coordinator.borrow().decided(tid)).await,
        };
        self.coordinator.borrow_mut().end(tid);
        is_committed
    }

    /// Executes the commit protocol. Returns `None` if it is interrupted by a change of the configuration.
    async fn commit_writes(self: &Rc<Self>, tid: Tid, commit: &Commit) -> Option<bool> {
        let config = commit.configuration.id;
        let (primaries, backups) = (commit.writes(tid, false), commit.writes(tid, true));
        let machines: BTreeSet<u32> = primaries.keys().copied().collect();
        let is_early = self.config.bugs.has(Bug::ValidatesBeforeLock);
        let was_valid = is_early && self.is_valid(commit).await;
        self.write_logs(config, primaries.into_iter().map(|(to, writes)| (to, Record::Lock(writes)))).await;
        let locked = self.until(|| {
            let is_locked = self.coordinator.borrow().is_locked(tid, machines.len());
            if self.is_in(config) { is_locked.map(Some) } else { Some(None) }
        });
        let is_locked = locked.await?;
        let is_valid = is_locked && if is_early { was_valid } else { self.is_valid(commit).await };
        if !is_valid {
            self.spawn(|machine| async move {
                machine.write_logs(config, machines.into_iter().map(|to| (to, Record::Abort(tid)))).await;
            });
            return Some(false);
        }
        let participants = machines.iter().chain(backups.keys()).copied().collect();
        self.write_logs(config, backups.into_iter().map(|(to, writes)| (to, Record::CommitBackup(writes))))
            .await;
        // With a lease now, the backups have acknowledged before their logs were drained.
        if !self.is_member_in(config).await {
            return None;
        }
        self.commit_primaries(tid, machines, participants).await;
        if !self.may_answer(config).await {
            return None;
        }
        self.config
            .probe
            .observe(|| Observation::Committed { tid, configuration: commit.configuration.clone() });
        Some(true)
    }

    /// Lets the primaries execute a transaction, and waits until one of them certainly will. When all will, the records can
    /// be truncated.
    async fn commit_primaries(
        self: &Rc<Self>,
        tid: Tid,
        primaries: BTreeSet<u32>,
        participants: BTreeSet<u32>,
    ) {
        let (first, mut written) = mpsc::unbounded_channel();
        if self.config.bugs.has(Bug::AnswersBeforePrimary) {
            _ = first.send(());
        }
        self.spawn(|machine| async move {
            let write = |to| {
                let (machine, first) = (&machine, first.clone());
                async move {
                    machine.write_log(tid.config, to, Record::CommitPrimary(tid)).await;
                    // Fails if another was first, and the client has its answer.
                    _ = first.send(());
                }
            };
            join_all(primaries.into_iter().map(write)).await;
            machine.coordinator.borrow_mut().truncate(tid, participants);
        });
        _ = written.recv().await;
    }

    /// Validates a transaction: what it has only read is unchanged and not locked.
    async fn is_valid(&self, commit: &Commit) -> bool {
        let unchanged = commit.reads.iter().map(|(key, version)| async move {
            let found = self.read_primary(&commit.configuration, key).await;
            found.is_some_and(|found| found.object.version == *version && !found.is_locked)
        });
        self.config.bugs.has(Bug::SkipsValidation)
            || join_all(unchanged).await.into_iter().all(|is_unchanged| is_unchanged)
    }

    /// Waits until the machine has a lease, or another configuration. Returns whether it has a lease in this one.
    async fn is_member_in(&self, config: u64) -> bool {
        self.until(|| if self.is_in(config) { self.is_member().then_some(true) } else { Some(false) }).await
    }

    /// Returns whether a client may learn what was read or written in this configuration.
    async fn may_answer(&self, config: u64) -> bool {
        let may = self.is_member_in(config).await;
        if may {
            self.config.probe.observe(|| Observation::Answered { machine: self.config.index, config });
        }
        may
    }

    /// Writes records to the logs of several machines.
    async fn write_logs(&self, config: u64, records: impl Iterator<Item = (u32, Record)>) {
        join_all(records.map(|(to, record)| self.write_log(config, to, record))).await;
    }

    /// Writes a record to the log of a machine. If the configuration is another afterwards, that one may not have it.
    async fn write_log(&self, config: u64, to: u32, record: Record) {
        let write = self.coordinator.borrow_mut().write(config, to, record);
        if let Some(write) = write {
            self.deliver(config, to, &write).await;
            self.coordinator.borrow_mut().written(to, &write.truncated);
        }
    }

    /// Truncates the logs of machines to which nothing else is written.
    pub(super) async fn truncate_logs(self: &Rc<Self>) -> Infallible {
        loop {
            sleep(self.config.lease / 4).await;
            let config = self.memory.borrow().configuration().id;
            for to in self.coordinator.borrow().to_truncate() {
                self.spawn(|machine| async move { machine.write_log(config, to, Record::Truncate).await });
            }
        }
    }

    pub(super) async fn lock_reply(self: Rc<Self>, reply: LockReply) -> Option<()> {
        self.coordinator.borrow_mut().lock_reply(reply);
        self.notify();
        Some(())
    }
}
