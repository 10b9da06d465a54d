//! The JSON of findings, the readers of its earlier formats, and its public views [`Outcome`] and [`Finding`].
//!
//! The harness itself works with [`RunResult`](crate::outcome::RunResult).

mod finding;
mod outcome;
#[cfg(test)]
mod tests;

pub use finding::Finding;
pub use outcome::Outcome;

/// The format of the findings that this version writes. It reads all earlier ones.
pub(super) const FINDING_FORMAT: u32 = 10;
