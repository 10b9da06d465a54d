//! The bank on redb.

use std::fs;

use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition};

use super::{Bank, Done, NUMBER, START};
use crate::Mistake;

const ACCOUNTS: TableDefinition<'_, u64, u64> = TableDefinition::new("accounts");

pub struct OnRedb {
    database: Database,
    mistake: Mistake,
}

/// Creates the database under another name. redb does not open a file whose creation was interrupted, and does not sync the
/// name of a new one, which POSIX allows to be lost with the power.
fn create(mistake: Mistake) -> Done<()> {
    if !fs::exists("bank.redb")? {
        fs::write("bank.new", "")?;
        drop(Database::create("bank.new")?);
        fs::rename("bank.new", "bank.redb")?;
    }
    if mistake != Mistake::NoFolderSync {
        fs::File::open(".")?.sync_all()?;
    }
    Ok(())
}

impl Bank for OnRedb {
    fn open(mistake: Mistake) -> Done<OnRedb> {
        create(mistake)?;
        let database = Database::create("bank.redb")?;
        let change = database.begin_write()?;
        {
            let mut accounts = change.open_table(ACCOUNTS)?;
            if accounts.get(0)?.is_none() {
                for account in 0..NUMBER {
                    accounts.insert(account, START)?;
                }
            }
        }
        change.commit()?;
        Ok(OnRedb { database, mistake })
    }

    fn transfer(&mut self, from: u64, to: u64) -> Done<()> {
        let mut change = self.database.begin_write()?;
        if self.mistake == Mistake::NoSync {
            change.set_durability(Durability::None)?;
        }
        {
            let mut accounts = change.open_table(ACCOUNTS)?;
            let left = accounts.get(from)?.map_or(0, |balance| balance.value());
            let right = accounts.get(to)?.map_or(0, |balance| balance.value());
            accounts.insert(from, left - 1)?;
            accounts.insert(to, right + 1)?;
        }
        Ok(change.commit()?)
    }

    fn balances(&self) -> Done<Vec<u64>> {
        let accounts = self.database.begin_read()?.open_table(ACCOUNTS)?;
        Ok(accounts
            .iter()?
            .map(|entry| entry.map(|(_, balance)| balance.value()))
            .collect::<Result<_, _>>()?)
    }
}
