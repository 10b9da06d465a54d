//! What small services have in common: one server in memory that executes each request once, whatever is lost,
//! repeated or late.
//!
//! A system says what its requests do ([`Sequential`]), and how its server finds out which of them it has executed.
//! The client, the exchange of messages and the check are here. `counter` is an example.

mod check;
mod client;
mod server;

use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::Request;

pub use check::{Event, Executions, executed_once, reply_of_execution};
pub use client::Client;
pub use server::serve;

/// What a service does, as one process without faults and bugs would do it.
pub trait Sequential: Default + 'static {
    /// A request.
    type Request: Request<Reply: Clone + PartialEq + fmt::Debug> + Clone + fmt::Debug;

    /// Executes a request, and returns the reply.
    fn execute(&mut self, request: &Numbered<Self::Request>) -> Reply<Self>;
}

/// The reply of a service.
pub type Reply<S> = <<S as Sequential>::Request as Request>::Reply;

/// A request with the identity of its operation. All its resends are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbered<R> {
    /// The random id of the client.
    pub client: u64,
    /// The number of the request among those of the client, from 1. The client sends the next one after the reply.
    pub number: u64,
    /// What to do.
    pub request: R,
}

impl<R: Request> Request for Numbered<R> {
    type Reply = R::Reply;
    const NAME: &'static str = R::NAME;
}

/// What a server does with a message.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the client waits for the reply"]
pub struct Effects<R> {
    /// Whether the request was executed now, and not before.
    pub executed: bool,
    /// The reply. `None`: a late copy, whose client has had the reply.
    pub reply: Option<R>,
}
