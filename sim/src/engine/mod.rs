//! The engine: the state of a world and everything that changes it. Not visible to users.
//!
//! [`context`] holds the world that runs on a thread, [`state`] everything in it but the tasks, and [`executor`] the
//! tasks. The public modules (`time`, `net`, `fs`, `task`, …) access them through [`CONTEXT`]. The main loop is in
//! `sim/main_loop.rs`.

pub(crate) mod activity;
pub(crate) mod backtrace;
pub(crate) mod candidates;
pub(crate) mod caught;
pub(crate) mod containers;
mod context;
pub(crate) mod coverage;
pub(crate) mod crash_point;
pub(crate) mod events;
pub(crate) mod executables;
pub(crate) mod executor;
pub(crate) mod file_systems;
pub(crate) mod libc_hooks;
pub(crate) mod lifecycle;
pub(crate) mod moment;
pub(crate) mod native_statics;
pub(crate) mod net;
pub(crate) mod node_disk;
pub(crate) mod observed;
pub(crate) mod panics;
mod place;
pub(crate) mod property;
pub(crate) mod real_files;
pub(crate) mod repeated_lines;
pub(crate) mod report;
pub(crate) mod rules;
mod state;
pub(crate) mod statics;
pub(crate) mod stream;
mod timeout;
pub(crate) mod trace;
pub(crate) mod wait_sites;
pub(crate) mod waits;
pub(crate) mod workers;

pub(crate) use context::{
    CONTEXT, ContextOfWorld, PreemptionHooks, SPIN_READINGS, ThreadContext, fenced_error, is_simulated,
    mark_shared_access, with_shared_world, with_world,
};
pub(crate) use state::{NeverYields, Watcher, WorldState};
