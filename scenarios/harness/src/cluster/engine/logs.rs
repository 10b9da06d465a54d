//! Sends and polls on append-only logs, with the generator and the checker of the workload `kafka`.
//!
//! A client needs no state: this module keeps its assignment and its positions, and each poll names its offset.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use stormglass_checker::ClientNames;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};

use super::availability::Task;
use super::generator::{Bias, Generator, Mix, Op, Shape};
use super::values::Values;
use crate::support::dice::Dice;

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

/// The generator of a run.
pub struct Logs {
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

impl Logs {
    /// Creates the generator for logs that are empty.
    pub fn new(values: Values) -> Logs {
        let mut generator = Generator::new(Shape::for_adapters(Mix::Kafka));
        generator.values = values;
        Logs { generator, acknowledged: [(0, BTreeSet::new())].into(), consumers: BTreeMap::new() }
    }

    /// Draws an operation of a client.
    pub fn next(&mut self, client: &str, random: u64, bias: Bias) -> LogOp {
        self.generator.bias = bias;
        let dice = &mut Dice(random);
        if !dice.percent(bias.read_percent.unwrap_or(50)) {
            let send = self.generator.send(dice);
            return self.send(send);
        }
        let consumer = self.consumers.entry(client.to_owned()).or_default();
        if consumer.assigned.is_empty() || dice.percent(20) {
            consumer.assigned = Vec::from_iter(self.generator.assignment(dice));
            consumer.polled.retain(|key, _| consumer.assigned.contains(key));
        }
        let key = dice.pick(&consumer.assigned).expect("an assignment has a key");
        LogOp::Poll { key, offset: consumer.position(key) }
    }

    fn send(&mut self, op: Op) -> LogOp {
        let Op::Send { key, message } = op else { unreachable!("{op:?} is no write of a log") };
        let key = key.parse().expect("generated keys are numbers");
        self.acknowledged.entry(key).or_default();
        LogOp::Send { key, value: message }
    }

    /// Returns the operation that a probe of the recovery asks for.
    pub fn probe(&mut self, task: &Task, random: u64) -> Option<LogOp> {
        match task {
            Task::Read => Some(LogOp::Poll { key: 0, offset: 0 }),
            _ => self.generator.probe(task, random).map(|send| self.send(send)),
        }
    }

    /// Notes the offsets in a reply.
    pub fn note_reply(&mut self, client: &str, op: LogOp, offsets: impl Iterator<Item = u64>) {
        match op {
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
    pub fn final_reads(&self) -> Vec<LogOp> {
        self.acknowledged.keys().map(|key| LogOp::Poll { key: *key, offset: 0 }).collect()
    }

    /// Returns the poll that follows a final one which has returned only a part of its log.
    pub fn continuation(&self, client: &str, poll: LogOp) -> Option<LogOp> {
        let LogOp::Poll { key, offset } = poll else { return None };
        let (next, last) = (self.consumers.get(client)?.position(key), *self.acknowledged.get(&key)?.last()?);
        (offset < next && next <= last).then_some(LogOp::Poll { key, offset: next })
    }

    /// Returns whether a client still lacks an acknowledged message of the log that it has just polled.
    pub fn is_behind(&self, client: &str, poll: LogOp) -> bool {
        let LogOp::Poll { key, .. } = poll else { return false };
        let polled = self.consumers.get(client).and_then(|consumer| consumer.polled.get(&key));
        polled.zip(self.acknowledged.get(&key)).is_some_and(|(polled, due)| !due.is_subset(polled))
    }
}

/// Converts a history to the form that the checker of `kafka` reads. An operation without a key has that form already.
///
/// A `send` has its message as its value, and the offset as its answer. A `poll` has its offset as its value, and pairs
/// `[offset, message]` as its answer.
pub fn for_checker(history: &[Operation]) -> Vec<Operation> {
    let name = |operation: &Operation| operation.key.as_ref().map(Value::to_json).unwrap_or_default();
    let names = BTreeSet::from_iter(history.iter().map(name));
    let mut positions = BTreeMap::<u64, BTreeMap<String, Value>>::new();
    let mut converted = Vec::new();
    for operation in history {
        if operation.key.is_none() {
            converted.push(operation.clone());
            continue;
        }
        let (Operation { client, f, value, call, .. }, log) = (operation, name(operation));
        let step = |arguments: &[Value]| {
            Value::List(vec![Value::List([&[Value::Text(f.clone())], arguments].concat())])
        };
        let (key, mut next) = (Value::Text(log.clone()), operation.clone());
        (next.key, next.value) = (None, step(&[key.clone(), value.clone()]));
        match &mut next.outcome {
            Outcome::Ok { answer, .. } if f == "send" => {
                *answer = step(&[key, Value::List(vec![answer.clone(), value.clone()])]);
            }
            Outcome::Ok { answer, .. } => {
                let positions = positions.entry(*client).or_default();
                // An assignment without this log tells the checker that the client has moved on purpose.
                if positions.get(&log).is_some_and(|position| position != value) {
                    positions.remove(&log);
                    let others = names.iter().filter(|other| **other != log).cloned().map(Value::Text);
                    let assign = Operation::new(*client, "assign", Value::List(others.collect()), call - 1);
                    converted.push(assign.ok(call - 1, Value::Nil));
                }
                if let Some([Value::Int(last), _]) = answer.items().and_then(|pairs| pairs.last()?.items()) {
                    positions.insert(log, Value::Int(last.saturating_add(1)));
                }
                *answer = step(&[Value::Map(vec![(key, answer.clone())])]);
            }
            Outcome::Failed { .. } | Outcome::Unknown => {}
        }
        converted.push(next);
    }
    converted
}

/// Converts the result of [`for_checker`] to a history of sets, because the checker of `kafka` overlooks the loss of a
/// message that some poll has returned. The last of a client's final polls of a log reads all that these have returned.
/// Polls that do not name their offsets, as those of Maelstrom, stay as they are.
pub fn as_sets(history: &[Operation]) -> Vec<Operation> {
    fn step(value: &Value) -> Option<&[Value]> {
        value.items()?.first()?.items()
    }
    let mut sets = history.to_vec();
    // The position of each client's latest final poll that was answered.
    let mut latest = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        let Some([_, key, argument]) = step(&operation.value) else { continue };
        (sets[index].key, sets[index].value) = (Some(key.clone()), argument.clone());
        let Outcome::Ok { at, answer } = &operation.outcome else { continue };
        let mut read = Value::Nil;
        if let Some([_, Value::Map(logs)]) = step(answer).filter(|_| operation.is_final) {
            let mut messages = Vec::new();
            if let Some(earlier) =
                latest.insert(operation.client, index).filter(|_| *argument != Value::Int(0))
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

/// Returns the line of an operation that has the checker's form.
pub fn line(operation: &Operation, clients: &ClientNames) -> String {
    let Operation { f, value, call, is_final, .. } = operation;
    let (client, name, value) = (json!(clients.get(operation.client)), json!(f), value.to_json());
    let end = operation.answer().zip(operation.returned_at());
    let end = end
        .map(|(answer, at)| format!(r#","output":{},"return":{at}"#, answer.to_json()))
        .unwrap_or_default();
    format!(r#"{{"client":{client},"op":{name},"value":{value},"final":{is_final},"call":{call}{end}}}"#)
}
