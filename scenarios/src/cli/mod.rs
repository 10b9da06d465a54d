//! The commands that need the built-in systems.

mod cluster;
mod command;
mod demo;
mod systems;

pub use command::command;
use stormglass_harness::internal::CommandResult;
