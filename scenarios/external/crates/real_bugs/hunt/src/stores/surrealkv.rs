//! The [`Store`] adapter for surrealkv. It uses small memtables and compaction; some runs enable the value log.

use surrealkv::{CompactRangeOptions, Durability, LSMIterator, Tree, TreeBuilder};
use tokio::runtime::{Builder, Runtime};

use super::model::{Change, Rows};
use super::{FOLDER, Store, has};
use crate::Result;

pub struct Surrealkv {
    tree: Tree,
    runtime: Runtime,
}

impl Store for Surrealkv {
    fn open(variant: u64) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_time().build()?;
        let builder = TreeBuilder::new()
            .with_path(FOLDER.into())
            .with_max_memtable_size(if has(variant, 0) { 32 << 10 } else { 128 << 10 })
            .with_enable_vlog(has(variant, 1))
            .with_vlog_max_file_size(32 << 10)
            .with_flush_on_close(has(variant, 2));
        Ok(Surrealkv { tree: runtime.block_on(async { builder.build() })?, runtime })
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let mut transaction = self.tree.begin()?.with_durability(Durability::Immediate);
        for Change { key, value } in changes {
            match value {
                Some(value) => transaction.set(&key[..], &value[..])?,
                None => transaction.delete(&key[..])?,
            }
        }
        match self.runtime.block_on(transaction.commit()) {
            Err(surrealkv::Error::TransactionWriteConflict) => Ok(false),
            committed => Ok(committed.map(|()| true)?),
        }
    }

    fn read(&self) -> Result<Rows> {
        let transaction = self.tree.begin()?;
        let (mut rows, mut cursor) = (Rows::new(), transaction.iter()?);
        cursor.seek_first()?;
        while cursor.valid() {
            rows.insert(cursor.key().user_key().to_vec(), cursor.value()?.to_vec());
            cursor.next()?;
        }
        Ok(rows)
    }

    fn tidy(&self) -> Result {
        let _runtime = self.runtime.enter();
        Ok(self.tree.compact_range(None, None, &CompactRangeOptions::default())?)
    }

    fn close(self) -> Result {
        Ok(self.runtime.block_on(self.tree.close())?)
    }
}
