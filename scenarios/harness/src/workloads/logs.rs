//! Sends and polls on append-only logs, with the generator and the checker of the workload `kafka`.
//!
//! A client needs no state: this module tracks which logs it polls and how far it has read, and each poll names its
//! offset.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::CollectByInsert;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};

use super::codec::Codec;
use super::generator::{Bias, Generator, GeneratorConfig, Op, OpMix};
use super::values::Values;
use super::{Generate, number};
use crate::history::line::has_output;
use crate::recovery::ProbeOp;
use crate::support::SmallRng;

/// An operation of [`Workload::logs`](crate::cluster::Workload::logs).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum LogOp {
    /// Adds a message to a log. The reply is that message with its offset.
    Send {
        /// The number of the log.
        key: u64,
        /// A number that no other operation sends.
        value: u64,
    },
    /// Reads a log. The reply is any number of its next messages, the oldest first.
    Poll {
        /// The number of the log, which may not exist yet.
        key: u64,
        /// The least offset to return.
        offset: u64,
    },
}

/// A message in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Message {
    /// Its position, such as an index or a revision. Offsets grow, and may have gaps.
    pub offset: u64,
    /// What was sent.
    pub value: u64,
}

/// A generator of sends and polls, which tracks the offsets in their replies.
pub struct LogGenerator {
    generator: Generator,
    /// For each log to which a send was generated, the offsets that were acknowledged.
    acknowledged: BTreeMap<u64, BTreeSet<u64>>,
    consumers: BTreeMap<String, Consumer>,
}

#[derive(Default)]
struct Consumer {
    assigned: Vec<u64>,
    /// For each log, the offsets that were polled since the latest poll from its beginning.
    polled: BTreeMap<u64, BTreeSet<u64>>,
}

impl Consumer {
    fn position(&self, key: u64) -> u64 {
        self.polled.get(&key).and_then(BTreeSet::last).map_or(0, |last| last.saturating_add(1))
    }
}

impl LogGenerator {
    /// Creates the generator for logs that are empty.
    pub fn new(values: Values) -> Self {
        let mut generator = Generator::new(GeneratorConfig::for_adapters(OpMix::Kafka));
        generator.values = values;
        Self {
            generator,
            acknowledged: std::iter::once((0, BTreeSet::new())).collect_by_insert(),
            consumers: BTreeMap::new(),
        }
    }

    fn send(&mut self, op: Op) -> LogOp {
        let Op::Send { key, message } = op else { unreachable!("{op:?} is no write of a log") };
        let key = key.parse().expect("generated keys are numbers");
        self.acknowledged.entry(key).or_default();
        LogOp::Send { key, value: message }
    }
}

impl Generate<LogOp, Vec<Message>> for LogGenerator {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> LogOp {
        self.generator.bias = bias;
        let rng = &mut SmallRng(random);
        if !rng.percent(bias.read_percent.unwrap_or(50)) {
            let send = self.generator.send(rng);
            return self.send(send);
        }
        let consumer = self.consumers.entry(client.to_owned()).or_default();
        if consumer.assigned.is_empty() || rng.percent(20) {
            consumer.assigned = self.generator.assignment(rng).into_iter().collect();
            consumer.polled.retain(|key, _| consumer.assigned.contains(key));
        }
        let key = rng.pick(&consumer.assigned).expect("an assignment has a key");
        LogOp::Poll { key, offset: consumer.position(key) }
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<LogOp> {
        match task {
            ProbeOp::Read => Some(LogOp::Poll { key: 0, offset: 0 }),
            _ => self.generator.probe(task, random).map(|send| self.send(send)),
        }
    }

    fn note_reply(&mut self, client: &str, op: &LogOp, reply: &Vec<Message>) {
        let offsets = reply.iter().map(|message| message.offset);
        match *op {
            LogOp::Send { key, .. } => self.acknowledged.entry(key).or_default().extend(offsets),
            LogOp::Poll { key, offset } => {
                let polled =
                    self.consumers.entry(client.to_owned()).or_default().polled.entry(key).or_default();
                polled.retain(|earlier| *earlier < offset);
                polled.extend(offsets);
            }
        }
    }

    /// Returns a poll from the beginning of each log.
    fn final_reads(&self) -> Vec<LogOp> {
        self.acknowledged.keys().map(|key| LogOp::Poll { key: *key, offset: 0 }).collect()
    }

    /// Returns the poll that follows a final one which has returned only a part of its log.
    fn continuation(&self, client: &str, poll: &LogOp) -> Option<LogOp> {
        let LogOp::Poll { key, offset } = *poll else { return None };
        let (next, last) = (self.consumers.get(client)?.position(key), *self.acknowledged.get(&key)?.last()?);
        (offset < next && next <= last).then_some(LogOp::Poll { key, offset: next })
    }

    /// Returns whether a client still lacks an acknowledged message of the log that it has just polled.
    fn is_behind(&self, client: &str, poll: &LogOp) -> bool {
        let LogOp::Poll { key, .. } = *poll else { return false };
        let polled = self.consumers.get(client).and_then(|consumer| consumer.polled.get(&key));
        polled.zip(self.acknowledged.get(&key)).is_some_and(|(polled, due)| !due.is_subset(polled))
    }
}

pub(crate) struct LogCodec;

// The zeros stand for the client and the times, which the recorder fills in.
impl Codec<LogOp, Vec<Message>> for LogCodec {
    fn request(&self, op: &LogOp) -> Operation {
        let (LogOp::Send { key, value } | LogOp::Poll { key, offset: value }) = *op;
        let name = if let LogOp::Send { .. } = op { "send" } else { "poll" };
        let mut operation = Operation::new(0, name, number(value), 0);
        operation.key = Some(number(key));
        operation
    }

