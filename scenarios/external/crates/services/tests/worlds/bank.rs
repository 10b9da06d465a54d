//! Embedded databases, which lose their power in the middle of transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use services::Mistake;
use services::bank::{Bank, Done, NUMBER, OnFjall, OnRedb, OnSqlite, START};
use stormglass::sim::fs::FileSystem;
use stormglass::sim::{World, time};
use stormglass::{Seeds, check};

use crate::fail_again_and_again;

/// Checks that no coin is lost, and that no acknowledged transfer is: account 0 only gives.
pub(crate) async fn keeps_transfers<B: Bank>(world: World, mistake: Mistake) {
    // ext4 commits the name of a new file with the first sync of its data.
    if matches!(mistake, Mistake::NoFolderSync) {
        world.set_file_system(FileSystem::Posix);
    }
    let given = Arc::new(AtomicU64::new(0));
    let acknowledged = given.clone();
    let node = world.process("bank", move || -> Done<()> {
        let mut bank = B::open(mistake)?;
        let balances = bank.balances()?;
        assert_eq!(balances.iter().sum::<u64>(), START * NUMBER, "{balances:?}");
        let given = acknowledged.load(Ordering::Relaxed);
        assert!(START - balances[0] >= given, "{given} transfers were acknowledged: {balances:?}");
        for _ in 0..10 {
            bank.transfer(0, 1 + given % 9)?;
            acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        std::thread::sleep(Duration::from_secs(3600));
        Ok(())
    });
    fail_again_and_again(world, node).await;
    time::sleep(Duration::from_secs(1)).await;
    assert_eq!(world.errors(), [""; 0]);
}

#[test]
fn redb_loses_no_transfer() {
    check(Seeds::fresh(100), |world| keeps_transfers::<OnRedb>(world, Mistake::None));
}

/// A new database may be gone after a power loss, with all transfers that it has acknowledged.
#[test]
#[should_panic(expected = "replay:")]
fn redb_without_a_sync_of_its_folder_is_caught() {
    check(Seeds::fresh(100), |world| keeps_transfers::<OnRedb>(world, Mistake::NoFolderSync));
}

#[test]
#[should_panic(expected = "replay:")]
fn redb_without_durability_is_caught() {
    check(Seeds::fresh(100), |world| keeps_transfers::<OnRedb>(world, Mistake::NoSync));
}

#[test]
fn sqlite_loses_no_transfer() {
    check(Seeds::fresh(100), |world| keeps_transfers::<OnSqlite>(world, Mistake::None));
}

/// With its default settings SQLite may lose the last transaction that it has acknowledged: its journal comes back.
#[test]
#[should_panic(expected = "replay:")]
fn sqlite_with_its_default_settings_is_caught() {
    check(Seeds::fresh(100), |world| keeps_transfers::<OnSqlite>(world, Mistake::NoSync));
}

#[test]
fn fjall_loses_no_transfer() {
    check(Seeds::fresh(50), |world| keeps_transfers::<OnFjall>(world, Mistake::None));
}

#[test]
#[should_panic(expected = "replay:")]
fn fjall_without_a_sync_of_its_folder_is_caught() {
    check(Seeds::fresh(50), |world| keeps_transfers::<OnFjall>(world, Mistake::NoFolderSync));
}

#[test]
#[should_panic(expected = "replay:")]
fn fjall_without_durability_is_caught() {
    check(Seeds::fresh(50), |world| keeps_transfers::<OnFjall>(world, Mistake::NoSync));
}
