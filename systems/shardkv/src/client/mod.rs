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

use stormglass_base::retry::Retry;

use crate::message::Identity;

pub use clerk::{Clerk, Config, WriteError};
pub use controller::{CURRENT, ChangeOutcome, Controller, ControllerConfig, NEXT, parse};
pub use controller_client::{ControllerClient, ControllerError, identify};
pub use directory::Directory;
pub use lease::{LEASE, parse_lease};
pub use stormglass_base::retry::Unanswered;

/// The outcome of an attempt to change the configuration.
#[deprecated(since = "0.2.0", note = "renamed to `ChangeOutcome`")]
pub type Ended = ChangeOutcome;

/// A client of the replicated controller.
#[deprecated(since = "0.2.0", note = "renamed to `ControllerClient`")]
pub type Decrees = ControllerClient;

/// The reason why a request to the controller has no result.
#[deprecated(since = "0.2.0", note = "renamed to `ControllerError`")]
pub type DecreeError = ControllerError;

/// Returns the identity of a server.
#[deprecated(since = "0.2.0", note = "renamed to `identify`")]
pub async fn who(server: &str, retry: Retry) -> Option<Identity> {
    identify(server, retry).await
}
