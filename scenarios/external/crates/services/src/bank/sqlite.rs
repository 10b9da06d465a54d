//! The bank on SQLite.

use rusqlite::{Connection, params};

use super::{Bank, Done, NUMBER, START};
use crate::Mistake;

pub struct OnSqlite(Connection);

impl Bank for OnSqlite {
    fn open(mistake: Mistake) -> Done<OnSqlite> {
        let mut bank = Connection::open("bank.sqlite")?;
        if mistake != Mistake::NoSync {
            // By default the end of a transaction, which removes the journal, is not durable when it returns.
            bank.pragma_update(None, "synchronous", "EXTRA")?;
        }
        let change = bank.transaction()?;
        change
            .execute("CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, balance INTEGER)", [])?;
        for account in 0..NUMBER {
            let values = params![account as i64, START as i64];
            change.execute("INSERT OR IGNORE INTO accounts VALUES (?1, ?2)", values)?;
        }
        change.commit()?;
        Ok(OnSqlite(bank))
    }

    fn transfer(&mut self, from: u64, to: u64) -> Done<()> {
        let change = self.0.transaction()?;
        change.execute("UPDATE accounts SET balance = balance - 1 WHERE id = ?1", [from as i64])?;
        change.execute("UPDATE accounts SET balance = balance + 1 WHERE id = ?1", [to as i64])?;
        Ok(change.commit()?)
    }

    fn balances(&self) -> Done<Vec<u64>> {
        let mut query = self.0.prepare("SELECT balance FROM accounts ORDER BY id")?;
        let balances = query.query_map([], |row| row.get::<_, i64>(0))?;
        Ok(balances.map(|balance| balance.map(|balance| balance as u64)).collect::<Result<_, _>>()?)
    }
}
