//! Plans, injects and records faults.
//!
//! ```text
//! plan/ ── step ──► inject/ ──► active ──► the world
//!                      ├──► administrator ──► the actions of the test
//!                      └──► log: the script, and the faults that took effect
//! ```
//!
//! A planner only looks at the world and returns steps, such as "wait for a write" or "crash the leader". The injector
//! takes them, and records them in a *script*, which gives the same run again without the planner.

pub(crate) mod actions;
mod active;
pub(crate) mod administrator;
pub(crate) mod idle;
pub(crate) mod inject;
pub mod log;
mod losses;
pub(crate) mod membership;
pub(crate) mod operator;
#[cfg(test)]
mod overlap_tests;
mod past;
pub mod plan;
mod planner;
#[cfg(test)]
mod scale_tests;
pub mod shorten;
pub mod sites;
pub mod state;
mod step;
mod stragglers;
#[cfg(test)]
mod tests;
pub(crate) mod topology;
mod traffic;

pub use self::log::{AppliedFault, InjectedFault};
pub use plan::mix::StrategyMix;
pub use step::Script;
