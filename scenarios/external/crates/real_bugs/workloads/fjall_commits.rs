//! Synced batches on a disk that fails. The store is only opened again when it says that it is poisoned.

use fjall::{Database, Error, KeyspaceCreateOptions, PersistMode};
use real_bugs::store::{self, Ledger, Result};
use real_bugs::*;

fn session(ledger: &Ledger) -> Result {
    let database = Database::builder("store").worker_threads(1).open()?;
    let rows = database.keyspace("rows", KeyspaceCreateOptions::default)?;
    ledger.verify(|number| Ok(rows.contains_key(number.to_be_bytes())?))?;
    ledger.write(|number| {
        let mut batch = database.batch().durability(Some(PersistMode::SyncAll));
        batch.insert(&rows, number.to_be_bytes(), vec![1; 1 << below(15)]);
        batch.insert(&rows, "latest", number.to_be_bytes());
        match batch.commit() {
            Err(Error::Poisoned) => Err(Error::Poisoned.into()),
            committed => Ok(committed.is_ok()),
        }
    })
}

fn main() -> std::process::ExitCode {
    store::main(|weather| weather.disks().crashes(), session)
}
