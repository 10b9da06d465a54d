//! The workload of gets and puts: its operations, and their conversion for the history and the checker.

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::kv::{self, Kv};
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Model, Returned};

use super::codec::{Codec, UNSET, call_on_key};
use super::generator::{Bias, Op, OpMix};
use super::values::Values;
use super::{BasicGenerator, Generate, MappedGenerator};
use crate::history::access::{canonical, is_refusal};
use crate::recovery::ProbeOp;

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

/// A wrapper that maps the keys `k0`, `k1` and so on of a generator to the first `count` of them.
pub(crate) struct FewKeys {
    pub(crate) generator: Box<dyn Generate<KvOp, Option<String>>>,
    pub(crate) count: u64,
}

impl FewKeys {
    fn fold(&self, mut op: KvOp) -> KvOp {
        let (KvOp::Get { key } | KvOp::Put { key, .. }) = &mut op;
        if let Some(number) = key.strip_prefix('k').and_then(|digits| digits.parse::<u64>().ok()) {
            *key = format!("k{}", number % self.count);
        }
        op
    }
}

impl Generate<KvOp, Option<String>> for FewKeys {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> KvOp {
        let op = self.generator.next(client, random, bias);
        self.fold(op)
    }

    fn set_values(&mut self, values: Values) {
        self.generator.set_values(values);
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<KvOp> {
        self.generator.probe(task, random).map(|op| self.fold(op))
    }

    fn note_unknown(&mut self) {
        self.generator.note_unknown();
    }

    fn final_reads(&self) -> Vec<KvOp> {
        let mut reads = Vec::new();
        for read in self.generator.final_reads().into_iter().map(|op| self.fold(op)) {
            if !reads.contains(&read) {
                reads.push(read);
            }
        }
        reads
    }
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
