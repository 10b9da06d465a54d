//! The snapshots of Chandy and Lamport ("Distributed Snapshots: Determining Global States of Distributed Systems", 1985), as one
//! process takes part in them.

use std::collections::{BTreeMap, BTreeSet};

use crate::bugs::{Bug, Bugs};
use crate::message::{Part, SnapshotId, Transfer};

/// The snapshots that are in progress at a process.
#[derive(Debug, Default)]
pub struct Recorder {
    recordings: BTreeMap<SnapshotId, Recording>,
    bugs: Bugs,
}

/// The part of this process in one snapshot.
#[derive(Debug)]
struct Recording {
    part: Part,
    /// The processes whose marker has not arrived yet. What they send until then was on its way.
    open: BTreeSet<u32>,
}

impl Recorder {
    /// Creates a recorder without snapshots.
    pub fn new(bugs: Bugs) -> Recorder {
        Recorder { recordings: BTreeMap::new(), bugs }
    }

    /// Returns whether this process has recorded its state for a snapshot that is in progress.
    pub fn has_recorded(&self, id: SnapshotId) -> bool {
        self.recordings.contains_key(&id)
    }

    /// Records the state of this process, which must now send a marker to all others, before any other message.
    pub fn record(&mut self, id: SnapshotId, state: Part, others: BTreeSet<u32>) {
        self.recordings.insert(id, Recording { part: state, open: others });
    }

    /// Records the end of a channel.
    pub fn marker(&mut self, id: SnapshotId, from: u32) {
        if let Some(recording) = self.recordings.get_mut(&id) {
            recording.open.remove(&from);
        }
    }

    /// Adds money that arrives to all snapshots in which it was on its way.
    pub fn transfer(&mut self, from: u32, transfer: &Transfer) {
        for recording in self.recordings.values_mut() {
            if recording.open.contains(&from) || self.bugs.has(Bug::RecordsAfterMarker) {
                let channel = recording.part.channels.entry(from).or_default();
                channel.push((transfer.number, transfer.amount));
                if self.bugs.has(Bug::RecordsOnce) {
                    return;
                }
            }
        }
    }

    /// Returns the part of this process in a snapshot, once, when all channels have ended.
    pub fn take_part(&mut self, id: SnapshotId) -> Option<Part> {
        self.recordings.get(&id).filter(|recording| recording.open.is_empty())?;
        self.recordings.remove(&id).map(|recording| recording.part)
    }
}
