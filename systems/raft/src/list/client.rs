//! The client: finds the leader, resends, and reports what is known about the outcome.

use stormglass_base::retry::Retry;
use stormglass_base::rsm::{Client, Numbering, WriteError};
use stormglass_sim::rand::random_u64;

use super::message::{Append, Read};
use crate::spec::{Op, Outcome, Probe};

pub use stormglass_base::retry::Unanswered;

/// Settings of a client.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Timeouts, pauses between attempts and the total timeout.
    pub retry: Retry,
    /// Whether the leader may answer reads under its lease.
    pub lease: bool,
    /// The observer that records the history.
    pub probe: Probe,
}

/// Why an append did not succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The value is not in the list and will never be.
    #[error("not appended: no leader accepted the request in time")]
    NotDone,
    /// The value may be in the list, or may still be appended.
    #[error("unknown: the value may have been appended, or may still be")]
    Unknown,
}

/// A client of the list. It executes one operation at a time.
#[derive(Debug)]
pub struct Clerk {
    client: Client,
    id: u64,
    config: Config,
}

impl Clerk {
    /// Creates a client of the servers at these addresses, "name:port".
    ///
    /// # Panics
    /// If `servers` is empty.
    pub fn new(servers: Vec<String>, config: Config) -> Self {
        let client = Client::new(servers);
        Clerk { client, id: random_u64(), config }
    }

    /// Appends a value exactly once.
    ///
    /// # Errors
    /// See [`AppendError`]: it distinguishes *not done* from *unknown*.
    pub async fn append(&mut self, value: &str) -> Result<(), AppendError> {
        let ticket = self.config.probe.call(self.id, || Op::Append(value.to_owned()));
        let append = |by| Append { by, value: value.to_owned() };
        match self.client.write(Numbering::Operation, self.config.retry, append).await {
            Ok(_) => {
                self.config.probe.ret(ticket, || Outcome::Appended);
                Ok(())
            }
            Err(WriteError::NotDone) => Err(AppendError::NotDone),
            Err(WriteError::Unknown | WriteError::Expired) => Err(AppendError::Unknown),
        }
    }

    /// Reads the whole list.
    ///
    /// # Errors
    /// If no leader answers before the total timeout of [`Config::retry`].
    pub async fn read(&mut self) -> Result<Vec<String>, Unanswered> {
        let ticket = self.config.probe.call(self.id, || Op::Read);
        let read = Read { lease: self.config.lease };
        let list = self.client.read(&read, self.config.retry).await.ok_or(Unanswered)?;
        self.config.probe.ret(ticket, || Outcome::List(list.clone()));
        Ok(list)
    }
}
