//! State shared by the event loop, the applier and the proposal queue.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use stormglass_base::admission::Roster;

use super::proposal_queue::{ReportStatus, Status};
use crate::message::{Index, ServerId, SnapshotMeta};
use crate::protocol::{Raft, Role};
use crate::storage::{self, Snapshot, StorageError};

/// The protocol and the facts about the disk that other tasks need. No borrow is held across an `await`.
pub(super) struct Shared {
    pub(super) id: ServerId,
    pub(super) raft: RefCell<Raft>,
    pub(super) log_bytes: Cell<u64>,
    pub(super) storage: storage::Config,
    pub(super) roster: Roster,
    /// The snapshot that was last sent in chunks.
    sending: RefCell<Option<Rc<Snapshot>>>,
}

impl Shared {
    pub(super) fn new(id: ServerId, raft: Raft, storage: storage::Config, roster: Roster) -> Self {
        Shared {
            id,
            raft: RefCell::new(raft),
            log_bytes: Cell::new(0),
            storage,
            roster,
            sending: RefCell::default(),
        }
    }

    /// Returns what a snapshot up to `index` replaces; `None` if the log no longer has the entry.
    pub(super) fn snapshot_meta(&self, index: Index) -> Option<SnapshotMeta> {
        self.raft.borrow().snapshot_meta(index)
    }

    /// Returns the last entry that the latest snapshot replaces. Earlier snapshots may have been deleted.
    pub(super) fn snapshot_end(&self) -> Index {
        self.raft.borrow().status().snapshot
    }

    /// Returns the snapshot that ends at `index`. It is read from disk once for all its chunks.
    pub(super) async fn snapshot(&self, index: Index) -> Result<Rc<Snapshot>, StorageError> {
        let cached = self.sending.borrow().clone();
        if let Some(cached) = cached.filter(|cached| cached.meta.last_index == index) {
            return Ok(cached);
        }
        let read = Rc::new(storage::read_snapshot(&self.storage, index).await?);
        *self.sending.borrow_mut() = Some(read.clone());
        Ok(read)
    }
}

impl ReportStatus for Shared {
    fn status(&self) -> Status {
        let raft = self.raft.borrow();
        let status = raft.status();
        Status {
            id: self.id,
            term: status.term,
            leads: self.leads(),
            leader: status.leader,
            commit: status.commit,
            applied: status.applied,
            first_index: status.first_index,
            last_index: status.last_index,
            snapshot: status.snapshot,
            log_bytes: self.log_bytes.get(),
            configuration: raft.configuration().clone(),
        }
    }

    fn roster(&self) -> Roster {
        self.roster.clone()
    }

    fn leads(&self) -> bool {
        self.raft.borrow().role() == Role::Leader
    }
}
