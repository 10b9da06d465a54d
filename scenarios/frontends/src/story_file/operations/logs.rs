//! The JSON of sends and polls for adapters.

use std::collections::BTreeSet;

use serde_json::{Value, json};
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

/// Names a polled message whose send has failed. The checker gets no line for that send, and calls it never sent.
pub(super) fn remark_on_failed_sends(history: &[Operation]) -> Option<String> {
    let failed = BTreeSet::from_iter(
        history.iter().filter(|it| it.f == "send" && it.has_failed()).map(|it| it.value.to_json()),
    );
    let pairs = history.iter().filter_map(|poll| poll.answer()?.items()).flatten();
    let message =
        pairs.filter_map(|pair| Some(pair.items()?.last()?.to_json())).find(|it| failed.contains(it))?;
    Some(format!("{message} was sent, but its adapter answered that the send had no effect"))
}
