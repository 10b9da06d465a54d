//! What a state machine gets, and what it answers with.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::time::Instant;

use super::checks::Entry;
use super::shelf::Shelf;
use crate::cluster::{KvOp, OpError};

/// An event to which a [state machine](crate::cluster::Cluster::machines) reacts.
#[derive(Clone, Debug)]
pub enum Input<Message> {
    /// The sender's number, and its message. Messages may be lost, late, repeated and out of order.
    Message(u64, Message),
    /// The name of a timer that has expired.
    Timer(&'static str),
    /// An operation of a client. It arrives at most once.
    Request(Request),
}

/// Stands for an operation of a client, in messages, records and logs. Any machine can [look it up](Io::op).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request(pub(super) usize);

impl Request {
    /// Encodes the request, for a library whose log entries are bytes.
    pub fn to_bytes(self) -> Vec<u8> {
        format!("request {}", self.0).into_bytes()
    }

    /// Decodes it. Returns `None` for other bytes, such as the empty entry of a new leader.
    pub fn from_bytes(bytes: &[u8]) -> Option<Request> {
        str::from_utf8(bytes).ok()?.strip_prefix("request ")?.parse().ok().map(Request)
    }
}

/// What a client has asked.
pub(super) struct Asked<Op, Reply> {
    pub(super) op: Op,
    /// Whether a machine has got it. The network may deliver it twice.
    pub(super) has_arrived: bool,
    pub(super) answer: Option<Result<Reply, OpError>>,
}

pub(super) enum Output<Message, Record, Reply> {
    Send(u64, Message),
    Write(Record),
    /// What was written must be durable before any later output but a write.
    Sync,
    Answer(Request, Result<Reply, OpError>),
    Commit(u64, Box<dyn Entry>),
    Then(Box<dyn FnOnce()>),
}

pub(super) struct PendingTimer {
    pub(super) at: Instant,
    pub(super) period: Option<Duration>,
}

/// Takes the outputs of a [state machine](crate::cluster::Cluster::machines). They happen in the order of the calls,
/// after each batch of inputs. The machine may crash between any two.
///
/// `Message` is what the machines send each other, and `Record` is what they save. `Op` and `Reply` are those of the workload.
pub struct Io<Message, Record, Op = KvOp, Reply = Option<String>> {
    id: u64,
    count: u64,
    saved: Vec<Record>,
    requests: Rc<Shelf<Asked<Op, Reply>>>,
    /// What [`apply`](Io::apply) has made of the log since this start.
    store: BTreeMap<String, String>,
    pub(super) timers: BTreeMap<&'static str, PendingTimer>,
    pub(super) outputs: Vec<Output<Message, Record, Reply>>,
}

impl<Message: Clone, Record: Clone, Op: Clone, Reply> Io<Message, Record, Op, Reply> {
    pub(super) fn new(
        id: u64,
        count: u64,
        saved: Vec<Record>,
        requests: Rc<Shelf<Asked<Op, Reply>>>,
    ) -> Self {
        Io {
            id,
            count,
            saved,
            requests,
            store: BTreeMap::new(),
            timers: BTreeMap::new(),
            outputs: Vec::new(),
        }
    }

    /// Returns the number of the machine.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the numbers of all machines.
    pub fn ids(&self) -> RangeInclusive<u64> {
        1..=self.count
    }

    /// Sends a message to the machine with the number `to`.
    ///
    /// # Panics
    /// If there is no such machine.
    #[track_caller]
    pub fn send(&mut self, to: u64, message: Message) {
        assert!(self.ids().contains(&to), "there is no machine {to}: their numbers are 1 to {}", self.count);
        self.outputs.push(Output::Send(to, message));
    }

    /// Sends a message to all other machines.
    pub fn broadcast(&mut self, message: Message) {
        let others = self.ids().filter(|to| *to != self.id);
        self.outputs.extend(others.map(|to| Output::Send(to, message.clone())));
    }

    /// Appends a record to the machine's journal, and syncs it. Later messages, replies and inputs wait until the disk
    /// has confirmed that. Of several records that a crash finds unconfirmed, only the first ones may survive.
    pub fn save(&mut self, record: Record) {
        self.outputs.extend([Output::Write(record), Output::Sync]);
    }

    /// Appends a record without a sync, so that a power loss may take it until the next [`save`](Io::save) is confirmed.
    pub fn write(&mut self, record: Record) {
        self.outputs.push(Output::Write(record));
    }

    /// Returns the records that the journal had at this start, the oldest first.
    pub fn saved(&self) -> Vec<Record> {
        self.saved.clone()
    }

    /// Starts a timer on the machine's own clock, in place of any with this name.
    pub fn set_timer(&mut self, name: &'static str, after: Duration) {
        self.timers.insert(name, PendingTimer { at: Instant::now() + after, period: None });
    }

    /// Starts a timer that repeats, in place of any with this name.
    ///
    /// # Panics
    /// If the `period` is zero.
    #[track_caller]
    pub fn set_interval(&mut self, name: &'static str, period: Duration) {
        assert!(
            !period.is_zero(),
            "the period of a timer must not be zero, or virtual time would never pass"
        );
        self.timers.insert(name, PendingTimer { at: Instant::now() + period, period: Some(period) });
    }

    /// Stops a timer, if it runs.
    pub fn cancel_timer(&mut self, name: &'static str) {
        self.timers.remove(name);
    }

    /// Returns the operation of a request.
    pub fn op(&self, request: Request) -> Op {
        self.requests.with(request.0, |asked| asked.op.clone())
    }

    /// Answers a request. This does nothing on any machine but the one that its client has asked, so every replica may call it.
    pub fn reply(&mut self, request: Request, reply: Reply) {
        self.outputs.push(Output::Answer(request, Ok(reply)));
    }

    /// Answers that a request will never have an effect, for example because the machine does not lead. Its client
    /// tries the next machine.
    pub fn refuse(&mut self, request: Request) {
        self.outputs.push(Output::Answer(request, Err(OpError::Refused)));
    }

    /// Reports that `entry` is committed at an index of a replicated log. The run fails if any machine ever commits
    /// another one there.
    pub fn commit(&mut self, index: u64, entry: impl PartialEq + Debug + 'static) {
        self.outputs.push(Output::Commit(index, Box::new(entry)));
    }

    pub(super) fn then(&mut self, act: Box<dyn FnOnce()>) {
        self.outputs.push(Output::Then(act));
    }
}

impl<Message: Clone, Record: Clone> Io<Message, Record> {
    /// [Commits](Io::commit) an entry, performs its request on the machine's copy of a key-value store, and replies.
    /// That copy is empty at every start, so pass the whole log again.
    pub fn apply(&mut self, index: u64, request: Option<Request>) {
        self.commit(index, request);
        let Some(request) = request else { return };
        let value = match self.op(request) {
            KvOp::Get { key } => self.store.get(&key).cloned(),
            KvOp::Put { key, value } => self.store.insert(key, value).and(None),
        };
        self.reply(request, value);
    }
}
