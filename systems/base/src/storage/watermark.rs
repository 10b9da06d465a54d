//! The watermark: a small file that says how far a log has been synced.
//!
//! A log that was emptied, cut or deleted looks like one that never grew further, so the evidence has to be in another
//! file. The watermark is overwritten after each sync of the log, and before any reply. It is not synced each time: a crash
//! of the process leaves it exact, and a power loss leaves an earlier value, which the log has reached too. Its length is
//! constant and within one sector, so no write tears it.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::fs::{self, File};

use super::log::{LogError, io_error, replace_file};
use super::records;

/// The watermark's file. Its name does not begin with `log`, so that a command such as `rm log*` leaves it intact.
const FILE: &str = "stormglass-watermark";

/// The end of a log. Later ends compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The number of the last segment, or 0 if the log is a single file.
    pub segment: u64,
    /// The length of that file in bytes.
    pub length: u64,
}

impl Position {
    /// An end that no log reaches. It marks a directory that other servers have shown to lack data.
    pub const UNREACHABLE: Position = Position { segment: u64::MAX, length: u64::MAX };
}

/// The content of [`FILE`]. This variant is format 1. Its numbers are byte arrays, because the encoding of an integer
/// varies in length.
#[derive(Debug, Serialize, Deserialize)]
enum Record {
    Synced { segment: [u8; 8], length: [u8; 8] },
}

impl From<Position> for Record {
    fn from(end: Position) -> Record {
        Record::Synced { segment: end.segment.to_le_bytes(), length: end.length.to_le_bytes() }
    }
}

/// The open watermark of a directory.
#[derive(Debug)]
pub struct Watermark {
    file: File,
    path: PathBuf,
}

impl Watermark {
    /// Returns the position that the log in `directory` must reach, or `None` if the directory has no watermark.
    ///
    /// # Errors
    /// If the watermark is damaged or cannot be read.
    pub async fn read(directory: &Path) -> Result<Option<Position>, LogError> {
        let path = directory.join(FILE);
        let bytes = match fs::read(&path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(io_error("read", &path))?,
        };
        let record = records::decode_one(&bytes);
        let Record::Synced { segment, length } =
            record.map_err(|source| LogError::Content { path, source })?;
        Ok(Some(Position { segment: u64::from_le_bytes(segment), length: u64::from_le_bytes(length) }))
    }

    /// Creates or replaces the watermark durably. The log must be durable up to `end`.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn create(directory: &Path, end: Position) -> Result<Watermark, LogError> {
        let (file, _) = replace_file(directory, FILE, [Record::from(end)], &[]).await?;
        Ok(Watermark { file, path: directory.join(FILE) })
    }

    /// Records that the log is durable up to `end`.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn advance(&self, end: Position) -> Result<(), LogError> {
        let bytes = records::encode([Record::from(end)], 0, 0).expect("the record is short and not empty");
        self.file.write_all_at(&bytes, 0).await.map_err(io_error("write", &self.path))
    }

    /// Lets the current value survive a power loss.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn sync(&self) -> Result<(), LogError> {
        self.file.sync_data().await.map_err(io_error("sync", &self.path))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::pending;
    use std::rc::Rc;
    use std::time::Duration;

    use futures::FutureExt;
    use stormglass_sim::chance::Ratio;
    use stormglass_sim::fs::{Fault, FaultRule};
    use stormglass_sim::time::sleep;
    use stormglass_sim::{Seed, Sim};

    use super::*;
    use crate::storage::log::Place;

    fn place() -> Place {
        Place { has_watermark: true, ..Place::new("data".as_ref(), 200) }
    }

    #[test]
    fn format_1_is_unchanged() {
        let record = Record::from(Position { segment: 2, length: 259 });
        assert_eq!(crate::encoding::encode(&record), [0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 1, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn a_log_that_is_cut_at_any_length_or_removed_is_refused() {
        let outcome = Sim::new(Seed(1)).run(|world| async move {
            let node = world.node("server", pending::<()>);
            let test = async {
                assert!(place().read::<u8>().await.unwrap().is_none());
                let mut log = place().write([1_u8]).await.unwrap();
                log.append([2, 3]).await.unwrap();
                log.sync().await.unwrap();
                let whole = fs::read("data/log").await.unwrap();
                for length in 0..whole.len() {
                    fs::write("data/log", &whole[..length]).await.unwrap();
                    assert!(matches!(place().read::<u8>().await, Err(LogError::Content { .. })), "{length}");
                }
                fs::remove_file("data/log").await.unwrap();
                assert!(matches!(place().read::<u8>().await, Err(LogError::Content { .. })));
                fs::write("data/log", &whole).await.unwrap();
                assert_eq!(place().read::<u8>().await.unwrap().unwrap().0, [1, 2, 3]);
                fs::write(Path::new("data").join(FILE), []).await.unwrap();
                assert!(matches!(place().read::<u8>().await, Err(LogError::Content { .. })));
            };
            world.spawn_on(node, test).await.unwrap();
        });
        outcome.unwrap();
    }

    /// The log is compacted every few records, so that it often becomes shorter than its watermark was.
    #[test]
    fn crashes_power_losses_and_failed_syncs_are_not_taken_for_damage() {
        for seed in 0..40 {
            let outcome = Sim::new(Seed(seed)).run(|world| async move {
                let acknowledged = Rc::new(Cell::new(0));
                let known = acknowledged.clone();
                let node = world.node("server", move || {
                    count(known.clone())
                        .map(|ended| assert!(matches!(ended, Err(LogError::Io { .. })), "{ended:?}"))
                });
                let failed_syncs = FaultRule::new(Fault::SyncError).rate(Ratio::percent(seed % 2 * 3));
                world.disk(node, |disk| disk.fault(failed_syncs));
                let draw = world.stream("faults");
                for _ in 0..20 {
                    sleep(Duration::from_micros(draw.below(40_000))).await;
                    if draw.below(2) == 0 {
                        world.power_off(node)
                    } else {
                        world.crash(node)
                    }
                    world.restart(node);
                }
                acknowledged.get()
            });
            assert!(outcome.unwrap() > 20, "seed {seed}");
        }
    }

    async fn count(acknowledged: Rc<Cell<u64>>) -> Result<(), LogError> {
        let found = place().read::<u64>().await?.and_then(|(mut records, _)| records.pop());
        assert!(found.unwrap_or(0) >= acknowledged.get());
        let mut log = place().write(found).await?;
        for next in found.unwrap_or(0) + 1.. {
            if log.is_long() {
                log.compact([next]).await?;
            } else {
                log.append([next]).await?;
                log.sync().await?;
            }
            acknowledged.set(next);
        }
        Ok(())
    }
}
