//! The bank on fjall, which writes with threads of its own.

use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};

use super::{Bank, Done, NUMBER, START};
use crate::Mistake;

pub struct OnFjall {
    database: Database,
    accounts: Keyspace,
    mistake: Mistake,
}

impl OnFjall {
    fn balance(&self, account: u64) -> Done<Option<u64>> {
        let bytes = self.accounts.get(account.to_be_bytes())?;
        Ok(bytes.map(|bytes| <[u8; 8]>::try_from(&*bytes)).transpose()?.map(u64::from_be_bytes))
    }

    /// Sets balances in one step.
    fn set(&self, balances: impl IntoIterator<Item = (u64, u64)>) -> Done<()> {
        let durability = (self.mistake != Mistake::NoSync).then_some(PersistMode::SyncAll);
        let mut change = self.database.batch().durability(durability);
        for (account, balance) in balances {
            change.insert(&self.accounts, account.to_be_bytes(), balance.to_be_bytes());
        }
        Ok(change.commit()?)
    }
}

impl Bank for OnFjall {
    fn open(mistake: Mistake) -> Done<OnFjall> {
        let database = Database::builder("bank.fjall").open()?;
        let accounts = database.keyspace("accounts", KeyspaceCreateOptions::default)?;
        if mistake != Mistake::NoFolderSync {
            // fjall syncs what is in the folders of the database and of each keyspace, but not their names.
            std::fs::File::open("bank.fjall/keyspaces")?.sync_all()?;
            std::fs::File::open(".")?.sync_all()?;
        }
        let bank = OnFjall { database, accounts, mistake };
        if bank.balance(0)?.is_none() {
            bank.set((0..NUMBER).map(|account| (account, START)))?;
        }
        Ok(bank)
    }

    fn transfer(&mut self, from: u64, to: u64) -> Done<()> {
        let [left, right] = [self.balance(from)?, self.balance(to)?].map(Option::unwrap_or_default);
        self.set([(from, left - 1), (to, right + 1)])
    }

    fn balances(&self) -> Done<Vec<u64>> {
        (0..NUMBER).map(|account| Ok(self.balance(account)?.unwrap_or_default())).collect()
    }
}
