//! The two ways into `cargo test`: the attribute `story`, and the function `check`.

pub(crate) mod check;
pub(crate) mod seeds;
pub(crate) mod story_test;
mod tally;
