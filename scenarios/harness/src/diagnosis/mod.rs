//! Finds the cause of a failure by running variations of it in worker processes.
//!
//! `shrink/` removes what the failure does not need, and `explain/` finds the decision that made it likely.

pub(crate) mod explain;
pub(crate) mod shrink;
