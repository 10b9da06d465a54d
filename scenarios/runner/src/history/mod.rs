//! Histories, the rules of their checks, and the analyses that need neither a run nor a workload.
//!
//! `entry` reduces operations to reads and writes of values, and `index` finds the writes that each read contains. On
//! them build `read_back` (lost writes), `symptoms` (the kind of a violation) and `dispute` (its explanation in
//! reports). `workloads/checking/` joins these parts into the check of a whole history.

pub(crate) mod access;
mod balances;
mod built_in;
mod class;
pub(crate) mod decision;
pub mod dispute;
pub(crate) mod entry;
mod fate;
pub(crate) mod index;
mod level;
pub mod line;
mod long_numbers;
mod patterns;
pub(crate) mod read_back;
mod recorder;
mod rules;
mod symptoms;
mod wording;

pub use self::access::{ReadCoverage, changes, observes};
pub use self::built_in::{BuiltIn, ModelName};
use self::class::AnomalyClass;
pub(crate) use self::class::ScanFault;
pub use self::decision::{Checked, Contradiction};
pub use self::entry::IndexedOp;
pub(crate) use self::fate::ServerDisks;
pub use self::level::Level;
pub use self::read_back::{DueWrites, FoundAnomaly};
pub use self::recorder::Recorder;
pub use self::rules::{CheckRules, Producer, ScanRule};
