//! The JSON of findings, the readers of its earlier formats, and its public views [`Outcome`] and [`Finding`].
//!
//! The harness itself works with [`RunResult`](crate::outcome::RunResult).

mod finding;
mod outcome;
#[cfg(test)]
mod tests;

use super::finding::FINDING_FORMAT;
pub use finding::Finding;
pub use outcome::Outcome;
