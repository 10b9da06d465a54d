//! The workload of gets and puts: its operations, and their conversion for the history and the checker.

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::kv::{self, Kv};
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Model, Returned};

use super::codec::Codec;
use super::generator::{Op, OpMix};
use super::{BasicGenerator, MappedGenerator};
use crate::history::access::{canonical, is_refusal};

pub(crate) type KvOperation = stormglass_checker::Operation<kv::Input, kv::Output>;

/// An operation of [`Workload::kv`](crate::cluster::Workload::kv). Keys and values consist of letters and digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvOp {
    /// Reads a key. The reply is its value, or `None` if the key is missing.
    Get {
        /// The key.
        key: String,
    },
    /// Sets the value of a key. Any `Ok` acknowledges it.
    Put {
        /// The key.
        key: String,
        /// A value that no other operation writes.
        value: String,
    },
}

impl KvOp {
    fn input(&self) -> kv::Input {
        match self {
            KvOp::Get { key } => kv::Input::get(key),
            KvOp::Put { key, value } => kv::Input::put(key, value),
        }
    }

    fn output(&self, value: Option<String>) -> kv::Output {
        match self {
            KvOp::Get { .. } => kv::Output::value(value.as_deref()),
            KvOp::Put { .. } => kv::Output::Done,
        }
    }
}

pub(crate) fn generator() -> MappedGenerator<Op, KvOp> {
    MappedGenerator::new(BasicGenerator::new(OpMix::Registers), |op| match op {
        Op::Get { key } => KvOp::Get { key: format!("k{key}") },
        Op::Write { key, value } => KvOp::Put { key: format!("k{key}"), value: value.to_string() },
        other => unreachable!("registers have no {other:?}"),
    })
}

pub(crate) struct KvCodec;

impl Codec<KvOp, Option<String>> for KvCodec {
    fn request(&self, op: &KvOp) -> Operation {
        match op {
            KvOp::Get { key } => request("get", key, Value::Nil),
            KvOp::Put { key, value } => request("put", key, Value::Text(value.clone())),
        }
    }

    fn answered(&self, op: &KvOp, reply: &Option<String>) -> Result<Operation, &'static str> {
        let found = if matches!(op, KvOp::Get { .. }) { reply.clone() } else { None };
        // The recorder replaces the 0 with the time of the reply.
        Ok(self.request(op).ok(0, found.map_or(Value::Nil, Value::Text)))
    }

    fn describe(&self, op: &KvOp, reply: Option<&Option<String>>) -> String {
        Kv::default().describe(&op.input(), reply.map(|reply| op.output(reply.clone())).as_ref()).to_string()
    }
}

/// Creates an operation on one key. Its client and its time are 0 until it is recorded.
pub(super) fn request(name: &str, key: &str, value: Value) -> Operation {
    let mut operation = Operation::new(0, name, value, 0);
    operation.key = Some(Value::Text(key.to_owned()));
    operation
}

/// Converts a valid operation on one key for the model `kv`. The value that an append may return is left out.
pub(crate) fn for_model(operation: &Operation) -> KvOperation {
    let key = &operation.key.as_ref().map(canonical).unwrap_or_default();
    let value = &operation.value;
    let input = match (&*operation.f, value.items()) {
        ("get" | "read", _) => kv::Input::get(key),
        ("delete", _) => kv::Input::delete(key),
        ("append", _) => kv::Input::append(key, &canonical(value)),
        ("cas", Some([from, to])) => kv::Input::cas(key, from.text().as_deref(), &canonical(to)),
        _ => kv::Input::put(key, &canonical(value)),
    };
    let output = operation.answer().map(|answer| match input {
        kv::Input::Get { .. } => kv::Output::value(answer.text().as_deref()),
        kv::Input::Cas { .. } => kv::Output::Swapped(!is_refusal(operation)),
        _ => kv::Output::Done,
    });
    let returned = operation.returned_at().zip(output).map(|(at, output)| Returned { at, output });
    KvOperation { client: operation.client, input, call: operation.call, returned }
}
