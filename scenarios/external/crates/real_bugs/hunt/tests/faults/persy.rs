//! The faults found in persy 1.8.1. Reading a wrong page fails in several ways, so two stories expect any panic of the store.

use hunt::stores::persy::Persy;
use hunt::stores::{Faults, keeps_commits};
use stormglass::Stage;
use stormglass::sim::fs::Fault;

use crate::one_fault::{Strike, one_fault};

/// A commit updates the addresses of its records and appends its end to the journal, without a sync in between. If a power loss keeps
/// only the journal, recovery does not repeat the update, and frees the old pages, to which the addresses still point.
#[stormglass::story(from = 46, seeds = 500)]
#[should_panic(expected = "PANIC on store")]
async fn is_damaged_by_a_power_loss(stage: Stage) {
    one_fault::<Persy>(stage, 0, Strike::PowerLoss).await;
}

/// If the sync in `prepare` fails, it returns without releasing its locks. The next transaction waits for their timeout, a day.
#[stormglass::story(from = 0, seeds = 500)]
#[should_panic(expected = "commits return")]
async fn blocks_after_a_failed_sync(stage: Stage) {
    one_fault::<Persy>(stage, 0, Strike::InCommit(Fault::SyncError)).await;
}

/// A transaction takes its place among the snapshots in `prepare`, but changes its records in `commit`. A snapshot that begins in
/// between counts as later, so nothing keeps the old records for it. Its content changes, and that is the likely cause of this panic:
/// a page is freed while the snapshot reads it.
#[stormglass::story(from = 1313, seeds = 2000, schedule = "portfolio")]
#[should_panic(expected = "PANIC on store")]
async fn a_snapshot_reads_a_freed_page(stage: Stage) {
    keeps_commits::<Persy>(stage, Faults::None).await;
}

mod by_hand {
    use persy::{Config, Persy};

    #[test]
    fn a_snapshot_changes_with_a_later_commit() -> hunt::Result {
        let path = crate::scratch("persy").join("data");
        Persy::create(&path)?;
        let database = Persy::open(&path, Config::new())?;
        let mut transaction = database.begin()?;
        transaction.create_segment("rows")?;
        let id = transaction.insert("rows", b"old")?;
        transaction.prepare()?.commit()?;
        let mut transaction = database.begin()?;
        transaction.update("rows", &id, b"new")?;
        let prepared = transaction.prepare()?;
        let snapshot = database.snapshot()?;
        assert_eq!(snapshot.read("rows", &id)?, Some(b"old".to_vec()));
        prepared.commit()?;
        assert_eq!(snapshot.read("rows", &id)?, Some(b"new".to_vec()), "the fault is gone");
        Ok(())
    }
}
