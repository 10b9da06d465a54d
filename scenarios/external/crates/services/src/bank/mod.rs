//! A bank on an embedded database: transfers between accounts, each in a transaction.

mod fjall;
mod redb;
mod sqlite;

use std::error::Error;

use crate::Mistake;

pub use self::fjall::OnFjall;
pub use self::redb::OnRedb;
pub use self::sqlite::OnSqlite;

/// The balance of each account at the beginning.
pub const START: u64 = 100;
/// The number of accounts.
pub const NUMBER: u64 = 10;

pub type Done<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// A bank on one of the databases.
pub trait Bank: Sized + 'static {
    /// Opens the bank. The first time, every account gets [`START`].
    fn open(mistake: Mistake) -> Done<Self>;

    /// Moves one coin.
    fn transfer(&mut self, from: u64, to: u64) -> Done<()>;

    /// Returns all balances.
    fn balances(&self) -> Done<Vec<u64>>;
}
