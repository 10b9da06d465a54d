//! Faults of published crates that these worlds have found. Each is reproduced by a small program, with the same seed
//! where addresses can be fixed: `cargo test faults -- --nocapture` prints it.
//!
//! When a new version mends one, its test fails, and goes together with what `services::bank` does about it.

use std::time::Duration;

use redb::TableDefinition;
use services::bank::Done;
use stormglass::sim::fs::FileSystem;
use stormglass::sim::{NodeId, World, time};
use stormglass::{Seeds, check};

const NUMBERS: TableDefinition<'_, u64, u64> = TableDefinition::new("numbers");

/// Starts a program, makes the node fail within some milliseconds, and starts the program again. Neither run may end with an
/// error. The program gets the promise of the run before.
fn fails_once(
    model: FileSystem,
    within: Duration,
    fail: fn(World, NodeId),
    program: fn(&Promise) -> Done<()>,
) {
    check(Seeds::range(0..500), move |world| async move {
        world.set_file_system(model);
        let promise = std::sync::Arc::new(Promise::default());
        let node = world.process("node", move || {
            program(&promise)?;
            promise.0.store(true, std::sync::atomic::Ordering::Relaxed);
            std::thread::sleep(Duration::from_secs(3600));
            Done::Ok(())
        });
        time::sleep(Duration::from_micros(world.stream("test").below(within.as_micros() as u64))).await;
        fail(world, node);
        world.restart(node);
        time::sleep(Duration::from_secs(5)).await;
        assert_eq!(world.errors(), [""; 0]);
    });
}

/// Whether a program has finished, and so promised that its data is durable.
#[derive(Default)]
struct Promise(std::sync::atomic::AtomicBool);

impl Promise {
    fn requires(&self, is_there: bool) -> Done<()> {
        let is_lost = self.0.load(std::sync::atomic::Ordering::Relaxed) && !is_there;
        if is_lost { Err("durable data is lost".into()) } else { Ok(()) }
    }
}

fn store_in_redb(promise: &Promise) -> Done<()> {
    let database = redb::Database::create("data")?;
    let change = database.begin_write()?;
    let before = change.open_table(NUMBERS)?.insert(1, 1)?.is_some();
    promise.requires(before)?;
    change.commit()?;
    Ok(())
}

/// redb 5.0.1 does not sync the folder in which it creates a database. After a power loss the file may be gone, with all
/// transactions that were committed.
#[test]
#[should_panic(expected = "durable data is lost")]
fn redb_loses_a_new_database_with_the_power() {
    fails_once(FileSystem::Posix, Duration::from_secs(1), World::power_off, store_in_redb);
}

/// redb 5.0.1 does not open a database whose creation was interrupted: the file has its length, but not the magic number
/// yet. The crash of the process is enough.
#[test]
#[should_panic(expected = "magic number mismatch")]
fn redb_does_not_open_a_database_whose_creation_was_interrupted() {
    fails_once(FileSystem::Ext4, Duration::from_millis(5), World::crash, store_in_redb);
}

/// fjall 3.1.13 syncs neither the folder in which it creates that of a database, nor the one with the folders of keyspaces.
#[test]
#[should_panic(expected = "durable data is lost")]
fn fjall_loses_a_new_database_with_the_power() {
    fails_once(FileSystem::Posix, Duration::from_secs(1), World::power_off, |promise| {
        let database = fjall::Database::builder("data").open()?;
        let numbers = database.keyspace("numbers", fjall::KeyspaceCreateOptions::default)?;
        promise.requires(numbers.get("1")?.is_some())?;
        numbers.insert("1", "1")?;
        Ok(database.persist(fjall::PersistMode::SyncAll)?)
    });
}

/// SQLite does not sync the removal of its journal unless `synchronous` is `EXTRA`, which is not the default. After a power
/// loss the journal may be back, and undoes the last transaction that was committed.
#[test]
#[should_panic(expected = "durable data is lost")]
fn sqlite_undoes_the_last_transaction_with_the_power() {
    fails_once(FileSystem::Ext4, Duration::from_secs(1), World::power_off, |promise| {
        let database = rusqlite::Connection::open("data")?;
        database.execute_batch("CREATE TABLE IF NOT EXISTS numbers (number INTEGER)")?;
        let count: i64 = database.query_row("SELECT count(*) FROM numbers", [], |row| row.get(0))?;
        promise.requires(count > 0)?;
        database.execute("INSERT INTO numbers VALUES (1)", [])?;
        Ok(())
    });
}
