//! The client: asks a member what it knows, or to leave.

use std::time::Duration;

use stormglass_sim::net::rpc;

use crate::message::{Leave, Members, Update};

/// Returns all that the member at this address knows, itself included.
///
/// # Errors
/// Those of [`rpc::call`].
pub async fn members(address: &str, patience: Duration) -> Result<Vec<Update>, rpc::Error> {
    rpc::call(address, &Members, patience).await
}

/// Asks the member at this address to leave, and waits until it has told others.
///
/// # Errors
/// Those of [`rpc::call`].
pub async fn leave(address: &str, patience: Duration) -> Result<(), rpc::Error> {
    rpc::call(address, &Leave, patience).await
}
