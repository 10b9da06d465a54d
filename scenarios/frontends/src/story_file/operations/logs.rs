//! The JSON of sends and polls, for adapters and for the checker.

use serde_json::{Value, json};
use stormglass_checker::ClientNames;
use stormglass_checker::workloads::Operation;
use stormglass_harness::cluster::LogOp;

use super::Fields;

pub(super) fn encode(op: LogOp) -> Value {
    match op {
        LogOp::Send { key, value } => json!({"op": "send", "key": key, "value": value}),
        LogOp::Poll { key, offset } => json!({"op": "poll", "key": key, "offset": offset}),
    }
}

pub(super) fn decode(operation: &Value) -> LogOp {
    let number = |name: &str| operation[name].as_u64().expect("the operation was generated");
    match operation.get("offset") {
        Some(_) => LogOp::Poll { key: number("key"), offset: number("offset") },
        None => LogOp::Send { key: number("key"), value: number("value") },
    }
}

/// Returns the offsets in an answer, or what it lacks.
pub(super) fn offsets(op: LogOp, answer: &Fields) -> Result<Vec<u64>, &'static str> {
    let offset = |value: &Value| value.as_u64().filter(|_| value.is_i64());
    let of_pair = |pair: &Value| match pair.as_array()?.as_slice() {
        [first, Value::Number(_)] => offset(first),
        _ => None,
    };
    match (op, answer.get("output")) {
        (LogOp::Send { .. }, output) => {
            Ok(vec![output.and_then(offset).ok_or("expected \"output\", the offset as a number from 0")?])
        }
        // Go prints an empty list like this.
        (LogOp::Poll { .. }, Some(Value::Null)) => Ok(Vec::new()),
        (LogOp::Poll { .. }, output) => output
            .and_then(|pairs| pairs.as_array()?.iter().map(of_pair).collect())
            .ok_or("expected \"output\", a list of pairs of numbers: [[offset, value]]"),
    }
}

/// Returns the line of an operation that has the checker's form.
pub(super) fn line(operation: &Operation, clients: &ClientNames) -> String {
    let Operation { f, value, call, is_final, .. } = operation;
    let (client, name, value) = (json!(clients.get(operation.client)), json!(f), value.to_json());
    let end = operation.answer().zip(operation.returned_at());
    let end = end
        .map(|(answer, at)| format!(r#","output":{},"return":{at}"#, answer.to_json()))
        .unwrap_or_default();
    format!(r#"{{"client":{client},"op":{name},"value":{value},"final":{is_final},"call":{call}{end}}}"#)
}
