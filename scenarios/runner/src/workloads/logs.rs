//! Sends and polls on append-only logs, with the generator and the checker of the workload `kafka`.
//!
//! A client needs no state: this module tracks which logs it polls and how far it has read, and each poll names its
//! offset. The operations are recorded as they are, and `for_checker` converts them to Jepsen's form.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::CollectByInsert;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};

use super::codec::{Codec, UNSET, call};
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

/// What one client polls.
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
        // Log 0 is read back even if nothing is sent.
        let acknowledged = std::iter::once((0, BTreeSet::new())).collect_by_insert();
        Self { generator, acknowledged, consumers: BTreeMap::new() }
    }

    /// Converts a generated send, and notes its log for the final reads.
    fn track_send(&mut self, op: Op) -> LogOp {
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
            return self.track_send(send);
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
            _ => self.generator.probe(task, random).map(|send| self.track_send(send)),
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
        let next = self.consumers.get(client)?.position(key);
        let last = *self.acknowledged.get(&key)?.last()?;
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

impl Codec<LogOp, Vec<Message>> for LogCodec {
    fn request(&self, op: &LogOp) -> Operation {
        let (mut operation, key) = match *op {
            LogOp::Send { key, value } => (call("send", number(value)), key),
            LogOp::Poll { key, offset } => (call("poll", number(offset)), key),
        };
        operation.key = Some(number(key));
        operation
    }

    fn answered(&self, op: &LogOp, reply: &Vec<Message>) -> Result<Operation, &'static str> {
        let answer = match (op, &reply[..]) {
            (LogOp::Send { value, .. }, [sent]) if sent.value == *value => number(sent.offset),
            (LogOp::Send { .. }, _) => return Err("that one message with its offset"),
            (LogOp::Poll { .. }, found) => pairs(found),
        };
        let operation = self.request(op).ok(UNSET, answer);
        if messages(&operation).is_ok() { Ok(operation) } else { Err("messages with offsets below 2^63") }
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
    let pair = |message: &Message| Value::List(vec![number(message.offset), number(message.value)]);
    Value::List(messages.iter().map(pair).collect())
}

/// Returns whether an operation has this module's form, not Jepsen's. The value of a `send` is its message, and its
/// answer the offset. The value of a `poll` is its offset, and its answer has pairs `[offset, message]`.
pub(crate) fn has_log_key(operation: &Operation) -> bool {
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
        offset if operation.f == "send" => {
            let sent = message(offset, &operation.value);
            Ok(vec![sent.ok_or("expected \"output\", the offset as a number from 0")?])
        }
        // Go prints an empty list like this.
        Value::Nil if has_output(operation) => Ok(Vec::new()),
        pairs => pairs
            .items()
            .and_then(|pairs| pairs.iter().map(of_pair).collect())
            .ok_or("expected \"output\", a list of pairs of numbers: [[offset, value]]"),
    }
}

/// Converts a history to Jepsen's lists of micro-operations, which the checker of `kafka` reads:
///
/// - `[["send", log, message]]` is answered with `[["send", log, [offset, message]]]`;
/// - `[["poll", log, offset]]` is answered with `[["poll", {log: pairs}]]`.
pub(crate) fn for_checker(history: &[Operation]) -> Cow<'_, [Operation]> {
    let mut converted = Cow::Borrowed(history);
    for (index, original) in history.iter().enumerate().filter(|(_, op)| has_log_key(op)) {
        let Operation { f: name, key, value, .. } = original;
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
    fn micro_operation(value: &Value) -> Option<&[Value]> {
        value.items()?.first()?.items()
    }
    let mut sets = history.to_vec();
    // The position of each client's latest final poll that was answered.
    let mut latest = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        let Some([_, key, argument]) = micro_operation(&operation.value) else { continue };
        sets[index].key = Some(key.clone());
        sets[index].value = argument.clone();
        let Outcome::Ok { at, answer } = &operation.outcome else { continue };
        let mut read = Value::Nil;
        if let Some([_, Value::Map(logs)]) = micro_operation(answer)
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
            sets[index].f = "read".to_owned();
            sets[index].value = Value::Nil;
            read = Value::List(messages);
        }
        sets[index].outcome = Outcome::Ok { at: *at, answer: read };
    }
    sets
}
