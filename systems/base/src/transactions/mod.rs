//! Transactions over lists of numbers: what two-phase commit, Spanner, FaRM and Chardonnay share.

mod locks;
mod message;
pub mod spec;

use crate::fnv::fnv32;
use crate::retry::Unanswered;

pub use locks::Locks;
pub use message::{Ending, Op};

/// A client that executes all steps of a transaction, or none.
pub trait Transact: 'static {
    /// Executes one transaction.
    ///
    /// # Errors
    /// After the client's timeout. The transaction may then be committed or not, also later.
    fn transact(&mut self, ops: &[Op]) -> impl Future<Output = Result<Ending, Unanswered>>;
}

/// Returns the index of the participant that has a key, among `count`.
pub fn participant_of(key: &str, count: usize) -> u32 {
    fnv32(key.as_bytes()) % u32::try_from(count.max(1)).unwrap_or(u32::MAX)
}
