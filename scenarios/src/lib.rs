//! Stormglass is a deterministic simulation testing framework for distributed systems. It runs all nodes of a
//! system in one thread, injects faults chosen from a seed, checks the clients' histories, and replays a
//! failure from its seed.
//!
//! # In a test
//! A [`story`] is a test that runs with many seeds, and a [`cluster`] test needs only your server and a client. A failure is
//! reduced to the faults that it needs, and explained. Tests need only the crate `stormglass-harness`, which builds faster.
//! Its documentation begins with a complete example.
//!
//! [`check`] runs a closure with many seeds within any function, and only reports the first one that fails.
//!
//! # As a command
//! A test program with stories runs campaigns, too. [`cli`] makes a `main` of a list of [`Story`] values, which may also have
//! planted bugs. The command `stormglass` is `cli` with the built-in stories (feature `systems`, on by default).
//!
//! # What a pass means
//! A pass is evidence, not a proof. The model of the network and of the disks has only the faults that are
//! described.
//!
//! # Where to read on
//! - To write a story: [`Story`], [`Stage`], and [`weather`] for the random faults.
//! - To read results: [`Outcome`].
//! - To read the implementation: see the crates `stormglass-harness` and `stormglass-frontends`.

mod command;
mod registry;

pub use stormglass_checker as checker;
pub use stormglass_frontends::cli;
pub use stormglass_harness::{
    Call, Client, Finding, History, Operations, Outcome, Published, ReadResult, Seeds, Stage, Step, Story,
    Tested, Verdict, Violation, ViolationKind, Weather, WriteResult, check, cluster, lies, linearizable,
    maybe_cancel, story, use_fair_schedule, weather,
};
#[cfg(feature = "labs")]
pub use stormglass_labs as labs;
pub use stormglass_sim as sim;
#[doc(hidden)]
pub use {stormglass_frontends::test_command, stormglass_harness::story_test_with};

pub use command::command;
pub use registry::stories;

/// What [`story`] expands to: a test whose program also has the commands of the front ends.
#[doc(hidden)]
#[macro_export]
macro_rules! story_test {
    ($($test:tt)*) => { $crate::story_test_with! { [$crate::test_command] $($test)* } };
}
