//! Counts syncs by kind of file, so that crashes can target rare ones. Recovery after a snapshot's sync is far less
//! tested than recovery after a routine sync of the log.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_sim::NodeId;

/// Counts, over all servers, how often the sync of one kind of file has followed that of another.
#[derive(Default)]
pub(super) struct SyncCounts {
    latest: BTreeMap<NodeId, String>,
    counts: BTreeMap<[String; 2], u32>,
}

impl SyncCounts {
    /// Records a sync. Returns how often this pair of previous and current kind of file has occurred.
    pub(super) fn add(&mut self, server: NodeId, path: &Path) -> u32 {
        let kind = kind_of(path);
        let before = self.latest.insert(server, kind.clone()).unwrap_or_default();
        *self.counts.entry([before, kind]).and_modify(|count| *count += 1).or_insert(1)
    }
}

/// Masks each word of a path that contains a digit, so that `/db1/0a.wal` and `/db2/1f.wal` are the same kind of file.
fn kind_of(path: &Path) -> String {
    let path = path.to_string_lossy();
    let words = path.split_inclusive(|c: char| !c.is_alphanumeric());
    words.map(|word| if word.contains(|c: char| c.is_ascii_digit()) { "*" } else { word }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbered_files_are_of_one_kind() {
        let mut syncs = SyncCounts::default();
        let paths = ["/db1/0a.wal", "/db1/0a.wal", "/db2/1f.wal", "/db1/0a.snap", "/db1/2.wal", "/db1/2.wal"];
        assert_eq!(paths.map(|path| syncs.add(NodeId::WORLD, Path::new(path))), [1, 1, 2, 1, 1, 3]);
    }
}
