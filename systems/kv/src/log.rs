//! The log on disk, with a record for every installed value. The rules that it keeps are those of every log
//! here: a failed fsync is final, what recovery reads is not yet durable, and a file's name is not durable with
//! its content.

use std::path::PathBuf;

use stormglass_base::storage::log::{self, Mistake, Place};

use crate::bugs::{self, Bug, Bugs};
use crate::protocol::{Record, Store};

pub use stormglass_base::storage::log::LogError;

/// The place of the log, and when it is compacted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Its directory, created if necessary.
    pub directory: PathBuf,
    /// Compact after this many appended bytes, or as many as the compacted log had if that is more.
    pub compact_after: u64,
}

impl Default for Config {
    /// `kv`, and 1 MiB.
    fn default() -> Self {
        Config { directory: "kv".into(), compact_after: 1 << 20 }
    }
}

/// An open log.
#[derive(Debug)]
pub(super) struct Log {
    records: log::Log<Record>,
    bugs: Bugs,
}

impl Log {
    /// Reads the existing log into `store`, and opens a new one that certainly holds the same data.
    pub(super) async fn open(config: Config, bugs: Bugs, store: &mut Store) -> Result<Log, LogError> {
        let Config { directory, compact_after } = config;
        let place = Place { mistakes: mistakes(bugs), ..Place::new(&directory, compact_after) };
        if let Some((records, length)) = place.read().await? {
            records.into_iter().for_each(|record| store.replay(record));
            if bugs.has(Bug::TrustsPageCache) {
                return Ok(Log { records: place.trust(length).await?, bugs });
            }
        }
        Ok(Log { records: place.write(store.snapshot()).await?, bugs })
    }

    /// Appends records and makes them durable. After an error the log must not be used.
    pub(super) async fn persist(&mut self, records: Vec<Record>) -> Result<(), LogError> {
        if self.bugs.has(Bug::ValueBeforeVersion) {
            self.records.append(records.iter().filter_map(bugs::with_old_version)).await?;
            self.records.sync().await?;
        }
        self.records.append(records).await?;
        self.records.sync().await
    }

    /// Returns whether the log has grown enough to be compacted.
    pub(super) fn is_long(&self) -> bool {
        self.records.is_long()
    }

    /// Replaces the log by the shortest one that leads to `store`, whose state must be that of the log.
    pub(super) async fn compact(&mut self, store: &Store) -> Result<(), LogError> {
        self.records.compact(store.snapshot()).await
    }
}

/// Returns the mistakes that planted bugs make in the log.
fn mistakes(bugs: Bugs) -> Vec<Mistake> {
    let all = [
        (Bug::RetriesFsync, Mistake::RetriesFsync),
        (Bug::RenamesBeforeFsync, Mistake::RenamesBeforeFsync),
        (Bug::ForgetsDirectory, Mistake::ForgetsDirectory),
    ];
    all.into_iter().filter(|(bug, _)| bugs.has(*bug)).map(|(_, mistake)| mistake).collect()
}
