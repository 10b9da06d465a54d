//! The protocol as functions without I/O. Times are those of the member's own clock since its start.

mod config;
mod detector;
mod membership;
mod news;
#[cfg(test)]
mod tests;

pub use config::Config;
pub use detector::{Detector, Rule};
pub use membership::{Draw, Membership};
pub use news::News;
