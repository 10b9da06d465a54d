//! Deterministic simulation tests of Rust code. Begin with the module [`cluster`].
//!
#![doc = include_str!("../README.md")]
//!
//! ## A library without a server
//! [`embedded`](cluster::Cluster::embedded) runs the operations in the process of a node, so a storage engine needs no
//! network code. An [`action`](cluster::Cluster::action) is maintenance that faults may interrupt, and
//! [`membership`](cluster::Cluster::membership) lets the nodes of a replicated library leave and join.
//!
//! ```
//! # use stormglass_harness as stormglass;
//! # use std::io::Result;
//! # struct Engine;
//! # impl Engine {
//! #     fn open(folder: &str) -> Result<Engine> { Ok(Engine) }
//! #     fn get(&self, key: &str) -> Result<Option<String>> { Ok(None) }
//! #     fn put(&self, key: &str, value: &str) -> Result<()> { Ok(()) }
//! #     fn compact(&self) -> Result<()> { Ok(()) }
//! #     async fn close(self) -> Result<()> { Ok(()) }
//! # }
//! use stormglass::Stage;
//! use stormglass::cluster::{KvOp, Workload};
//!
//! async fn no_write_is_lost(stage: Stage) {
//!     stage
//!         .cluster()
//!         .embedded("n", 1, async |_| Ok(Engine::open("data")?))
//!         .close(async |db| Ok(db.close().await?))
//!         .action("compact", async |db| Ok(db.compact()?))
//!         .run(Workload::kv(), async |db, op| match op {
//!             KvOp::Get { key } => Ok(db.get(&key)?),
//!             KvOp::Put { key, value } => Ok(db.put(&key, &value).map(|()| None)?),
//!         })
//!         .await;
//! }
//! ```

mod campaign;
mod cli;
mod diagnosis;
#[doc(hidden)]
pub mod internal;
mod report;
mod story_builder;
mod support;
mod testing;

pub use stormglass_checker as checker;
/// Makes `async fn name(stage: Stage)` a test, for `cargo test` and nextest.
///
/// A function without a `Stage`, async or not, is the main function of one [linked process](sim::World::process), and
/// the test waits for its end. With `native = true` it is that of a native node. [`maybe_cancel`] cancels its futures.
///
/// The function may return `Result<(), E>` for any `E: Debug`. An error fails the run, as a panic does.
///
/// The test runs the function with many seeds, on all cores. When the function returns, its clients have a minute of virtual time
/// to finish. A failure is reduced, explained in an HTML report, and kept in a file that later tests run first. The environment variable
/// `STORMGLASS_SEED` makes the test run one seed only. It then prints the log of a pass, and does not reduce a kept failure again.
///
/// Settings are its arguments, as in `story(seeds = 500)`, and include those of `tokio::test`. The manual lists them in
/// `docs/guides/stories.md`.
///
/// Each seed runs in another process, so the function cannot change the memory of the test. With `#[should_panic]` the test
/// passes only if it finds a violation, which is neither shrunk nor saved.
///
/// The test program is also the command line for its stories: `cargo test --test NAME -- stormglass fuzz --time 1h`.
// Not `test`, which would make `#[test]` ambiguous after `use stormglass::*`.
pub use stormglass_macros::story;
#[doc(inline)]
pub use stormglass_runner::{
    ActionCounts, Call, Client, History, Operations, Published, ReadResult, Stage, Step, Tested, Verdict,
    Violation, ViolationKind, Weather, WriteResult, cluster, lies, linearizable, maybe_cancel,
    use_fair_schedule, weather,
};
use stormglass_runner::{faults, history, outcome, recovery, run, runner, story, sweep, workloads};
pub use stormglass_sim as sim;

pub use campaign::stored::{Finding, Outcome};
pub use story_builder::Story;
pub use testing::check::check;
pub use testing::seeds::Seeds;
