//! The clerk: numbers its operations, and repeats each request until it receives a reply.

use stormglass_base::retry::{self, Retry};
use stormglass_sim::net::rpc::Request;
use stormglass_sim::rand::random_u64;

use crate::message::{Append, Command, Get, Put, RequestId};
use crate::spec::Probe;

/// The configuration of a clerk.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Timeouts and pauses. [`Retry::patience`] is ignored: an operation lasts until it is answered, because the
    /// number of the next one tells the server that the clerk has the answer.
    pub retry: Retry,
    /// The observer.
    pub probe: Probe,
}

/// A client of one server. It has one operation at a time, which the server relies on.
#[derive(Debug)]
pub struct Clerk {
    target: String,
    last: RequestId,
    config: Config,
}

impl Clerk {
    /// Makes a clerk of the server at `target`, "name:port".
    pub fn new(target: impl Into<String>, mut config: Config) -> Self {
        config.retry.patience = None;
        let last = RequestId { clerk: random_u64(), sequence: 0, resend: false };
        Clerk { target: target.into(), last, config }
    }

    /// Returns the value of a key; "" if it was never written.
    pub async fn get(&mut self, key: &str) -> String {
        let get = Get { key: key.to_owned(), by: self.next() };
        self.ask(get, Command::Get, |get| &mut get.by).await
    }

    /// Sets the value of a key.
    pub async fn put(&mut self, key: &str, value: &str) {
        let put = Put { key: key.to_owned(), value: value.to_owned(), by: self.next() };
        self.ask(put, Command::Put, |put| &mut put.by).await;
    }

    /// Appends to the value of a key and returns the value before.
    pub async fn append(&mut self, key: &str, value: &str) -> String {
        let append = Append { key: key.to_owned(), value: value.to_owned(), by: self.next() };
        self.ask(append, Command::Append, |append| &mut append.by).await
    }

    fn next(&mut self) -> RequestId {
        self.last.sequence += 1;
        self.last
    }

    async fn ask<R: Request<Reply = String> + Clone>(
        &self,
        request: R,
        command: fn(R) -> Command,
        by: fn(&mut R) -> &mut RequestId,
    ) -> String {
        let ticket = self.config.probe.call(self.last.clerk, || command(request.clone()));
        let resend = |request: &mut R| by(request).resend = true;
        let reply = retry::call(&self.target, request, self.config.retry, resend).await;
        let reply = reply.expect("an operation without a time limit ends with its reply");
        self.config.probe.ret(ticket, || reply.clone());
        reply
    }
}
