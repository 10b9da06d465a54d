//! The faults found in canopydb 0.2.5.

use hunt::stores::canopydb::Canopydb;
use stormglass::Stage;
use stormglass::sim::fs::{Fault, FileSystem};

use crate::one_fault::{Strike, one_fault, one_fault_on};

/// When the log moves to a new file, the old one is cut to its content, but not synced. After a power loss it has its zeros again.
/// Recovery takes them for the end of the whole log, and ignores the newer file.
#[stormglass::story(from = 20, seeds = 500)]
#[should_panic(expected = "an acknowledged commit is missing")]
async fn loses_commits_with_the_power(stage: Stage) {
    one_fault_on::<Canopydb>(FileSystem::Posix, stage, 0, Strike::PowerLoss).await;
}

/// Recovery takes any error of a read for the end of the log, and truncates the file there. Opening succeeds.
#[stormglass::story(from = 17, seeds = 500)]
#[should_panic(expected = "an acknowledged commit is missing")]
async fn loses_commits_if_a_read_fails_in_recovery(stage: Stage) {
    one_fault::<Canopydb>(stage, 0, Strike::InRecovery(Fault::ReadError)).await;
}

/// A checkpoint records the pages that it has reserved, but the file only grows when a page of a tree is written, or after the
/// checkpoint. After a crash in between, the file is shorter than its header says. The search also sees this after a
/// checkpoint on drop, without a crash.
#[stormglass::story(from = 16_053, seeds = 30_000)]
#[should_panic(expected = "Data file is smaller than expected")]
async fn does_not_open_after_a_crash_in_a_checkpoint(stage: Stage) {
    one_fault::<Canopydb>(stage, 0, Strike::Crash).await;
}

mod by_hand {
    use canopydb::Database;

    #[test]
    fn zeros_in_an_old_log_file_hide_the_newer_one() -> hunt::Result {
        let folder = crate::scratch("canopydb");
        let commit = |database: &Database, key: &[u8]| {
            let transaction = database.begin_write()?;
            transaction.get_or_create_tree(b"rows")?.insert(key, b"value")?;
            transaction.commit_with(true)
        };
        let (database, path) = (Database::new(&folder)?, folder.join("WAL-0000000000"));
        commit(&database, b"first")?;
        let before_it_was_cut = std::fs::read(&path)?;
        database.checkpoint()?;
        commit(&database, b"second")?;
        drop(database);
        let has_second = || -> hunt::Result<bool> {
            let transaction = Database::new(&folder)?.begin_read()?;
            Ok(transaction.get_tree(b"rows")?.ok_or("no tree")?.get(b"second")?.is_some())
        };
        assert!(has_second()?);
        std::fs::write(&path, before_it_was_cut)?;
        assert!(!has_second()?, "the fault is gone");
        Ok(())
    }
}
