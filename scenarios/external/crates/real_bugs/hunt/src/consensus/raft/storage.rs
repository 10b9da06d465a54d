//! The storage of a node of raft-rs.

use std::cell::RefCell;
use std::rc::Rc;

use raft::prelude::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};

pub struct State {
    pub hard: HardState,
    /// The members as of `applied`.
    pub members: ConfState,
    pub applied: u64,
    /// The first entry stands for the snapshot: only its index and term count.
    log: Vec<Entry>,
}

/// A storage in memory. Its clones share the content.
#[derive(Clone)]
pub struct Disk(pub Rc<RefCell<State>>);

impl Disk {
    pub fn new(members: ConfState) -> Disk {
        let state = State { hard: HardState::default(), members, applied: 0, log: vec![Entry::default()] };
        Disk(Rc::new(RefCell::new(state)))
    }
}

impl State {
    fn position(&self, index: u64) -> Result<usize> {
        let position = index.checked_sub(self.log[0].index).ok_or(Error::Store(StorageError::Compacted))?;
        Ok(position as usize)
    }

    pub fn append(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            self.log.truncate(self.position(first.index - 1).expect("entries follow the snapshot") + 1);
            self.log.extend_from_slice(entries);
        }
    }

    pub fn install(&mut self, snapshot: &Snapshot) {
        let about = snapshot.get_metadata();
        self.log = vec![Entry { index: about.index, term: about.term, ..Entry::default() }];
        self.members = about.get_conf_state().clone();
        self.applied = about.index;
    }

    pub fn compact(&mut self) {
        self.log.drain(..self.position(self.applied).expect("the snapshot is applied"));
    }
}

impl Storage for Disk {
    fn initial_state(&self) -> Result<RaftState> {
        let state = self.0.borrow();
        Ok(RaftState::new(state.hard.clone(), state.members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        let state = self.0.borrow();
        let mut entries = state.log[state.position(low - 1)? + 1..state.position(high)?].to_vec();
        raft::util::limit_size(&mut entries, size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        let state = self.0.borrow();
        Ok(state.log.get(state.position(index)?).ok_or(Error::Store(StorageError::Unavailable))?.term)
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.0.borrow().log[0].index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        let state = self.0.borrow();
        Ok(state.log[0].index + state.log.len() as u64 - 1)
    }

    fn snapshot(&self, least_index: u64, _to: u64) -> Result<Snapshot> {
        let state = self.0.borrow();
        if state.applied < least_index.max(1) {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut snapshot = Snapshot::default();
        let about = snapshot.mut_metadata();
        about.index = state.applied;
        about.term = self.term(state.applied)?;
        about.set_conf_state(state.members.clone());
        Ok(snapshot)
    }
}
