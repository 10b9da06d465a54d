//! The client: enters the critical section for each operation, and reads and writes the resource there.

use std::time::Duration;

use stormglass_base::objects::Update;
use stormglass_base::retry::{self, Retry, Tries, Unanswered};
use stormglass_sim::net::rpc;
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::time::sleep;

use crate::message::{Acquire, Change, Fenced, FencingToken, Leave, Read, Write, WriteId};
use crate::spec::{Op, Probe};

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Client {
    members: Vec<String>,
    /// The index of the member at which this client enters.
    member: usize,
    resource: String,
    last: WriteId,
    retry: Retry,
    /// The time between reading and writing.
    think: Duration,
    probe: Probe,
}

/// Why an operation in the critical section has ended early.
enum Failure {
    /// The time limit has ended.
    Unanswered,
    /// A client with this token has entered later.
    Refused(FencingToken),
}

impl Client {
    /// Creates a client of these members and this resource, "name:port". It enters at one of the members, until that does not answer.
    ///
    /// # Panics
    /// Panics if there are no members.
    pub fn new(members: Vec<String>, resource: String, retry: Retry, probe: Probe) -> Client {
        let (member, last) =
            (below(members.len() as u64) as usize, WriteId { session: random_u64(), number: 0 });
        Client { members, member, resource, last, retry, think: Duration::ZERO, probe }
    }

    /// Lets the client think for this time in the critical section, between reading and writing.
    #[must_use]
    pub fn thinking(mut self, think: Duration) -> Client {
        self.think = think;
        self
    }

    /// Returns a value, `None` if it does not exist.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&mut self, key: &str) -> Result<Option<String>, Unanswered> {
        let ticket = self.probe.call(self.last.session, || Op::Get(key.to_owned()));
        let mut tries = Tries::start(self.retry);
        loop {
            let token = self.enter(&mut tries).await?;
            let read = self.read(token, key).await;
            self.leave(&read).await;
            match read {
                Ok(found) => {
                    self.probe.ret(ticket, || found.clone());
                    return Ok(found);
                }
                Err(Failure::Unanswered) => return Err(Unanswered),
                Err(Failure::Refused(_)) if tries.pause().await => {}
                Err(Failure::Refused(_)) => return Err(Unanswered),
            }
        }
    }

    /// Changes a value, once.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]), or when another client has entered before the reply to the write. The value may
    /// then be changed or not.
    pub async fn update(&mut self, key: &str, change: Change) -> Result<(), Unanswered> {
        let update = Update { id: self.last, key: key.to_owned(), change: change.clone() };
        let ticket = self.probe.call(self.last.session, || Op::Update(update));
        let mut tries = Tries::start(self.retry);
        loop {
            let token = self.enter(&mut tries).await?;
            let read = self.read(token, key).await;
            let Ok(found) = read else {
                self.leave(&read).await;
                // Nothing was written.
                if matches!(read, Err(Failure::Refused(_))) && tries.pause().await {
                    continue;
                }
                return Err(Unanswered);
            };
            if !self.think.is_zero() {
                sleep(self.think).await;
            }
            let value = match &change {
                Change::Put(value) => value.clone(),
                Change::Append(value) => found.unwrap_or_default() + value,
            };
            let written = self.call(Write { token, key: key.to_owned(), value }).await;
            self.leave(&written).await;
            // An earlier copy of a refused write may have been executed.
            written.map_err(|_| Unanswered)?;
            self.probe.ret(ticket, || None);
            return Ok(());
        }
    }

    /// Enters the critical section.
    async fn enter(&mut self, tries: &mut Tries) -> Result<FencingToken, Unanswered> {
        self.last.number += 1;
        let acquire = Acquire(self.last);
        loop {
            match rpc::call(self.members[self.member].as_str(), &acquire, 2 * tries.reply()).await {
                Ok(Some(token)) => return Ok(token),
                Ok(None) if !tries.are_over() => {}
                Ok(None) => {
                    self.leave(&Ok(())).await;
                    return Err(Unanswered);
                }
                Err(_) => {
                    self.member = (self.member + 1) % self.members.len();
                    if !tries.pause().await {
                        return Err(Unanswered);
                    }
                }
            }
        }
    }

    /// Leaves the critical section. If the member does not learn of it, it ends the turn itself after a while.
    async fn leave<T>(&self, result: &Result<T, Failure>) {
        let refused = if let Err(Failure::Refused(token)) = result { Some(*token) } else { None };
        let leave = Leave { id: self.last, refused };
        _ = rpc::call(self.members[self.member].as_str(), &leave, self.retry.reply).await;
    }

    async fn read(&self, token: FencingToken, key: &str) -> Result<Option<String>, Failure> {
        self.call(Read { token, key: key.to_owned() }).await
    }

    /// Sends a request to the resource until it is answered.
    async fn call<R, T>(&self, request: R) -> Result<T, Failure>
    where
        R: rpc::Request<Reply = Fenced<T>>,
    {
        let reply = retry::call(&self.resource, request, self.retry, |_| ()).await;
        reply.map_err(|_| Failure::Unanswered)?.map_err(Failure::Refused)
    }
}
