//! Code shared by the stories and commands of the built-in systems. It is not a stable interface.
//!
//! Each system has a crate in `scenarios/builtin/stories` whose `system()` function returns a
//! [`System`]. A story is named after what happens in it. The `lab_…` stories are the tests of MIT
//! 6.5840: they have the same clients and network, and fail if a limit is exceeded. The `swarm…`
//! stories draw their whole configuration from the seed.

#![expect(async_fn_in_trait, reason = "no future of a story is sent to another thread")]

pub mod addresses;
pub mod cli;
pub mod client;
pub mod data_dir;
pub mod deployment;
pub mod keys;
pub mod load;
pub mod log_output;
pub mod object_client;
pub mod objects;
pub mod registry;
pub mod serve;
pub mod story;
pub mod transactions;

use std::time::Duration;

use stormglass_sim::chance::Stream;

pub use deployment::{Deployment, JobCheck, Server};
pub use registry::{Execute, PlantedBug, Program, System, stories};
pub use stormglass_base::admission;
pub use story::*;

/// Returns a random pause of at most twice `mean`. In a reduced run, which draws zeros, it is `mean`.
pub fn about(stream: Stream, mean: Duration) -> Duration {
    let mean = mean.as_micros() as u64;
    Duration::from_micros(1 + (mean + stream.below(2 * mean)) % (2 * mean))
}
