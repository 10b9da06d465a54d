//! Finds out from the logs of the servers' disks what became of a write that a read lacks.

use std::time::Duration;

use stormglass_sim::activity::{FirstCopy, WriteLog};

use super::entry::IndexedOp;
use super::index::{HistoryIndex, IndexedWrite};
use super::patterns::{is_recognisable, patterns};
use crate::outcome::WriteFate;

/// The disks of a cluster, for each group of replicas. By default there are none, and every fate is unknown.
#[derive(Clone, Default)]
pub(crate) struct ServerDisks {
    pub(crate) groups: Vec<Vec<WriteLog>>,
    /// The virtual time in nanoseconds at which logging began. Clients write before that to test that the cluster is
    /// ready, and the fate of those writes is unknown.
    pub(crate) since: u64,
}

impl ServerDisks {
    /// Returns the fate of a write of this key, or `None` if no disk shows its bytes, as with compression.
    pub(super) fn fate(&self, key: Option<&str>, write: &IndexedWrite) -> Option<WriteFate> {
        if write.span.call < self.since {
            return None;
        }
        let is_deletion = write.value.is_empty();
        let text = if is_deletion { key? } else { &write.value };
        let [called, visible] = [write.span.call, write.visible_at].map(Duration::from_nanos);
        // A short text also occurs by chance, and a key in its other writes, so these count only during the operation.
        let (patterns, during) = match !is_deletion && is_recognisable(text) {
            true => (patterns(text), called..Duration::MAX),
            false => {
                (vec![text.as_bytes().to_vec()], called..visible.saturating_add(Duration::from_nanos(1)))
            }
        };
        let copies = |group: &Vec<WriteLog>| {
            let copies = group.iter().filter_map(|disk| disk.first_copy(&patterns, during.clone()));
            (group.len(), copies.collect::<Vec<_>>())
        };
        // Of several groups, such as proxies with a log and a store, the one that has written last holds the data.
        let groups = self.groups.iter().map(copies);
        let (replicas, copies) = groups.max_by_key(|(_, copies)| copies.iter().map(|copy| copy.at).min())?;
        let is_majority =
            |wanted: &dyn Fn(&&FirstCopy) -> bool| 2 * copies.iter().filter(wanted).count() > replicas;
        Some(if copies.is_empty() {
            return None;
        } else if copies.iter().any(|copy| copy.is_dropped) && !is_majority(&|copy| !copy.is_dropped) {
            WriteFate::Dropped
        } else if replicas > 1 && !is_majority(&|copy| copy.at <= visible) {
            WriteFate::Minority
        } else if is_deletion {
            WriteFate::Revived
        } else {
            WriteFate::Written
        })
    }

    /// Returns the fate of what an operation has written.
    pub(crate) fn fate_of(&self, operation: IndexedOp) -> Option<WriteFate> {
        let index = HistoryIndex::of_writes(&[operation]);
        let mut writes =
            index.keys.iter().flat_map(|(name, key)| key.writes.iter().map(move |write| (name, write)));
        writes.find_map(|(name, write)| self.fate(name.as_deref(), write))
    }
}
