//! The algorithm as pure functions: no I/O, no clock, no `async`.
//!
//! * [`Store`] is the server's state: a map, and the records that must be durable before a reply leaves.
//! * [`PutCall`] is the clerk's part: what a reply means after a resend.
//! * [`wal`] is the format of the log file, and what a recovery may conclude from it.
//! * [`Acquire`] and [`Release`] are the lock, which uses only Get and Put.

mod clerk;
mod lock;
mod store;
pub mod wal;

#[cfg(test)]
mod tests;

pub use clerk::{PutCall, PutError};
pub use lock::{Acquire, FREE, Next, Release};
pub use store::{Effects, Record, Store};
pub use stormglass_base::retry::Unanswered;
