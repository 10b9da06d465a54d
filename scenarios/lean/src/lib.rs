//! Another name for the crate `stormglass-harness`, whose items it re-exports.

pub use stormglass_harness::*;