    fn answered(&self, op: &LogOp, reply: &Vec<Message>) -> Result<Operation, &'static str> {
        let answer = match (op, &reply[..]) {
            (LogOp::Send { value, .. }, [sent]) if sent.value == *value => number(sent.offset),
            (LogOp::Send { .. }, _) => return Err("that one message with its offset"),
            (LogOp::Poll { .. }, found) => pairs(found),
        };
        Some(self.request(op).ok(0, answer))
            .filter(|op| messages(op).is_ok())
            .ok_or("messages with offsets below 2^63")
    }

    fn describe(&self, op: &LogOp, reply: Option<&Vec<Message>>) -> String {
        let reply = reply.map(|messages| format!(" = {}", pairs(messages))).unwrap_or_default();
        match op {
            LogOp::Send { key, value } => format!("send {value} to {key}{reply}"),
            LogOp::Poll { key, offset } => format!("poll {key} from {offset}{reply}"),
        }
    }
}

fn pairs(messages: &[Message]) -> Value {
    Value::List(
        messages
            .iter()
            .map(|message| Value::List(vec![number(message.offset), number(message.value)]))
            .collect(),
    )
}

/// Returns whether an operation has the form of this module, and not that of Jepsen. A `send` has its message as its
/// value, and the offset as its answer. A `poll` has its offset as its value, and pairs `[offset, message]` as its
/// answer.
pub(crate) fn names_its_log(operation: &Operation) -> bool {
    operation.key.is_some()
        && matches!(operation.value, Value::Int(_))
        && matches!(&*operation.f, "send" | "poll")
}

/// Returns the messages in the answer to such an operation, or else what the answer lacks.
pub fn messages(operation: &Operation) -> Result<Vec<Message>, &'static str> {
    let message = |offset: &Value, value: &Value| {
        let (Value::Int(offset @ 0..), Value::Int(_) | Value::Number(_)) = (offset, value) else {
            return None;
        };
        // The checker reports a number that no client can have sent.
        Some(Message { offset: *offset as u64, value: value.text()?.parse().unwrap_or(u64::MAX) })
    };
    let of_pair =
        |pair: &Value| if let [offset, value] = pair.items()? { message(offset, value) } else { None };
    match operation.answer().unwrap_or(&Value::Nil) {
        offset if operation.f == "send" => Ok(vec![
            message(offset, &operation.value).ok_or("expected \"output\", the offset as a number from 0")?,
        ]),
        // Go prints an empty list like this.
        Value::Nil if has_output(operation) => Ok(Vec::new()),
        pairs => pairs
            .items()
            .and_then(|pairs| pairs.iter().map(of_pair).collect())
            .ok_or("expected \"output\", a list of pairs of numbers: [[offset, value]]"),
    }
}

/// Converts a history to the form of Jepsen, which the checker of `kafka` reads.
pub(crate) fn for_checker(history: &[Operation]) -> Cow<'_, [Operation]> {
    let mut converted = Cow::Borrowed(history);
    for (index, Operation { f: name, key, value, .. }) in
        history.iter().enumerate().filter(|(_, op)| names_its_log(op))
    {
        let micro_operation = |arguments: &[Value]| {
            Value::List(vec![Value::List([&[Value::Text(name.clone())], arguments].concat())])
        };
        let log = Value::Text(key.as_ref().map(Value::to_json).unwrap_or_default());
        let operation = &mut converted.to_mut()[index];
        operation.key = None;
        operation.details = None;
        operation.value = micro_operation(&[log.clone(), value.clone()]);
        if let Outcome::Ok { answer, .. } = &mut operation.outcome {
            *answer = match &**name {
                "send" => micro_operation(&[log, Value::List(vec![answer.clone(), value.clone()])]),
                _ => micro_operation(&[Value::Map(vec![(log, answer.clone())])]),
            };
        }
    }
    converted
}

/// Converts the result of [`for_checker`] to a history of sets, because the checker of `kafka` overlooks the loss of a
/// message that some poll has returned. A client's final polls of one log are merged into one read of the set. Polls
/// that do not name their offsets, as those of Maelstrom, stay as they are.
pub(crate) fn as_sets(history: &[Operation]) -> Vec<Operation> {
    fn only_action(value: &Value) -> Option<&[Value]> {
        value.items()?.first()?.items()
    }
    let mut sets = history.to_vec();
    // The position of each client's latest final poll that was answered.
    let mut latest = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        let Some([_, key, argument]) = only_action(&operation.value) else { continue };
        (sets[index].key, sets[index].value) = (Some(key.clone()), argument.clone());
        let Outcome::Ok { at, answer } = &operation.outcome else { continue };
        let mut read = Value::Nil;
        if let Some([_, Value::Map(logs)]) = only_action(answer)
            && operation.is_final
        {
            let mut messages = Vec::new();
            // A poll from a later offset continues the previous one, which then no longer counts as a read.
            if let Some(earlier) = latest.insert(operation.client, index)
                && *argument != Value::Int(0)
            {
                messages.extend_from_slice(sets[earlier].answer().and_then(Value::items).unwrap_or_default());
                sets[earlier].f.clone_from(&operation.f);
            }
            let pairs = logs.iter().filter_map(|(_, pairs)| pairs.items()).flatten();
            messages.extend(pairs.filter_map(|pair| pair.items()?.last().cloned()));
            (sets[index].f, sets[index].value) = ("read".to_owned(), Value::Nil);
            read = Value::List(messages);
        }
        sets[index].outcome = Outcome::Ok { at: *at, answer: read };
    }
    sets
}
