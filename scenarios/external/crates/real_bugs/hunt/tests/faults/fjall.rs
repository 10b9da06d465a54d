//! The faults found in fjall 3.1.13, with lsm-tree 3.1.10.

use std::path::Path;
use std::time::Duration;

use fjall::{Database, KeyspaceCreateOptions, Readable};
use hunt::stores::fjall::Fjall;
use stormglass::Stage;
use stormglass::sim::fs::FileSystem;
use stormglass::sim::time::sleep;

use crate::one_fault::{Strike, one_fault_on};

/// With values in files of their own, a flush syncs the new file, but not the folder `blobs`, and then records the file in the
/// manifest. After a power loss the file may be gone, and the whole database is unrecoverable.
#[stormglass::story(from = 2, seeds = 500)]
#[should_panic(expected = "Unrecoverable")]
async fn does_not_open_after_losing_a_blob_file(stage: Stage) {
    one_fault_on::<Fjall>(FileSystem::Posix, stage, 0b11, Strike::PowerLoss).await;
}

/// A batch takes a sequence number, inserts its rows, and then makes the number visible. But a flush or a compaction of any keyspace
/// takes the next number and makes that visible at once. A snapshot in between has a part of the batch.
#[stormglass::story(from = 2, seeds = 1000, schedule = "portfolio")]
#[should_panic(expected = "a snapshot has part of a batch")]
async fn a_snapshot_has_part_of_a_batch(stage: Stage) {
    let node = stage.world().process("store", || batches_during_flushes(Path::new("/store"), 30, 10));
    // With fast syncs, a flush ends while the batches are written.
    stage.world().disk(node, |disk| disk.configure(|disk| disk.sync = disk.write));
    sleep(Duration::from_secs(2)).await;
    assert_eq!(stage.world().errors(), [""; 0]);
}

/// One thread gives all rows a new value in each batch, and makes another keyspace flush. One compares the first row with the last.
fn batches_during_flushes(folder: &Path, rows: u16, batches: u16) -> hunt::Result {
    let database = Database::builder(folder).worker_threads(1).open()?;
    let equal = database.keyspace("equal", KeyspaceCreateOptions::default)?;
    let other = database.keyspace("other", || KeyspaceCreateOptions::default().max_memtable_size(1))?;
    let pause = || std::thread::sleep(Duration::from_micros(hunt::below(500)));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            (0..batches).try_for_each(|number| {
                other.insert("key", "value")?;
                pause();
                let mut batch = database.batch();
                (0..rows).for_each(|row| batch.insert(&equal, row.to_be_bytes(), number.to_be_bytes()));
                batch.commit()
            })
        });
        while !writer.is_finished() {
            let snapshot = database.snapshot();
            let [first, last] = [0, rows - 1].map(|row| snapshot.get(&equal, row.to_be_bytes()));
            assert!(first? == last?, "a snapshot has part of a batch");
            pause();
        }
        Ok(())
    })
}

mod by_hand {
    /// Real threads meet if the batches are large.
    #[test]
    #[should_panic(expected = "a snapshot has part of a batch")]
    fn a_snapshot_has_part_of_a_large_batch() {
        super::batches_during_flushes(&crate::scratch("fjall"), 5000, 500).unwrap();
    }
}
