//! Generates operations and encodes them as the JSON objects that adapters read.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stormglass_check::CheckSpec;
use stormglass_check::printed::Fields;
use stormglass_harness::cluster::{LogOp, StoreOp};
use stormglass_harness::internal::history::line;
use stormglass_harness::internal::recovery::ProbeOp;
use stormglass_harness::internal::workloads::generator::{Bias, Op, OpMix};
use stormglass_harness::internal::workloads::large_values::abbreviate;
use stormglass_harness::internal::workloads::logs::{LogGenerator, messages};
use stormglass_harness::internal::workloads::store::StoreGenerator;
use stormglass_harness::internal::workloads::values::Values;
use stormglass_harness::internal::workloads::{BasicGenerator, Generate, MappedGenerator};

use super::weights::Weights;
use crate::workloads::{Generated, Verbs, WORKLOADS};

/// The maximum number of keys that one transaction reads during the final reads.
const FINAL_TXN_LENGTH: usize = 20;

pub(crate) type Generator = Box<dyn Generate<Value, Fields> + Send>;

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

/// Creates the generator for a check. Only a simulated run leaves out some features of a store.
pub(crate) fn generator(
    check: &CheckSpec,
    weights: &Weights,
    is_simulated: bool,
) -> Result<Generator, String> {
    let Generated { mix, verbs, .. } = *workload_of(check)?;
    let values = weights.values.unwrap_or(Values::Distinctive);
    Ok(if let Some(features) = &weights.supports {
        let store = StoreGenerator::new(features.clone(), values);
        Box::new(MappedGenerator::new(
            if is_simulated { store } else { store.with_all_features() },
            encode_store,
        ))
    } else if mix == OpMix::Kafka {
        Box::new(JsonLogs(LogGenerator::new(values)))
    } else {
        let mut plain = BasicGenerator::new(mix);
        plain.final_txn_length = FINAL_TXN_LENGTH;
        plain.set_values(weights.values.unwrap_or(Values::Small));
        Box::new(MappedGenerator::new(plain, move |op| encode(op, verbs)))
    })
}

impl Weights {
    /// Returns the fields that the history has for a request.
    pub(crate) fn recorded_call(&self, request: &Value) -> Fields {
        self.shortened(fields_of(request))
    }

    /// Returns the fields that the history has for the reply to a request.
    pub(crate) fn recorded_end(&self, request: &Value, mut reply: Fields) -> Fields {
        if request["op"] == "send" || request["op"] == "poll" {
            reply.retain(|name, _| name == "output");
        }
        self.shortened(reply)
    }

    fn shortened(&self, mut fields: Fields) -> Fields {
        fields.values_mut().filter(|_| self.supports.is_some()).for_each(shorten);
        fields
    }
}

/// Returns the fields of a request, with the offset of a poll as its value.
fn fields_of(request: &Value) -> Fields {
    let mut fields = request.as_object().cloned().unwrap_or_default();
    let offset = fields.remove("offset");
    fields.extend(offset.map(|offset| ("value".to_owned(), offset)));
    fields
}

struct JsonLogs(LogGenerator);

impl Generate<Value, Fields> for JsonLogs {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> Value {
        encode_log(self.0.next(client, random, bias))
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<Value> {
        self.0.probe(task, random).map(encode_log)
    }

    fn note_reply(&mut self, client: &str, request: &Value, reply: &Fields) {
        let mut fields = fields_of(request);
        fields.extend(reply.clone());
        // The history refuses a reply of another form.
        if let Ok(messages) = messages(&line::answered(&fields)) {
            self.0.note_reply(client, &decode_log(request), &messages);
        }
    }

    fn final_reads(&self) -> Vec<Value> {
        self.0.final_reads().into_iter().map(encode_log).collect()
    }

    fn continuation(&self, client: &str, read: &Value) -> Option<Value> {
        self.0.continuation(client, &decode_log(read)).map(encode_log)
    }

    fn is_behind(&self, client: &str, read: &Value) -> bool {
        self.0.is_behind(client, &decode_log(read))
    }
}

fn encode_log(op: LogOp) -> Value {
    match op {
        LogOp::Send { key, value } => json!({"op": "send", "key": key, "value": value}),
        LogOp::Poll { key, offset } => json!({"op": "poll", "key": key, "offset": offset}),
    }
}

fn decode_log(operation: &Value) -> LogOp {
    let number = |name: &str| operation[name].as_u64().expect("the operation was generated");
    match operation.get("offset") {
        Some(_) => LogOp::Poll { key: number("key"), offset: number("offset") },
        None => LogOp::Send { key: number("key"), value: number("value") },
    }
}

fn encode_store(op: StoreOp<u64>) -> Value {
    match op {
        StoreOp::Get { key } => json!({"op": "get", "key": key}),
        StoreOp::Put { key, value } => json!({"op": "put", "key": key, "value": value}),
        StoreOp::Delete { key } => json!({"op": "delete", "key": key}),
        StoreOp::Cas { key, from, value } => json!({"op": "cas", "key": key, "from": from, "value": value}),
        StoreOp::Append { key, value } => json!({"op": "append", "key": key, "value": value}),
        StoreOp::Scan { from, to } => json!({"op": "scan", "from": from, "to": to}),
        StoreOp::Clear => json!({"op": "clear"}),
        other => unreachable!("{other:?} has no JSON"),
    }
}

/// Replaces the large values in a field with their short forms.
fn shorten(field: &mut Value) {
    match field {
        Value::String(text) => *text = abbreviate(text),
        Value::Array(items) => items.iter_mut().for_each(shorten),
        _ => {}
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
