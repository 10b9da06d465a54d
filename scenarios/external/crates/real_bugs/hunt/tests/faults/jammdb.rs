//! The faults found in jammdb 0.11.0. A damaged file fails in many ways, so the stories expect any panic of the store.

use hunt::stores::jammdb::Jammdb;
use hunt::stores::{Faults, keeps_commits};
use stormglass::Stage;
use stormglass::sim::fs::Fault;

use crate::one_fault::{Strike, one_fault};

/// A commit writes its pages and the header that points to them, and only then syncs. A power loss may keep the header alone.
#[stormglass::story(from = 91, seeds = 500)]
#[should_panic(expected = "PANIC on store")]
async fn is_damaged_by_a_power_loss(stage: Stage) {
    one_fault::<Jammdb>(stage, 0, Strike::PowerLoss).await;
}

/// When the sync fails, the new header is already in effect, but the list of free pages in memory is still the old one. The next
/// commit overwrites pages that are in use.
#[stormglass::story(from = 0, seeds = 500)]
#[should_panic(expected = "PANIC on store")]
async fn is_damaged_by_a_commit_after_a_failed_sync(stage: Stage) {
    one_fault::<Jammdb>(stage, 0, Strike::InCommit(Fault::SyncError)).await;
}

/// A reader first reads the header, and then registers itself. Commits in between do not know of it, and reuse its pages.
#[stormglass::story(from = 1069, seeds = 1000, schedule = "portfolio")]
#[should_panic(expected = "PANIC on store")]
async fn a_reader_sees_reused_pages(stage: Stage) {
    keeps_commits::<Jammdb>(stage, Faults::None).await;
}

mod by_hand {
    use jammdb::OpenOptions;

    const PAGE: usize = 4096;

    #[test]
    #[should_panic(expected = "Did not find freelist page")]
    fn a_header_without_its_pages_is_trusted() {
        let path = crate::scratch("jammdb").join("data");
        let open = || OpenOptions::new().pagesize(PAGE as u64).open(&path).unwrap();
        let database = open();
        let mut bytes = std::fs::read(&path).unwrap();
        let transaction = database.tx(true).unwrap();
        transaction.create_bucket("rows").unwrap();
        transaction.commit().unwrap();
        drop(database);
        // Of what the commit has written before its only sync, the headers reach the disk.
        bytes[..2 * PAGE].copy_from_slice(&std::fs::read(&path).unwrap()[..2 * PAGE]);
        std::fs::write(&path, bytes).unwrap();
        open();
    }
}
