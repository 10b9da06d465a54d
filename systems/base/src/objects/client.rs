//! The client: finds the head and the tail, and repeats each request until it is answered.

use stormglass_sim::rand::random_u64;

use super::message::{Change, Query, Update};
use super::spec::Op;
use crate::probe::{Ghost, Probe};
use crate::retry::{Retry, Unanswered};
use crate::rsm::{self, WriteId};

/// A client, which has one operation at a time. The observer's `G` is that of its system.
#[derive(Debug)]
pub struct Client<G: Ghost> {
    head: rsm::Client,
    tail: rsm::Client,
    last: WriteId,
    retry: Retry,
    probe: Probe<G>,
}

impl<G: Ghost<Op = Op, Outcome = Option<String>>> Client<G> {
    /// Creates a client of the servers at these addresses, "name:port".
    ///
    /// # Panics
    /// Panics if there are no servers.
    pub fn new(servers: Vec<String>, retry: Retry, probe: Probe<G>) -> Self {
        let (head, tail) = (rsm::Client::new(servers.clone()), rsm::Client::new(servers));
        Client { head, tail, last: WriteId { session: random_u64(), number: 0 }, retry, probe }
    }

    /// Returns the value of an object, `None` if it does not exist.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&mut self, key: &str) -> Result<Option<String>, Unanswered> {
        let ticket = self.probe.call(self.last.session, || Op::Get(key.to_owned()));
        let query = Query { key: key.to_owned() };
        let found = self.tail.read(&query, self.retry).await.ok_or(Unanswered)?;
        self.probe.ret(ticket, || found.clone());
        Ok(found)
    }

    /// Changes an object, once.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The object may then be changed or not, also later.
    pub async fn update(&mut self, key: &str, change: Change) -> Result<(), Unanswered> {
        self.last.number += 1;
        let update = Update { id: self.last, key: key.to_owned(), change };
        let ticket = self.probe.call(self.last.session, || Op::Update(update.clone()));
        // A repeated update is not executed again.
        self.head.read(&update, self.retry).await.ok_or(Unanswered)?;
        self.probe.ret(ticket, || None);
        Ok(())
    }
}
