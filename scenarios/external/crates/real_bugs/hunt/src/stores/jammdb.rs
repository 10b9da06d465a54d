//! jammdb, with one bucket.

use jammdb::{DB, Error, OpenOptions};

use super::model::{Change, Rows};
use super::{FOLDER, Store};
use crate::Result;

pub struct Jammdb(DB);

impl Store for Jammdb {
    fn open(_variant: u64) -> Result<Self> {
        Ok(Jammdb(OpenOptions::new().num_pages(256).open(format!("{FOLDER}/data"))?))
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let transaction = self.0.tx(true)?;
        let bucket = transaction.get_or_create_bucket("rows")?;
        for Change { key, value } in changes {
            match value {
                Some(value) => _ = bucket.put(key.clone(), value.clone())?,
                None if bucket.get(key).is_some() => _ = bucket.delete(key)?,
                None => {}
            }
        }
        transaction.commit()?;
        Ok(true)
    }

    fn read(&self) -> Result<Rows> {
        let transaction = self.0.tx(false)?;
        let bucket = match transaction.get_bucket("rows") {
            Err(Error::BucketMissing) => return Ok(Rows::new()),
            bucket => bucket?,
        };
        Ok(bucket.kv_pairs().map(|row| (row.key().to_vec(), row.value().to_vec())).collect())
    }
}
