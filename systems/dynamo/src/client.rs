//! The client, and a shopping cart: the use for which Dynamo was built (sections 4.4 and 6.3).

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_sim::net::rpc;
use stormglass_sim::rand::{below, random_u64};

use crate::message::{Describe, Description, Get, Object, Put, SetMember, Version};
use crate::spec::{Op, Probe};

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Client {
    nodes: Vec<String>,
    /// The index of the node that it asks first.
    next: usize,
    id: u64,
    retry: Retry,
    probe: Probe,
}

impl Client {
    /// Creates a client of the nodes at these addresses. It begins with a random one, as behind a load balancer.
    ///
    /// # Panics
    /// If there are none.
    pub fn new(nodes: Vec<String>, retry: Retry, probe: Probe) -> Client {
        assert!(!nodes.is_empty(), "there must be nodes");
        let next = below(nodes.len() as u64) as usize;
        Client { nodes, next, id: random_u64(), retry, probe }
    }

    /// Returns the versions of a key. One that was put shortly before may be missing.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&mut self, key: &str) -> Result<Object, Unanswered> {
        self.repeat(&Get { key: key.to_owned() }, |reply| reply).await
    }

    /// Replaces the versions that the client has read, whose context this is. Others stay beside the new one.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The value may then be stored or not, also later.
    pub async fn put(&mut self, key: &str, context: &Version, value: String) -> Result<(), Unanswered> {
        let put = Put { key: key.to_owned(), context: context.clone(), value, is_forwarded: false };
        self.repeat(&put, |is_accepted| is_accepted.then_some(())).await
    }

    /// Adds an item to a shopping cart.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The item may then be added or not, also later.
    pub async fn add(&mut self, cart: &str, item: &str) -> Result<(), Unanswered> {
        let ticket = self.probe.call(self.id, || Op::Add(cart.to_owned(), item.to_owned()));
        let found = self.get(cart).await?;
        let mut items = items(&found);
        items.insert(item.to_owned());
        let value = serde_json::to_string(&items).expect("a set of strings has a JSON form");
        self.put(cart, &found.context, value).await?;
        self.probe.ret(ticket, BTreeSet::new);
        Ok(())
    }

    /// Returns the items of a shopping cart. One that was added shortly before may be missing.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn items(&mut self, cart: &str) -> Result<BTreeSet<String>, Unanswered> {
        let ticket = self.probe.call(self.id, || Op::Items(cart.to_owned()));
        let items = items(&self.get(cart).await?);
        self.probe.ret(ticket, || items.clone());
        Ok(items)
    }

    /// Asks one node after the other until one gives an answer that `accept` returns.
    async fn repeat<R: rpc::Request, T>(
        &mut self,
        request: &R,
        accept: impl Fn(R::Reply) -> Option<T>,
    ) -> Result<T, Unanswered> {
        let mut tries = Tries::start(self.retry);
        loop {
            let reply = rpc::call(&self.nodes[self.next], request, tries.longer()).await;
            if let Some(answer) = reply.ok().and_then(&accept) {
                return Ok(answer);
            }
            self.next = (self.next + 1) % self.nodes.len();
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }
}

/// Returns what is in any of the versions of a cart. So no item is lost that was added; one that was removed may return.
pub fn items(cart: &Object) -> BTreeSet<String> {
    // Another program may have written something else.
    cart.values()
        .into_iter()
        .filter_map(|value| serde_json::from_str::<BTreeSet<String>>(value).ok())
        .flatten()
        .collect()
}

/// Lets a node join or leave the ring. Any node can be asked to do so.
///
/// # Errors
/// Those of [`rpc::call`].
pub async fn set_member(
    address: &str,
    node: &str,
    is_member: bool,
    patience: Duration,
) -> Result<(), rpc::Error> {
    rpc::call(address, &SetMember { node: node.to_owned(), is_member }, patience).await
}

/// Returns what a node knows and has.
///
/// # Errors
/// Those of [`rpc::call`].
pub async fn describe(address: &str, patience: Duration) -> Result<Description, rpc::Error> {
    rpc::call(address, &Describe, patience).await
}
