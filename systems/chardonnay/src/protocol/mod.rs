//! The algorithm: the epoch counter, a range and its leader, the decisions, and what a client decides.

mod coordinator;
mod decisions;
mod epoch;
mod leader;
mod list;
mod range;
#[cfg(test)]
mod tests;

pub use coordinator::{decide, parts, range_of};
pub use decisions::Decisions;
pub use epoch::{Counter, majority};
pub use leader::{Leader, Vote};
pub use list::{List, Versions};
pub use range::{Command, Lease, Range};
