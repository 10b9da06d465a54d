//! Readers see whole transactions while another thread writes.

use real_bugs::*;
use redb::backends::InMemoryBackend;
use redb::{Database, TableDefinition};

const PAIR: TableDefinition<u8, u64> = TableDefinition::new("pair");

fn write(database: &Database, value: u64) -> store::Result {
    let transaction = database.begin_write()?;
    for key in [0, 1] {
        transaction.open_table(PAIR)?.insert(key, value)?;
    }
    Ok(transaction.commit()?)
}

fn read(database: &Database) -> store::Result {
    let table = database.begin_read()?.open_table(PAIR)?;
    let first = table.get(0)?.map(|it| it.value());
    assert_eq!(first, table.get(1)?.map(|it| it.value()), "a reader sees whole transactions");
    Ok(())
}

fn program() {
    let database = Database::builder().create_with_backend(InMemoryBackend::new()).expect("a database");
    write(&database, 0).expect("a first commit");
    in_parallel(3, |thread| {
        for value in 0..5 {
            if thread == 0 { write(&database, value) } else { read(&database) }.expect("no error");
            dawdle();
        }
    });
}

fn main() -> std::process::ExitCode {
    threads("Readers see whole transactions", program)
}
