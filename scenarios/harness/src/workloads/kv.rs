//! The workload of gets and puts: its operations, and their conversion for the history and the checker.

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::kv::{self, Kv};
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Model, Returned};

use super::codec::{Codec, UNSET, call_on_key};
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
            KvOp::Get { key } => call_on_key("get", key, Value::Nil),
            KvOp::Put { key, value } => call_on_key("put", key, Value::Text(value.clone())),
        }
    }

    fn answered(&self, op: &KvOp, reply: &Option<String>) -> Result<Operation, &'static str> {
        let found = if matches!(op, KvOp::Get { .. }) { reply.clone() } else { None };
        Ok(self.request(op).ok(UNSET, found.map_or(Value::Nil, Value::Text)))
    }

    fn describe(&self, op: &KvOp, reply: Option<&Option<String>>) -> String {
        let (input, output) = match op {
            KvOp::Get { key } => {
                (kv::Input::get(key), reply.map(|value| kv::Output::value(value.as_deref())))
            }
            KvOp::Put { key, value } => (kv::Input::put(key, value), reply.map(|_| kv::Output::Done)),
        };
        Kv::default().describe(&input, output.as_ref()).to_string()
    }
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
