//! The path of every history, from the calls of clients to failures.
//!
//! ```text
//! front end ► Recorder ► check(operations, Rules, Circumstances) ► failures, notes, dispute
//!                 └► export ► `stormglass check` ┘
//! ```
//!
//! [`check`] converts the operations as their [workload](crate::cluster::workloads) requires, and hands them to a checker, which
//! is a callback: `checkers` has those of Rust tests, and the crate `stormglass-check` has all others.

#![expect(missing_docs, reason = "only the front ends use it")]

mod check;
mod checkers;
mod export;
mod run;

pub use self::check::{Assessment, Circumstances, Completeness, check};
pub use self::checkers::{decide, describe_anomaly};
pub use self::export::HistoryNote;
pub use self::run::{Checker, OpenCall, RunHistory, attempt_of};
