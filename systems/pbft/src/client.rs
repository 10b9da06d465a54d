//! The client: believes what more replicas say than can lie.

use std::collections::BTreeSet;

use futures::stream::{FuturesUnordered, StreamExt};
use stormglass_base::objects::Update;
use stormglass_base::retry::{self, Retry, Unanswered};
use stormglass_base::rsm::WriteId;
use stormglass_signature::SecretKey;

use crate::bugs::Bug;
use crate::message::{Change, Order, Reply, Request, Signed};
use crate::protocol::Settings;
use crate::spec::{Observation, Op, Probe};

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Client {
    servers: Vec<String>,
    settings: Settings,
    key: SecretKey,
    /// A number by which the observer knows the client.
    number: u64,
    timestamp: u64,
    retry: Retry,
    probe: Probe,
}

impl Client {
    /// Creates a client of the replicas at these addresses. Its key must be new: numbers of requests begin at 1.
    pub fn new(
        servers: Vec<String>,
        settings: Settings,
        key: SecretKey,
        retry: Retry,
        probe: Probe,
    ) -> Client {
        let number = stormglass_sim::rand::random_u64();
        Client { servers, settings, key, number, timestamp: 0, retry, probe }
    }

    /// Returns the value of an object, `None` if it does not exist.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&mut self, key: &str) -> Result<Option<String>, Unanswered> {
        self.call(key, None).await
    }

    /// Changes an object, once.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The object may then be changed or not, also later.
    pub async fn update(&mut self, key: &str, change: Change) -> Result<(), Unanswered> {
        self.call(key, Some(change)).await.map(drop)
    }

    async fn call(&mut self, key: &str, change: Option<Change>) -> Result<Option<String>, Unanswered> {
        self.timestamp += 1;
        let (client, timestamp) = (self.key.public(), self.timestamp);
        let ticket = self.probe.call(self.number, || match change.clone() {
            None => Op::Get(key.to_owned()),
            Some(change) => {
                let id = WriteId { session: self.number, number: timestamp };
                Op::Update(Update { id, key: key.to_owned(), change })
            }
        });
        let order = Order { client, timestamp, key: key.to_owned(), change };
        self.probe.observe(|| Observation::Asked(order.clone()));
        let request = Request { signature: self.key.sign(&order), order };
        let result = self.ask(&request).await.ok_or(Unanswered)?;
        self.probe.observe(|| Observation::Accepted(client, timestamp, result.clone()));
        self.probe.ret(ticket, || result.clone());
        Ok(result)
    }

    /// Sends a request to all replicas, until more than can lie give the same result.
    async fn ask(&self, request: &Request) -> Option<Option<String>> {
        let call = |server| retry::call(server, request.clone(), self.retry, |_| ());
        let mut replies: FuturesUnordered<_> = self.servers.iter().map(|server| call(server)).collect();
        let mut seen: Vec<(Option<String>, BTreeSet<u32>)> = Vec::new();
        while let Some(reply) = replies.next().await {
            let Some(Signed { by, value, .. }) = reply.ok().filter(|reply| self.is_reply(request, reply))
            else {
                continue;
            };
            let at = seen.iter().position(|(result, _)| *result == value.result).unwrap_or_else(|| {
                seen.push((value.result, BTreeSet::new()));
                seen.len() - 1
            });
            seen[at].1.insert(by);
            if seen[at].1.len() > self.settings.faulty || self.settings.bugs.has(Bug::BelievesOne) {
                return Some(seen.swap_remove(at).0);
            }
        }
        None
    }

    /// Returns whether a replica has signed this reply to this request.
    fn is_reply(&self, request: &Request, reply: &Signed<Reply>) -> bool {
        let Signed { by, value, signature } = reply;
        let Order { client, timestamp, .. } = request.order;
        let key = self.settings.keys.get(*by as usize);
        (value.client, value.timestamp) == (client, timestamp)
            && key.is_some_and(|key| self.key.verify(*key, value, signature))
    }
}
