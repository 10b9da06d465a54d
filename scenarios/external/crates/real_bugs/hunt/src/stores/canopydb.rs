//! canopydb, with exclusive and concurrent transactions, and checkpoints.

use canopydb::{Database, DbOptions, EnvOptions, Error};

use super::model::{Change, Rows};
use super::{FOLDER, Store, has};
use crate::{Result, below};

pub struct Canopydb {
    database: Database,
    is_concurrent: bool,
}

impl Store for Canopydb {
    fn open(variant: u64) -> Result<Self> {
        let mut environment = EnvOptions::new(FOLDER);
        environment.use_checksums = has(variant, 0);
        environment.page_cache_size = 1 << 20;
        let mut options = DbOptions::default();
        options.checkpoint_db_on_drop = has(variant, 1);
        let database = Database::with_options(environment, options)?;
        let transaction = database.begin_write()?;
        transaction.get_or_create_tree(b"rows")?;
        transaction.commit_with(true)?;
        Ok(Canopydb { database, is_concurrent: has(variant, 2) })
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let transaction = self.database.begin_write_with(self.is_concurrent && below(4) > 0)?;
        let mut tree = transaction.get_tree(b"rows")?.ok_or("the tree is gone")?;
        for Change { key, value } in changes {
            match value {
                Some(value) => tree.insert(key, value)?,
                None => _ = tree.delete(key)?,
            }
        }
        drop(tree);
        match transaction.commit_with(true) {
            Err(Error::WriteConflict) => Ok(false),
            committed => Ok(committed.map(|_| true)?),
        }
    }

    fn read(&self) -> Result<Rows> {
        let transaction = self.database.begin_read()?;
        let tree = transaction.get_tree(b"rows")?.ok_or("the tree is gone")?;
        tree.iter()?.map(|row| Ok(row.map(|(key, value)| (key.to_vec(), value.to_vec()))?)).collect()
    }

    fn tidy(&self) -> Result {
        Ok(if below(4) == 0 { self.database.compact() } else { self.database.checkpoint() }?)
    }
}
