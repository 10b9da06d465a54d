//! Plans, injects and records faults.
//!
//! ```text
//! plan/ ── step ──► inject/ ──► active ──► the world
//!                      ├──► administrator ──► the actions of the test
//!                      └──► the script, which replays the run, and the record of what took effect
//! ```
//!
//! A planner only looks at the world and returns steps. All waiting is done by the injector, so the same
//! steps give the same run without their planner.

pub(crate) mod actions;
mod active;
pub(crate) mod administrator;
pub(crate) mod idle;
pub(crate) mod inject;
pub(crate) mod log;
mod losses;
pub(crate) mod membership;
#[cfg(test)]
mod overlap_tests;
mod past;
pub(crate) mod plan;
mod planner;
mod rare_syncs;
#[cfg(test)]
mod replay_tests;
pub(crate) mod shorten;
pub(crate) mod state;
mod step;
#[cfg(test)]
mod tests;
pub(crate) mod topology;
mod traffic;

pub(crate) use self::log::{AppliedFault, InjectedFault};
pub(crate) use plan::mix::StrategyMix;
pub(crate) use step::Script;
