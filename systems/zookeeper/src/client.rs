//! The client: a session that moves between servers.

use std::time::Duration;

use stormglass_base::retry::{self, Retry};
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::time::{Instant, sleep};

use crate::message::{Change, Failure, Item, Op, Origin, Outcome, Part, Request, TICK, Watches, Zxid};
use crate::spec::{Observation, Probe};

/// Why operations have no outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Lost {
    /// The connection to the server broke. Writes may have taken effect, or may yet.
    #[error("the connection was lost")]
    Connection,
    /// The session has expired, and its ephemeral nodes are gone. The next call opens a new session.
    #[error("the session has expired")]
    Session,
}

/// A client. Its session lives while it calls, or waits for events.
#[derive(Debug)]
pub struct Client {
    servers: Vec<String>,
    /// The timeout of the session in ticks.
    timeout: u32,
    /// The next operation.
    next: Origin,
    is_connected: bool,
    /// The last transaction that it has seen in this session.
    seen: Zxid,
    watches: Watches,
    events: Vec<Part>,
    probe: Probe,
}

impl Client {
    /// Creates a client of these servers, whose session expires when it is silent for `timeout`.
    pub fn new(mut servers: Vec<String>, timeout: Duration, probe: Probe) -> Client {
        let first = below(servers.len() as u64) as usize;
        servers.rotate_left(first);
        let timeout = timeout.as_millis().div_ceil(TICK.as_millis()).try_into().unwrap_or(u32::MAX);
        let next = Origin { session: random_u64(), ..Origin::default() };
        let (watches, events) = (Watches::new(), Vec::new());
        Client { servers, timeout, next, is_connected: false, seen: Zxid::default(), watches, events, probe }
    }

    /// Executes operations in this order. Those of other clients may take effect in between.
    ///
    /// # Errors
    /// If the connection or the session is lost.
    pub async fn call(&mut self, ops: &[Op]) -> Result<Vec<Outcome>, Lost> {
        while !self.is_connected {
            self.connect().await?;
        }
        let call = |(xid, op): (u64, &Op)| {
            self.probe.call(self.next.session, || (Origin { xid, ..self.next }, op.clone()))
        };
        let calls: Vec<_> = (self.next.xid..).zip(ops).map(call).collect();
        let (mut calls, mut outcomes) = (calls.into_iter(), Vec::new());
        for item in self.exchange(None, ops.to_vec()).await.ok_or(Lost::Connection)? {
            if let Some((zxid, outcome)) = self.take(item) {
                if let (Some(Op::Read(part, true)), Outcome::Found(node, _)) =
                    (ops.get(outcomes.len()), &outcome)
                {
                    self.watches.insert(part.clone(), part.modified(node.as_ref()));
                }
                calls.next().into_iter().for_each(|call| self.probe.ret(call, || (zxid, outcome.clone())));
                outcomes.push(outcome);
            }
        }
        Ok(outcomes)
    }

    /// Waits until watched parts have changed, but no longer than `limit`.
    ///
    /// # Errors
    /// If the session is lost, and with it the watches.
    pub async fn events(&mut self, limit: Duration) -> Result<Vec<Part>, Lost> {
        let end = Instant::now() + limit;
        while self.events.is_empty() && Instant::now() < end {
            sleep(TICK).await;
            if self.call(&[]).await == Err(Lost::Session) {
                return Err(Lost::Session);
            }
        }
        Ok(std::mem::take(&mut self.events))
    }

    /// Leaves the server. The next call connects to another one.
    pub fn disconnect(&mut self) {
        self.is_connected = false;
    }

    /// Opens the session at the next server.
    async fn connect(&mut self) -> Result<(), Lost> {
        self.servers.rotate_left(1);
        (self.next.connection, self.next.xid) = (self.next.connection + 1, 1);
        let open = Change::Open(self.timeout, self.seen == Zxid::default());
        let opening = Some((self.seen, self.watches.clone()));
        let Some(items) = self.exchange(opening, vec![Op::Write(vec![open])]).await else {
            sleep(TICK / 2).await;
            return Ok(());
        };
        for item in items {
            if let Some((_, Outcome::Failed(Failure::Expired))) = self.take(item) {
                let (servers, timeout) = (std::mem::take(&mut self.servers), TICK * self.timeout);
                *self = Client::new(servers, timeout, self.probe.clone());
                return Err(Lost::Session);
            }
        }
        Ok(())
    }

    /// Takes note of what a server says. Returns the result of an operation.
    fn take(&mut self, item: Item) -> Option<(Zxid, Outcome)> {
        match item {
            Item::Answer(zxid, outcome) => {
                self.seen = zxid;
                Some((zxid, outcome))
            }
            Item::Event(part) => {
                self.probe.observe(|| Observation::Notified(self.next.session, part.clone()));
                self.watches.remove(&part);
                self.events.push(part);
                None
            }
        }
    }

    /// Sends a request until there is a reply. Without one for a third of the session's timeout, or if this future is
    /// dropped, the connection is lost.
    async fn exchange(&mut self, opening: Option<(Zxid, Watches)>, ops: Vec<Op>) -> Option<Vec<Item>> {
        self.is_connected = false;
        let request = Request { origin: self.next, opening, ops };
        self.next.xid += request.ops.len().max(1) as u64;
        self.probe.observe(|| Observation::Called(request.origin, request.ops.clone()));
        let retry = Retry { reply: 5 * TICK, patience: Some(TICK * self.timeout / 3), ..Retry::default() };
        let items = retry::call(&self.servers[0], request, retry, |_| ()).await.ok().flatten();
        self.is_connected = items.is_some();
        items
    }
}
