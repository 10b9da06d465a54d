//! The algorithms as pure functions. The physical time is an argument, and messages wait in the state until they are taken.

mod branch;
mod causal;
mod hybrid_clock;
mod recorder;
#[cfg(test)]
mod tests;
mod vector_clock;

pub use branch::{Branch, Config, Event};
pub use causal::Notices;
pub use hybrid_clock::{HybridClock, HybridTime};
pub use recorder::Recorder;
pub use vector_clock::VectorClock;
