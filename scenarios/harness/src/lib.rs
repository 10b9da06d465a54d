//! The harness of Stormglass: stories, campaigns, replay, reduction of failures, pages and the commands. It knows no
//! built-in system. Users depend on the crate `stormglass`, which re-exports it.
//!
//! To read the source, start with `run` (one run), `campaign` (many runs in worker processes) and `cli` (one file per
//! subcommand).

mod caller;
mod campaign;
mod check;
mod cli;
mod clients;
mod error;
mod explain;
mod fork;
mod hash;
mod history;
#[doc(hidden)]
pub mod internal;
mod kv_history;
pub mod lies;
mod maelstrom;
mod mutants;
mod outcome;
mod output;
mod page;
mod prefix;
mod programs;
mod report;
mod run;
mod seeds;
mod servers;
mod shell;
mod shrink;
mod stage;
mod story;
mod story_test;
mod streams;
mod terminal;
mod test_program;
mod units;
mod waits;
mod wall;
mod way;
pub mod weather;

pub use stormglass_checker as checker;
pub use stormglass_sim as sim;

pub use campaign::Finding;
pub use check::check;
pub use cli::cli;
pub use clients::{Client, Step};
pub use history::{Call, History, linearizable};
pub use kv_history::{ReadResult, WriteResult};
pub use outcome::{Outcome, Verdict, Violation};
pub use seeds::Seeds;
pub use stage::Stage;
pub use story::Story;
pub use weather::Weather;

/// See [`Violation`].
#[deprecated(since = "0.2.0", note = "renamed to `Violation`")]
pub type Fall = Violation;
