//! redb, with all kinds of commits, a small cache, and compaction.

use redb::{
    CompactionMode, Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, TableError,
};

use super::model::{Change, Rows};
use super::{FOLDER, Store, has};
use crate::{Result, below};

const ROWS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("rows");

pub struct Redb(Database);

impl Store for Redb {
    fn open(variant: u64) -> Result<Self> {
        let cache = if has(variant, 0) { 32 << 10 } else { 1 << 20 };
        Ok(Redb(Database::builder().set_cache_size(cache).create(format!("{FOLDER}/data"))?))
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let mut transaction = self.0.begin_write()?;
        transaction.set_two_phase_commit(below(3) == 0);
        transaction.set_quick_repair(below(4) == 0);
        // A durable commit makes the earlier ones durable.
        let is_deferred = below(4) == 0;
        if is_deferred {
            transaction.set_durability(Durability::None)?;
        }
        let mut table = transaction.open_table(ROWS)?;
        for Change { key, value } in changes {
            match value {
                Some(value) => table.insert(&key[..], &value[..])?,
                None => table.remove(&key[..])?,
            };
        }
        drop(table);
        transaction.commit()?;
        if is_deferred {
            self.0.begin_write()?.commit()?;
        }
        Ok(true)
    }

    fn read(&self) -> Result<Rows> {
        let table = match self.0.begin_read()?.open_table(ROWS) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(Rows::new()),
            table => table?,
        };
        let rows =
            table.iter()?.map(|row| row.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())));
        Ok(rows.collect::<std::result::Result<_, _>>()?)
    }

    fn close(mut self) -> Result {
        match below(4) {
            0 => _ = self.0.compact(CompactionMode::Balanced)?,
            1 => _ = self.0.compact(CompactionMode::Maximum)?,
            _ => {}
        }
        Ok(self.0.close()?)
    }
}
