//! The entries, snapshots and storage of an OmniPaxos node.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, Snapshot, StopSign, Storage, StorageOp, StorageResult};
use serde::{Deserialize, Serialize};

/// An entry. `SNAPSHOTS` says whether the log uses snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Value<const SNAPSHOTS: bool>(pub u64);

/// A snapshot of the log: the set of its values. Merging is idempotent, like repeating a put in a key-value store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Values(pub BTreeSet<u64>);

impl<const SNAPSHOTS: bool> Entry for Value<SNAPSHOTS> {
    type Snapshot = Values;
}

impl<const SNAPSHOTS: bool> Snapshot<Value<SNAPSHOTS>> for Values {
    fn create(entries: &[Value<SNAPSHOTS>]) -> Self {
        Values(entries.iter().map(|entry| entry.0).collect())
    }

    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        SNAPSHOTS
    }
}

#[derive(Default)]
struct State {
    log: Vec<u64>,
    trimmed: usize,
    compacted: usize,
    decided: usize,
    promise: Option<Ballot>,
    accepted_round: Option<Ballot>,
    stop_sign: Option<StopSign>,
    snapshot: Option<Values>,
}

/// A storage in memory. Its clones share the content.
#[derive(Clone, Default)]
pub struct Disk<const SNAPSHOTS: bool>(Rc<RefCell<State>>);

/// Defines methods that are one operation each.
macro_rules! writes {
    ($($method:ident($($name:ident: $kind:ty),*) => $operation:ident;)*) => {$(
        fn $method(&mut self, $($name: $kind),*) -> StorageResult<()> {
            self.write_atomically(vec![StorageOp::$operation($($name),*)])
        }
    )*};
}

/// Defines methods that return one field each.
macro_rules! reads {
    ($($method:ident() -> $kind:ty => $field:ident;)*) => {$(
        fn $method(&self) -> StorageResult<$kind> {
            Ok(Clone::clone(&self.0.borrow().$field))
        }
    )*};
}

impl<const SNAPSHOTS: bool> Storage<Value<SNAPSHOTS>> for Disk<SNAPSHOTS> {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Value<SNAPSHOTS>>>) -> StorageResult<()> {
        let state = &mut *self.0.borrow_mut();
        for operation in operations {
            match operation {
                StorageOp::AppendEntry(entry) => state.log.push(entry.0),
                StorageOp::AppendEntries(entries) => state.log.extend(entries.iter().map(|entry| entry.0)),
                StorageOp::AppendOnPrefix(from, entries) => {
                    state.log.truncate(from.checked_sub(state.trimmed).ok_or("appends before the trim")?);
                    state.log.extend(entries.iter().map(|entry| entry.0));
                }
                StorageOp::Trim(index) => {
                    let count = index.checked_sub(state.trimmed).ok_or("trims backwards")?;
                    state.log.drain(..count.min(state.log.len()));
                    state.trimmed = index;
                }
                StorageOp::SetPromise(ballot) => state.promise = Some(ballot),
                StorageOp::SetDecidedIndex(index) => state.decided = index,
                StorageOp::SetAcceptedRound(ballot) => state.accepted_round = Some(ballot),
                StorageOp::SetCompactedIdx(index) => state.compacted = index,
                StorageOp::SetStopsign(sign) => state.stop_sign = sign,
                StorageOp::SetSnapshot(snapshot) => state.snapshot = snapshot,
            }
        }
        Ok(())
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Value<SNAPSHOTS>>> {
        let state = self.0.borrow();
        let range = from.checked_sub(state.trimmed).zip(to.checked_sub(state.trimmed));
        // The trait asks for no entries unless all exist.
        let values = range.and_then(|(from, to)| state.log.get(from..to)).unwrap_or_default();
        Ok(values.iter().copied().map(Value).collect())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Value<SNAPSHOTS>>> {
        self.get_entries(from, self.0.borrow().trimmed + self.get_log_len()?)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().log.len())
    }

    writes! {
        append_entry(entry: Value<SNAPSHOTS>) => AppendEntry;
        append_entries(entries: Vec<Value<SNAPSHOTS>>) => AppendEntries;
        append_on_prefix(from: usize, entries: Vec<Value<SNAPSHOTS>>) => AppendOnPrefix;
        set_promise(ballot: Ballot) => SetPromise;
        set_decided_idx(index: usize) => SetDecidedIndex;
        set_accepted_round(ballot: Ballot) => SetAcceptedRound;
        set_stopsign(sign: Option<StopSign>) => SetStopsign;
        trim(index: usize) => Trim;
        set_compacted_idx(index: usize) => SetCompactedIdx;
        set_snapshot(snapshot: Option<Values>) => SetSnapshot;
    }

    reads! {
        get_decided_idx() -> usize => decided;
        get_accepted_round() -> Option<Ballot> => accepted_round;
        get_promise() -> Option<Ballot> => promise;
        get_stopsign() -> Option<StopSign> => stop_sign;
        get_compacted_idx() -> usize => compacted;
        get_snapshot() -> Option<Values> => snapshot;
    }
}
