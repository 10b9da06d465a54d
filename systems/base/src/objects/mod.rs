//! Replicated objects with put, append and get: the service of chain replication and of eight other systems.

mod client;
mod message;
pub mod spec;
mod store;

pub use client::Client;
pub use message::{Change, Query, Stamped, Store, Update, Version};
