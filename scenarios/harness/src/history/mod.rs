//! The path of every history, from the calls of clients to failures.
//!
//! ```text
//! front end ► Recorder ► check(operations, Rules, Circumstances) ► failures, notes, dispute
//!                 └► export ► `stormglass check` ┘
//! ```
//!
//! [`check`] converts the operations as their [workload](crate::workloads) requires, and hands them to a checker, which
//! is a callback: `checkers` has those of Rust tests, and the crate `stormglass-check` has all others. `index` knows
//! which writes a read contains. `read_back`, `symptoms` and [disputes](crate::dispute) are built on it.

#![expect(missing_docs, reason = "only the front ends use it, and clap would print some comments")]

pub(crate) mod access;
mod balances;
mod built_in;
mod check;
pub(crate) mod checkers;
mod class;
pub(crate) mod entry;
mod export;
pub(crate) mod index;
mod level;
pub mod line;
mod read_back;
mod recorder;
mod rules;
mod run;
pub(crate) mod symptoms;

mod wording;

pub use self::access::{Coverage, attempt_of, changes, observes};
pub use self::built_in::{BuiltIn, ModelName};
pub use self::check::{Assessment, Circumstances, Completeness, Conclusion, Decision, check};
pub use self::checkers::{decide, describe_anomaly};
pub use self::class::AnomalyClass;
pub use self::entry::Entry;
pub use self::export::HistoryNote;
pub use self::level::Level;
pub use self::read_back::{Anomaly, DueWrites};
pub use self::recorder::Recorder;
pub use self::rules::{CheckRules, Producer, ScanRule};
pub use self::run::{Checker, OpenCall, RunHistory};
