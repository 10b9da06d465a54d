//! fjall, with two keyspaces, small memtables and, in some runs, values in files of their own.

use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode, Readable};

use super::model::{Change, Rows};
use super::{FOLDER, Store, has};
use crate::Result;

pub struct Fjall {
    keyspaces: [Keyspace; 2],
    database: Database,
}

impl Store for Fjall {
    fn open(variant: u64) -> Result<Self> {
        let database = Database::builder(format!("{FOLDER}/data")).worker_threads(2).open()?;
        let options = || {
            KeyspaceCreateOptions::default()
                .max_memtable_size(if has(variant, 0) { 8 << 10 } else { 32 << 10 })
                .with_kv_separation(has(variant, 1).then(KvSeparationOptions::default))
        };
        Ok(Fjall {
            keyspaces: [database.keyspace("even", options)?, database.keyspace("odd", options)?],
            database,
        })
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let mut batch = self.database.batch().durability(Some(PersistMode::SyncAll));
        for Change { key, value } in changes {
            let keyspace = &self.keyspaces[usize::from(key[1] % 2)];
            match value {
                Some(value) => batch.insert(keyspace, &key[..], &value[..]),
                None => batch.remove(keyspace, &key[..]),
            }
        }
        batch.commit()?;
        Ok(true)
    }

    fn read(&self) -> Result<Rows> {
        let snapshot = self.database.snapshot();
        let rows = self.keyspaces.iter().flat_map(|keyspace| snapshot.iter(keyspace));
        rows.map(|row| Ok(row.into_inner().map(|(key, value)| (key.to_vec(), value.to_vec()))?)).collect()
    }
}
