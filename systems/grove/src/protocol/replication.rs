//! The work of an epoch: the primary orders updates and sends them to the backups; an update that all servers have is
//! committed.

use super::{Record, Server, Written};
use crate::bugs::Bug;
use crate::message::{ApplyAsBackup, Change, Update, Version, WriteId};

/// What the primary knows of a backup.
#[derive(Debug, Clone, Copy)]
pub(super) struct Backup {
    /// The last update that it has on disk.
    received: u64,
    /// The last update of which it knows that it is committed.
    known_committed: u64,
}

impl Server {
    /// Becomes the primary of an epoch. The error is the epoch of the server, if that is another or has ended, or if the
    /// server has restarted since it began: then it may lack updates that it has sent.
    pub fn become_primary(&mut self, epoch: u64) -> Result<(), u64> {
        if epoch == self.config.epoch && self.can_become_primary && !self.is_sealed {
            (self.can_become_primary, self.is_primary) = (false, true);
            // All servers have begun with the same updates.
            let backup = Backup { received: self.last(), known_committed: 0 };
            let others = self.config.servers.iter().filter(|server| **server != self.id);
            self.backups = others.map(|server| (*server, backup)).collect();
            self.commit_everywhere();
        }
        if epoch == self.config.epoch && self.is_primary { Ok(()) } else { Err(self.config.epoch) }
    }

    /// Accepts an update as the primary, unless it has it already. The error is the primary, if that is another server.
    pub fn update(&mut self, update: Update) -> Result<Written, Option<u32>> {
        if !self.is_primary || self.is_sealed {
            return Err(self.config.servers.first().copied().filter(|first| *first != self.id));
        }
        let Update { id, key, change } = update;
        if !self.has(id) {
            let value = match change {
                Change::Put(value) => value,
                Change::Append(value) => {
                    let before = self.newest(&key).map(|object| object.value);
                    before.unwrap_or_default() + &value
                }
            };
            self.accept(Version { number: self.last() + 1, id, key, value });
        }
        Ok(self.written())
    }

    /// Returns whether an update is committed; `None` while that is open. `Some(false)`: the epoch has ended, and the next
    /// one may have the update or not.
    pub fn outcome(&self, id: WriteId, written: Written) -> Option<bool> {
        let is_done = self.store.clients.get(&id.session).is_some_and(|last| last.value >= id.number);
        let has_ended = written.epoch != self.config.epoch || self.is_sealed || !self.is_primary;
        (is_done || has_ended).then_some(is_done)
    }

    /// Returns the next message for a backup, if it lacks something.
    pub fn next_for(&self, backup: u32) -> Option<ApplyAsBackup> {
        let known = self.backups.get(&backup)?.known_committed;
        self.message_for(backup).filter(|next| !next.versions.is_empty() || known < next.committed)
    }

    /// Returns a message for a backup, also if it seems to lack nothing: a restarted one may have forgotten what is
    /// committed.
    pub fn message_for(&self, backup: u32) -> Option<ApplyAsBackup> {
        let received = self.backups.get(&backup).filter(|_| self.is_primary && !self.is_sealed)?.received;
        let versions = self.pending.iter().filter(|version| version.number > received).cloned().collect();
        Some(ApplyAsBackup { epoch: self.config.epoch, committed: self.store.committed, versions })
    }

    /// Notes the reply of a backup: the last update that it has, and the last that it knows to be committed.
    pub fn applied(&mut self, epoch: u64, backup: u32, last: u64, committed: u64) {
        if epoch == self.config.epoch
            && let Some(backup) = self.backups.get_mut(&backup)
        {
            *backup = Backup { received: last, known_committed: committed };
            self.commit_everywhere();
        }
    }

    /// Stops being the primary, since a backup has another epoch or is sealed. Clients then look for the next primary.
    pub fn replaced(&mut self, epoch: u64) {
        if epoch == self.config.epoch {
            self.is_primary = false;
        }
    }

    /// Accepts updates as a backup. The error is the epoch, if it differs or has ended.
    pub fn apply_as_backup(&mut self, message: ApplyAsBackup) -> Result<Written, u64> {
        if message.epoch != self.config.epoch || self.is_sealed {
            return Err(self.config.epoch);
        }
        for version in message.versions {
            if version.number == self.last() + 1 {
                self.accept(version);
            }
        }
        self.commit(message.committed);
        Ok(self.written())
    }

    /// Notes that what was accepted is on disk.
    pub fn stored(&mut self, written: Written) {
        if written.epoch == self.config.epoch {
            self.durable = self.durable.max(written.last);
            self.commit_everywhere();
        }
    }

    /// Returns whether the server has an update, or a later one of the same client.
    fn has(&self, id: WriteId) -> bool {
        let last = self.store.clients.get(&id.session).map_or(0, |last| last.value);
        let pending = self.pending.iter().filter(|version| version.id.session == id.session);
        pending.map(|version| version.id.number).fold(last, u64::max) >= id.number
    }

    /// Commits as the primary what all servers have on disk.
    fn commit_everywhere(&mut self) {
        if self.is_primary {
            let mut received: Vec<u64> = self.backups.values().map(|backup| backup.received).collect();
            received.push(self.durable);
            received.sort_unstable();
            let at = if self.bugs.has(Bug::CommitsByMajority) { (received.len() - 1) / 2 } else { 0 };
            self.commit(received[at]);
        }
    }

    fn commit(&mut self, through: u64) {
        let before = self.store.committed;
        self.execute(through);
        if self.store.committed > before {
            self.records.push(Record::Committed(self.store.committed));
        }
    }

    pub(super) fn execute(&mut self, through: u64) {
        while self.pending.front().is_some_and(|version| version.number <= through) {
            self.pending.pop_front().into_iter().for_each(|version| self.store.apply(version));
        }
    }
}
