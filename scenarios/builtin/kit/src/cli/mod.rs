//! The commands that need the built-in systems.

mod cluster;
mod command;
mod demo;
mod systems;

use stormglass_harness::internal::CommandResult;

pub use command::command;
