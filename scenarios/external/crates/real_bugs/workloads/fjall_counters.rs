//! Threads increment counters in optimistic transactions, while the store flushes.

use fjall::{KeyspaceCreateOptions, OptimisticTxDatabase, Readable};
use real_bugs::*;

const COUNTERS: usize = 6;

fn run() -> store::Result {
    _ = std::fs::remove_dir_all("store");
    let database = OptimisticTxDatabase::builder("store").worker_threads(2).open()?;
    let counters =
        database.keyspace("counters", || KeyspaceCreateOptions::default().max_memtable_size(1000))?;
    // A counter is as long as it counts.
    let increment = || -> store::Result<bool> {
        let (mut transaction, key) = (database.write_tx()?, [below(COUNTERS) as u8]);
        let count = transaction.get(&counters, key)?.map_or(0, |value| value.len());
        dawdle();
        transaction.insert(&counters, key, vec![1; count + 1]);
        Ok(transaction.commit()?.is_ok())
    };
    let commits = in_parallel(3, |_| (0..30).filter(|_| increment().expect("no error")).count());
    let mut sum = 0;
    for key in 0..COUNTERS as u8 {
        sum += database.read_tx().get(&counters, [key])?.map_or(0, |value| value.len());
    }
    assert_eq!(sum, commits.into_iter().sum::<usize>(), "each commit counts");
    Ok(())
}

fn main() -> std::process::ExitCode {
    threads("No increment is lost", || run().expect("no error"))
}
