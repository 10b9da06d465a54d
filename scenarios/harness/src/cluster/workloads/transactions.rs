//! The workload of transactions on lists.

use stormglass_checker::format::edn::Value;
use stormglass_checker::transactions::Isolation;
use stormglass_checker::workloads::Operation;

use super::codec::Codec;
use super::generator::{Mix, Op};
use super::{Encoded, Plain, number};
use crate::cluster::Workload;
use crate::history::{BuiltIn, Level, ModelName};

/// A step of a transaction of [`Workload::transactions`].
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

type Lists = Vec<Vec<u64>>;

impl Workload<Vec<TxnOp>, Vec<Vec<u64>>> {
    /// Creates transactions of up to four steps on lists that start empty, and checks them at an isolation
    /// [`Level`](crate::checker::transactions::Level). The reply has one list for each read, in their order. A
    /// transaction that has certainly aborted is [`Refused`](crate::cluster::OpError::Refused).
    pub fn transactions(level: impl Into<Isolation>) -> Self {
        let isolation = Some(level.into());
        let level =
            Level::all_of(ModelName::ListAppend).into_iter().find(|level| level.isolation() == isolation);
        let level = level.expect("each isolation level has a name");
        let generator = Encoded::new(Plain::new(Mix::ListAppend), typed);
        Workload::untyped(generator, TxnCodec, BuiltIn::Model(ModelName::ListAppend), level)
            .distinctive_values()
    }
}

fn typed(op: Op) -> Vec<TxnOp> {
    let Op::Txn(steps) = op else { unreachable!("{op:?} is no transaction") };
    let step = |step: &serde_json::Value| match (format!("k{}", step[1]), step[2].as_u64()) {
        (key, Some(element)) => TxnOp::Append { key, element },
        (key, None) => TxnOp::Read { key },
    };
    steps.as_array().into_iter().flatten().map(step).collect()
}

struct TxnCodec;

impl Codec<Vec<TxnOp>, Lists> for TxnCodec {
    fn request(&self, steps: &Vec<TxnOp>) -> Operation {
        Operation::new(0, "txn", encode(steps, &[]), 0)
    }

    fn answered(&self, steps: &Vec<TxnOp>, lists: &Lists) -> Result<Operation, &'static str> {
        let reads = steps.iter().filter(|step| matches!(step, TxnOp::Read { .. })).count();
        (lists.len() == reads)
            .then(|| self.request(steps).ok(0, encode(steps, lists)))
            .ok_or("one list for each read")
    }

    fn describe(&self, steps: &Vec<TxnOp>, reply: Option<&Lists>) -> String {
        format!("txn {}", encode(steps, reply.map_or(&[], Vec::as_slice)).to_json().replace('"', ""))
    }
}

fn encode(steps: &[TxnOp], lists: &[Vec<u64>]) -> Value {
    let mut lists = lists.iter().map(|list| Value::List(list.iter().copied().map(number).collect()));
    let step = |verb: &str, key: &String, value| {
        Value::List(vec![Value::Text(verb.into()), Value::Text(key.clone()), value])
    };
    let steps = steps.iter().map(|op| match op {
        TxnOp::Read { key } => step("r", key, lists.next().unwrap_or(Value::Nil)),
        TxnOp::Append { key, element } => step("append", key, number(*element)),
    });
    Value::List(steps.collect())
}
