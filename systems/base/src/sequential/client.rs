//! The client: numbers its requests, and repeats each until it receives the reply.

use std::fmt;

use stormglass_sim::rand::random_u64;

use super::{Executions, Numbered, Reply, Sequential};
use crate::probe::Probe;
use crate::retry::{self, Retry};

/// A client of one server. It has one request at a time.
pub struct Client<S: Sequential> {
    server: String,
    id: u64,
    sent: u64,
    probe: Probe<Executions<S>>,
}

impl<S: Sequential> Client<S> {
    /// Creates a client of the server at this address, "name:port".
    pub fn new(server: impl Into<String>, probe: Probe<Executions<S>>) -> Self {
        Client { server: server.into(), id: random_u64(), sent: 0, probe }
    }

    /// Sends a request until it is answered, and returns the reply.
    pub async fn call(&mut self, request: S::Request) -> Reply<S> {
        self.sent += 1;
        let request = Numbered { client: self.id, number: self.sent, request };
        let ticket = self.probe.call(self.id, || request.clone());
        let reply = retry::call(&self.server, request, Retry::default(), |_| ()).await;
        let reply = reply.expect("a call without a time limit ends with its reply");
        self.probe.ret(ticket, || reply.clone());
        reply
    }
}

impl<S: Sequential> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("server", &self.server).field("id", &self.id).finish()
    }
}
