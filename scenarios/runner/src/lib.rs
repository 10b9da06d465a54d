//! Runs a test with one seed. Start reading at `runner::Runner::run`, which turns a `Recipe` into a `RunResult`.
//!
#![doc = include_str!("../README.md")]
#![expect(rustdoc::private_intra_doc_links, reason = "the hidden modules are documented for maintainers")]

pub mod cluster;
pub mod weather;

#[doc(hidden)]
pub mod faults;
#[doc(hidden)]
pub mod history;
#[doc(hidden)]
pub mod outcome;
#[doc(hidden)]
pub mod recovery;
#[doc(hidden)]
pub mod run;
#[doc(hidden)]
pub mod runner;
#[doc(hidden)]
pub mod story;
#[doc(hidden)]
pub mod support;
#[doc(hidden)]
pub mod sweep;
#[doc(hidden)]
pub mod workloads;

pub use stormglass_checker as checker;
pub use stormglass_sim as sim;

pub use outcome::{ActionCounts, Operations, Tested, Verdict, Violation, ViolationKind};
pub use story::cancellation::maybe_cancel;
pub use story::clients::{Client, Step, use_fair_schedule};
pub use story::history::{Call, History, linearizable};
pub use story::kv_history::{ReadResult, WriteResult};
pub use story::lies;
pub use story::published::Published;
pub use story::stage::Stage;
pub use weather::Weather;
