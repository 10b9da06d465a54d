//! Everything that released programs and files rely on, and that the harness itself does not use.
//!
//! The harness works with [`RunResult`](crate::outcome::RunResult). This module gives it the JSON
//! keys of earlier versions, reads their files, and has the public [`Outcome`] and [`Finding`].

mod finding;
mod json;
mod outcome;
mod seen;

pub use finding::Finding;
pub use outcome::Outcome;
