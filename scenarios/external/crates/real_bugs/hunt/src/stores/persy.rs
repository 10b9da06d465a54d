//! persy, with one index.

use persy::{ByteVec, Config, ValueMode};

use super::model::{Change, Rows};
use super::{FOLDER, Store};
use crate::Result;

pub struct Persy(persy::Persy);

impl Store for Persy {
    fn open(_variant: u64) -> Result<Self> {
        let database =
            persy::Persy::open_or_create_with(format!("{FOLDER}/data"), Config::new(), |database| {
                let mut transaction = database.begin()?;
                transaction.create_index::<ByteVec, ByteVec>("rows", ValueMode::Replace)?;
                Ok(transaction.prepare()?.commit()?)
            });
        Ok(Persy(database?))
    }

    fn commit(&self, changes: &[Change]) -> Result<bool> {
        let mut transaction = self.0.begin()?;
        for Change { key, value } in changes {
            let key = ByteVec::new(key.clone());
            match value {
                Some(value) => transaction.put("rows", key, ByteVec::new(value.clone()))?,
                None => transaction.remove::<_, ByteVec>("rows", key, None)?,
            }
        }
        transaction.prepare()?.commit()?;
        Ok(true)
    }

    fn read(&self) -> Result<Rows> {
        let snapshot = self.0.snapshot()?;
        let rows = snapshot.range::<ByteVec, ByteVec, _>("rows", ..)?;
        Ok(rows.filter_map(|(key, mut values)| Some((key.to_vec(), values.next()?.to_vec()))).collect())
    }
}
