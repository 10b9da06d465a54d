//! The workload of transactions on lists.

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;

use super::codec::{Codec, UNSET, call};
use super::generator::Op;
use super::number;

/// A step of a transaction of [`Workload::transactions`](crate::cluster::Workload::transactions).
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum TxnOp {
    /// Reads a list, the oldest element first. A missing list is empty.
    Read {
        /// The key of the list.
        key: String,
    },
    /// Adds an element at the end of a list.
    Append {
        /// The key of the list.
        key: String,
        /// A number that no other step appends.
        element: u64,
    },
}

/// The reply to a transaction: one list for each of its reads.
type Lists = Vec<Vec<u64>>;

/// Converts a generated transaction, whose steps are `["append", key, element]` or `["r", key, null]`.
pub(crate) fn typed(op: Op) -> Vec<TxnOp> {
    let Op::Txn(steps) = op else { unreachable!("{op:?} is no transaction") };
    let step = |step: &serde_json::Value| match (format!("k{}", step[1]), step[2].as_u64()) {
        (key, Some(element)) => TxnOp::Append { key, element },
        (key, None) => TxnOp::Read { key },
    };
    steps.as_array().into_iter().flatten().map(step).collect()
}

pub(crate) struct TxnCodec;

impl Codec<Vec<TxnOp>, Lists> for TxnCodec {
    fn request(&self, steps: &Vec<TxnOp>) -> Operation {
        call("txn", encode(steps, None))
    }

    fn answered(&self, steps: &Vec<TxnOp>, lists: &Lists) -> Result<Operation, &'static str> {
        let reads = steps.iter().filter(|step| matches!(step, TxnOp::Read { .. })).count();
        if lists.len() != reads {
            return Err("one list for each read");
        }
        Ok(self.request(steps).ok(UNSET, encode(steps, Some(lists))))
    }

    fn describe(&self, steps: &Vec<TxnOp>, reply: Option<&Lists>) -> String {
        format!("txn {}", encode(steps, reply).to_json().replace('"', ""))
    }
}

/// Returns the steps as `[verb, key, value]`. Each read gets the next list of the reply, or nil if there is none.
fn encode(steps: &[TxnOp], reply: Option<&Lists>) -> Value {
    let mut lists =
        reply.into_iter().flatten().map(|list| Value::List(list.iter().copied().map(number).collect()));
    let step = |verb: &str, key: &String, value| {
        Value::List(vec![Value::Text(verb.into()), Value::Text(key.clone()), value])
    };
    let steps = steps.iter().map(|op| match op {
        TxnOp::Read { key } => step("r", key, lists.next().unwrap_or(Value::Nil)),
        TxnOp::Append { key, element } => step("append", key, number(*element)),
    });
    Value::List(steps.collect())
}
