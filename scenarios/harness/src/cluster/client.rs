//! The clients of a cluster test in Rust: each passes generated operations to the user's function.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::time::timeout;

use super::engine::generator::Bias;
use super::engine::{Adapter, Ending};
use super::workload::Started;
use crate::support::dice::Dice;
use crate::support::units::span;

/// The share of operations before which a client switches to the next server. A client that kept to a working server would
/// rarely meet one that has been deposed.
const SWITCH_PERCENT: u64 = 50;

/// Why an operation has no reply.
///
/// `?` converts any other error to [`OpError::Other`], so its outcome counts as unknown, which is always safe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpError {
    /// The operation has certainly had no effect, for example because the server is not the leader. The client tries it on
    /// the next server.
    Refused,
    /// The operation may have taken effect, or may still do so.
    Unknown,
    /// The same as `Unknown`, with a message for the report.
    Other(String),
}

impl<E: Display> From<E> for OpError {
    fn from(error: E) -> OpError {
        OpError::Other(error.to_string())
    }
}

pub(super) type Connect<C> = Box<dyn Fn(u64) -> LocalBoxFuture<'static, Result<C, OpError>>>;
pub(super) type Call<C, Op, Reply> = Box<dyn Fn(&mut C, Op) -> LocalBoxFuture<'_, Result<Reply, OpError>>>;

/// What the clients of a run share.
pub(super) struct Shared<C, Op, Reply> {
    pub(super) workload: Started<Op, Reply>,
    pub(super) connect: Connect<C>,
    pub(super) call: Call<C, Op, Reply>,
    /// The number of servers that clients talk to.
    pub(super) servers: u64,
}

pub(super) struct Client<C, Op, Reply> {
    shared: Rc<Shared<C, Op, Reply>>,
    name: String,
    /// The number of the server that it talks to, from 1.
    server: u64,
    /// The connections whose latest operation has succeeded, by server. In any other, a late reply could be taken for
    /// that of a later operation.
    connections: BTreeMap<u64, C>,
    /// Why its latest operation had no reply, if it had none.
    last_error: Rc<RefCell<Option<String>>>,
}

impl<C, Op: Clone, Reply> Client<C, Op, Reply> {
    /// Creates the client with this number, from 1. Clients begin at different servers.
    pub(super) fn new(shared: &Rc<Shared<C, Op, Reply>>, number: u64) -> Self {
        Client {
            shared: shared.clone(),
            name: format!("c{number}"),
            server: (number - 1) % shared.servers + 1,
            connections: BTreeMap::new(),
            last_error: Rc::default(),
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn last_error(&self) -> Rc<RefCell<Option<String>>> {
        self.last_error.clone()
    }

    fn move_on(&mut self) {
        self.server = self.server % self.shared.servers + 1;
    }

    fn note_error(&self, what: &str) {
        self.last_error.replace(Some(format!("server {} {what}", self.server)));
    }

    /// Tries the operation on the current server.
    async fn attempt(&mut self, op: &Op, limit: Duration) -> Result<Reply, Ending> {
        let shared = self.shared.clone();
        let mut connection = match self.connections.remove(&self.server) {
            Some(connection) => connection,
            None => {
                let connected = timeout(limit, (shared.connect)(self.server)).await;
                let connected = connected.unwrap_or_else(|_| Err("timed out".into()));
                connected.map_err(|error| {
                    let why =
                        if let OpError::Other(why) = error { format!(": {why}") } else { String::new() };
                    self.note_error(&format!("accepted no connection{why}"));
                    Ending::Failed
                })?
            }
        };
        let result = timeout(limit, (shared.call)(&mut connection, op.clone())).await;
        let (what, ending) = match result {
            Ok(Ok(reply)) => {
                self.connections.insert(self.server, connection);
                return Ok(reply);
            }
            Ok(Err(OpError::Refused)) => ("refused the operation".to_owned(), Ending::Failed),
            Ok(Err(OpError::Unknown)) => ("left the outcome unknown".to_owned(), Ending::Unknown),
            Ok(Err(OpError::Other(why))) => (format!("failed: {why}"), Ending::Unknown),
            Err(_) => (format!("did not reply within {}", span(limit)), Ending::Unknown),
        };
        self.note_error(&what);
        Err(ending)
    }
}

impl<C, Op: Clone, Reply> Adapter for Client<C, Op, Reply> {
    type Op = Op;

    fn next(&mut self, random: u64, bias: Bias) -> Op {
        if Dice(!random).percent(SWITCH_PERCENT) {
            self.move_on();
        }
        self.shared.workload.generator.borrow_mut().next(random, bias)
    }

    fn note_unknown(&mut self, _: &Op) {
        self.shared.workload.generator.borrow_mut().note_unknown();
    }

    fn final_reads(&self) -> Vec<Op> {
        self.shared.workload.generator.borrow().final_reads()
    }

    async fn perform(&mut self, op: &Op, limit: Duration) -> Ending {
        let shared = self.shared.clone();
        let call = shared.workload.journal.call(&self.name, op);
        for _ in 0..shared.servers {
            match self.attempt(op, limit).await {
                Ok(reply) => {
                    self.last_error.replace(None);
                    shared.workload.journal.answer(call, op, reply);
                    return Ending::Answered;
                }
                Err(Ending::Failed) => self.move_on(),
                Err(ending) => {
                    self.move_on();
                    return ending;
                }
            }
        }
        shared.workload.journal.fail(call);
        Ending::Failed
    }
}
