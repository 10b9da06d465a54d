//! The client: sends each request to one of the routers, until it is answered.

use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::random_u64;

use crate::message::{
    GetItem, ItemWrite, Outcome, Refusal, TransactGetItems, TransactWriteItems, WriteId, WriteItem,
};
use crate::spec::{Op, Probe, Returned};

/// A client of the table, which has one request in progress at a time.
#[derive(Debug)]
pub struct Client {
    routers: Vec<String>,
    /// The router that gets the next request.
    next: usize,
    id: WriteId,
    is_throttled: bool,
    retry: Retry,
    probe: Probe,
}

impl Client {
    /// Creates a client of the routers at these addresses, "name:port". It prefers the first.
    pub fn new(routers: Vec<String>, retry: Retry, probe: Probe) -> Client {
        let id = WriteId { session: random_u64(), number: 0 };
        Client { routers, next: 0, id, is_throttled: false, retry, probe }
    }

    /// Returns whether all messages of the last operation were refused because the table had no throughput left. Then it had no
    /// effect, unless the network has repeated one of them.
    pub fn is_throttled(&self) -> bool {
        self.is_throttled
    }

    /// Returns an item; one that does not exist is the empty list. A read that need not be consistent may return an earlier
    /// state.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]), here and in the other functions. A write may then have been executed,
    /// or may be later.
    pub async fn get(&mut self, key: &str, is_consistent: bool) -> Result<Vec<i64>, Unanswered> {
        let ticket = self.probe.call(self.id.session, || Op::Get(key.to_owned(), is_consistent));
        let list = self.send(GetItem { key: key.to_owned(), is_consistent }).await?;
        self.probe.ret(ticket, || Returned::Read(vec![list.clone()]));
        Ok(list)
    }

    /// Writes an item.
    ///
    /// # Errors
    /// See [`get`](Client::get).
    pub async fn write(&mut self, write: ItemWrite) -> Result<Outcome, Unanswered> {
        let ticket = self.probe.call(self.id.session, || Op::Write(write.clone()));
        self.id.number += 1;
        let outcome = self.send(WriteItem { id: self.id, write }).await?;
        self.probe.ret(ticket, || Returned::Outcome(outcome));
        Ok(outcome)
    }

    /// Writes several items, all or none.
    ///
    /// # Errors
    /// See [`get`](Client::get).
    pub async fn transact_write(&mut self, writes: Vec<ItemWrite>) -> Result<Outcome, Unanswered> {
        let ticket = self.probe.call(self.id.session, || Op::TransactWrite(writes.clone()));
        self.id.number += 1;
        let outcome = self.send(TransactWriteItems { id: self.id, writes }).await?;
        self.probe.ret(ticket, || Returned::Outcome(outcome));
        Ok(outcome)
    }

    /// Returns several items as they were at one moment.
    ///
    /// # Errors
    /// See [`get`](Client::get).
    pub async fn transact_get(&mut self, keys: Vec<String>) -> Result<Vec<Vec<i64>>, Unanswered> {
        let ticket = self.probe.call(self.id.session, || Op::TransactGet(keys.clone()));
        let lists = self.send(TransactGetItems { keys }).await?;
        self.probe.ret(ticket, || Returned::Read(lists.clone()));
        Ok(lists)
    }

    async fn send<T, R>(&mut self, request: R) -> Result<T, Unanswered>
    where
        R: Request<Reply = Result<T, Refusal>>,
    {
        let mut tries = Tries::start(self.retry);
        self.is_throttled = true;
        loop {
            let answer = rpc::call(&self.routers[self.next], &request, tries.reply()).await;
            self.is_throttled &= matches!(answer, Ok(Err(Refusal::Throttled)));
            match answer {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(Refusal::Throttled)) => {}
                Ok(Err(Refusal::Unavailable)) | Err(_) => self.next = (self.next + 1) % self.routers.len(),
            }
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }
}
