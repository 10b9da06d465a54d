//! Commits of different sizes, under crashes and power losses.

use real_bugs::store::{self, Ledger, Result};
use real_bugs::*;
use redb::{Database, ReadableDatabase, TableDefinition};

const VALUES: TableDefinition<u64, &[u8]> = TableDefinition::new("values");

fn session(ledger: &Ledger) -> Result {
    let database = Database::create("store.redb")?;
    // redb leaves it to its user to make the name of the file durable.
    std::fs::File::open(".")?.sync_all()?;
    ledger.verify(|number| Ok(database.begin_read()?.open_table(VALUES)?.get(number as u64)?.is_some()))?;
    ledger.write(|number| {
        let transaction = database.begin_write()?;
        transaction.open_table(VALUES)?.insert(number as u64, &*vec![1; 1 << below(19)])?;
        transaction.commit()?;
        Ok(true)
    })
}

fn main() -> std::process::ExitCode {
    store::main(|weather| weather.crashes().power_losses().crash_points(), session)
}
