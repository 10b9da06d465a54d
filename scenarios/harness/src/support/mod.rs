//! Small parts that only commands and reports need. It re-exports those of the runner.

pub(crate) mod cargo_build;
pub(crate) mod event_text;
pub(crate) mod exit;
pub mod interrupt;
mod link;
pub(crate) mod prefix;
pub(crate) mod test_program;
pub(crate) mod value_text;

pub use stormglass_runner::support::*;

pub(crate) use self::link::link;
