//! The client of the counters.

use stormglass_sim::rand::random_u64;
use stormglass_sim::time::sleep;

use crate::bugs::Bug;
use crate::connection::{Config, Connection};
use crate::message::{Call, LONGEST, Reply, Request, Semantics};

/// Why a call has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The outcome of a call at most once is unknown: the server has restarted since it was sent.
    #[error("the server has restarted, and it is unknown whether it has executed the call")]
    Unknown,
    /// The call has this many bytes, and does not fit into a datagram. It was not sent.
    #[error("the call has {0} bytes, and a datagram holds {LONGEST}")]
    TooLong(usize),
}

/// A client, which has one call at a time.
#[derive(Debug)]
pub struct Client {
    server: String,
    semantics: Semantics,
    config: Config,
    id: u64,
    /// The number of the last call.
    number: u64,
    connection: Option<Connection>,
}

impl Client {
    /// Creates a client of the server at this address.
    pub fn new(server: impl Into<String>, semantics: Semantics, config: Config) -> Client {
        Client { server: server.into(), semantics, config, id: random_u64(), number: 0, connection: None }
    }

    /// Calls the server, and returns the counter after the request. It waits for as long as it takes; if the future is dropped,
    /// the call may still be executed.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn call(&mut self, request: Request) -> Result<i64, CallError> {
        self.number += 1;
        let call = Call { client: self.id, number: self.number, semantics: self.semantics, request };
        let message = postcard::to_stdvec(&call).expect("a call is plain data, which always encodes");
        if message.len() > LONGEST {
            return Err(CallError::TooLong(message.len()));
        }
        let ticket = self.config.probe.call(self.id, || call);
        // The incarnation of the server to which the call was first sent.
        let mut first = None;
        loop {
            let connection = match self.connection.take() {
                Some(connection) => connection,
                None => self.connect().await,
            };
            let incarnation = connection.incarnation();
            let is_forgotten = first.is_some_and(|first| first != incarnation);
            let must_give_up = self.semantics == Semantics::AtMostOnce && is_forgotten;
            if must_give_up && !self.config.bugs.has(Bug::IgnoresIncarnation) {
                self.connection = Some(connection);
                return Err(CallError::Unknown);
            }
            if connection.write(message.clone()).await.is_err() {
                continue;
            }
            first.get_or_insert(incarnation);
            if let Some(total) = reply(&connection, self.number).await {
                self.connection = Some(connection);
                self.config.probe.ret(ticket, || total);
                return Ok(total);
            }
        }
    }

    async fn connect(&self) -> Connection {
        loop {
            if let Ok(connection) = Connection::connect(&self.server, self.config.clone()).await {
                return connection;
            }
            // An error can come at once, such as that of a name without an address.
            sleep(self.config.settings.epoch).await;
        }
    }
}

/// Waits for the reply to a call; `None` if the connection is lost before.
async fn reply(connection: &Connection, number: u64) -> Option<i64> {
    loop {
        let reply: Reply = postcard::from_bytes(&connection.read().await.ok()?).ok()?;
        if reply.number == number {
            return Some(reply.total);
        }
    }
}
