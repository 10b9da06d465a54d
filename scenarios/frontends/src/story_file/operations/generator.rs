//! Generates operations and encodes them as the JSON objects that adapters read.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::weights::{Form, Weights};
use super::{Fields, Line, Role, logs, store};
use crate::workloads::{Generated, Verbs, WORKLOADS};
use stormglass_check::CheckSpec;
use stormglass_harness::internal::cluster::availability::Task;
use stormglass_harness::internal::cluster::generator::{self, Bias, Op, Shape};
use stormglass_harness::internal::cluster::logs::Logs;
use stormglass_harness::internal::cluster::store::Store;
use stormglass_harness::internal::cluster::values::Values;

/// The maximum number of keys that one transaction reads during the final reads.
const FINAL_TXN_LENGTH: usize = 20;

pub(crate) enum Generator {
    Plain { drawn: generator::Generator, verbs: Verbs },
    Store(Store),
    Logs(Logs),
}

/// Returns the workload that adapters get for a check.
pub(crate) fn workload_of(check: &CheckSpec) -> Result<&'static Generated, String> {
    check.built_in().and_then(Generated::of).ok_or_else(|| {
        let known: BTreeSet<String> = WORKLOADS.iter().map(|workload| workload.checker.name()).collect();
        format!(
            "operations are only generated for {}; for this check use `run`, and print them",
            Vec::from_iter(known).join(", ")
        )
    })
}

impl Generator {
    pub(crate) fn new(check: &CheckSpec, weights: &Weights) -> Result<Generator, String> {
        let Generated { mix, verbs, .. } = *workload_of(check)?;
        let values = weights.values.unwrap_or(if weights.form == Form::Plain {
            Values::Small
        } else {
            Values::Distinctive
        });
        Ok(match weights.form {
            Form::Store => Generator::Store(Store::new(weights.supports.clone(), values)),
            Form::Logs => Generator::Logs(Logs::new(values)),
            Form::Plain => {
                let mut drawn = generator::Generator::new(Shape::for_adapters(mix));
                drawn.values = values;
                Generator::Plain { drawn, verbs }
            }
        })
    }

    /// Draws an operation. Only those of logs depend on the `client`.
    pub(crate) fn next(&mut self, client: &str, random: u64, bias: Bias) -> Value {
        match self {
            Generator::Plain { drawn, verbs } => {
                drawn.bias = bias;
                encode(drawn.next(0, random), *verbs)
            }
            Generator::Store(drawn) => store::encode(drawn.next(random, bias)),
            Generator::Logs(drawn) => logs::encode(drawn.next(client, random, bias)),
        }
    }

    /// Returns the operation that a probe of the recovery asks for.
    pub(crate) fn probe(&mut self, task: &Task, random: u64) -> Option<Value> {
        match self {
            Generator::Plain { drawn, verbs } => drawn.probe(task, random).map(|op| encode(op, *verbs)),
            Generator::Store(drawn) => drawn.probe(task, random).map(store::encode),
            Generator::Logs(drawn) => drawn.probe(task, random).map(logs::encode),
        }
    }

    /// Notes that an operation has an unknown outcome.
    pub(crate) fn unknown(&mut self) {
        match self {
            Generator::Plain { drawn, .. } => drawn.unknown(0),
            Generator::Store(drawn) => drawn.note_unknown(),
            Generator::Logs(_) => {}
        }
    }

    /// Returns the operations that each adapter gets after the recovery.
    pub(crate) fn final_reads(&self) -> Vec<Value> {
        match self {
            Generator::Plain { drawn, verbs } => {
                drawn.final_reads(FINAL_TXN_LENGTH).into_iter().map(|op| encode(op, *verbs)).collect()
            }
            Generator::Store(drawn) => drawn.final_reads().into_iter().map(store::encode).collect(),
            Generator::Logs(drawn) => drawn.final_reads().into_iter().map(logs::encode).collect(),
        }
    }

    /// Returns the fields that the history has for a call.
    pub(crate) fn recorded_call(&self, operation: &Value) -> Fields {
        let mut fields = operation.as_object().cloned().unwrap_or_default();
        match self {
            Generator::Plain { .. } => {}
            Generator::Store(_) => fields.values_mut().for_each(store::shorten),
            Generator::Logs(_) => {
                let offset = fields.remove("offset");
                fields.extend(offset.map(|offset| ("value".to_owned(), offset)));
            }
        }
        fields
    }

    /// Notes the line with which a client has ended an operation, and returns the fields that the history has for it.
    pub(crate) fn recorded_end(
        &mut self,
        client: &str,
        operation: &Value,
        line: Line,
    ) -> Result<Fields, String> {
        let Line { role, mut fields, .. } = line;
        match self {
            Generator::Plain { .. } => {}
            Generator::Store(_) => fields.values_mut().for_each(store::shorten),
            Generator::Logs(drawn) => {
                fields.retain(|name, _| name == "output");
                if role == Role::Answer {
                    let op = logs::decode(operation);
                    drawn.note_reply(client, op, logs::offsets(op, &fields)?.into_iter());
                }
            }
        }
        Ok(fields)
    }

    /// Returns the read that continues a final one, if that has returned only a part of the data.
    pub(crate) fn continuation(&self, client: &str, read: &Value) -> Option<Value> {
        let Generator::Logs(drawn) = self else { return None };
        drawn.continuation(client, logs::decode(read)).map(logs::encode)
    }

    /// Returns whether a final read and its continuations lack an acknowledged write.
    pub(crate) fn is_behind(&self, client: &str, read: &Value) -> bool {
        matches!(self, Generator::Logs(drawn) if drawn.is_behind(client, logs::decode(read)))
    }
}

fn encode(op: Op, verbs: Verbs) -> Value {
    let Verbs { read, write } = verbs;
    match op {
        Op::Read | Op::Generate => json!({"op": read}),
        Op::Get { key } => json!({"op": read, "key": key}),
        Op::Echo(text) => json!({"op": read, "value": text}),
        Op::AddElement(value) | Op::Broadcast(value) => json!({"op": write, "value": value}),
        Op::AddDelta(value) => json!({"op": write, "value": value}),
        Op::Write { key, value } => json!({"op": write, "key": key, "value": value}),
        Op::Cas { key, from, to } => json!({"op": "cas", "key": key, "from": from, "value": to}),
        Op::Transfer { from, to, amount } => {
            json!({"op": write, "from": from, "to": to, "amount": amount})
        }
        Op::Txn(steps) => json!({"op": write, "txn": steps}),
        Op::Send { .. } | Op::Poll | Op::Assign(_) | Op::Crash => {
            unreachable!("logs have a generator of their own")
        }
    }
}
