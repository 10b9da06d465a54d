//! The clients: clerks of the store, clients of the replicated controller, and controllers that move shards themselves and
//! meet in a key/value store.

mod clerk;
mod controller;
mod controller_client;
mod directory;
mod lease;
mod router;
#[cfg(test)]
mod tests;

pub use clerk::{Clerk, Config, WriteError};
pub use controller::{CURRENT, ChangeOutcome, Controller, ControllerConfig, NEXT, parse};
pub use controller_client::{ControllerClient, ControllerError, identify};
pub use directory::Directory;
pub use lease::{LEASE, parse_lease};
pub use stormglass_base::retry::Unanswered;
