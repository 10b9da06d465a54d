//! The errors with which a durable server ends.

use std::io;
use std::path::PathBuf;

use crate::storage::log::LogError;

/// Why a server ended.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The log failed. Every reply that was sent is on disk; a restarted server reads it.
    #[error("the server stops because its log failed: {0}")]
    Log(#[from] LogError),
    /// The server has been part of its cluster, and no longer has its log. See [`admission`](crate::admission).
    #[error(
        "{} has no data, but this server is a member of a cluster that exists already, and would lose acknowledged \
         writes without its log; start it with the directory that it had",
        directory.display()
    )]
    LostState {
        /// The directory in which the log is missing.
        directory: PathBuf,
    },
    /// The port failed.
    #[error("the server stops because it cannot serve at {address}: {source}")]
    Port {
        /// The address.
        address: String,
        /// The error of the network.
        source: io::Error,
    },
}

impl ServerError {
    /// Returns the error of a server whose port was closed, or could not be opened.
    #[doc(hidden)]
    pub fn port(address: &str, result: io::Result<()>) -> ServerError {
        let source = result.err().unwrap_or_else(|| io::Error::other("the port was closed"));
        ServerError::Port { address: address.to_owned(), source }
    }
}
