//! The workloads that a cluster test in Rust gets without a model of its own. They use the generator of story files.

use stormglass_checker::models::append_list::{self, AppendList};
use stormglass_checker::models::kv::{self, Kv};

use super::engine::availability::Task;
use super::engine::generator::{Bias, Generator, Mix, Op, Shape};
use super::engine::values::Values;
use super::workload::{Generate, Workload};

/// The most keys that one transaction of the final reads has.
const FINAL_TXN_LENGTH: usize = 4;

/// The name of the only list in the history.
const LIST: &str = "list";

/// An operation of [`Workload::kv`]. Keys and values consist of letters and digits.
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
    pub(super) fn input(&self) -> kv::Input {
        match self {
            KvOp::Get { key } => kv::Input::get(key),
            KvOp::Put { key, value } => kv::Input::put(key, value),
        }
    }

    pub(super) fn output(&self, value: Option<String>) -> kv::Output {
        match self {
            KvOp::Get { .. } => kv::Output::value(value.as_deref()),
            KvOp::Put { .. } => kv::Output::Done,
        }
    }
}

/// An operation of [`Workload::list`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListOp {
    /// Reads the list. The reply has all its elements, the oldest first.
    Read,
    /// Adds an element at the end. Any `Ok` acknowledges it.
    Append {
        /// A number that no other operation appends.
        element: u64,
    },
}

impl Workload<KvOp, Option<String>> {
    /// Creates gets and puts on a key/value store that starts empty.
    ///
    /// Most operations compete for a few keys. Some keys are written only once, because an overwrite would hide a lost
    /// write. The final reads get every key that was written.
    pub fn kv() -> Self {
        let decode = |op| match op {
            Op::Get { key } => KvOp::Get { key: format!("k{key}") },
            Op::Write { key, value } => KvOp::Put { key: format!("k{key}"), value: value.to_string() },
            other => unreachable!("registers have no {other:?}"),
        };
        Workload::translated(Kv::default(), Decoded::new(Mix::Registers, decode), KvOp::input, KvOp::output)
    }
}

impl Workload<ListOp, Vec<u64>> {
    /// Returns a workload of appends and reads on one list that starts empty, such as a replicated log. It also
    /// detects an append that takes effect twice.
    pub fn list() -> Self {
        let decode = |op| match op {
            Op::Read => ListOp::Read,
            Op::AddElement(element) => ListOp::Append { element },
            other => unreachable!("a list has no {other:?}"),
        };
        let input = |op: &ListOp| match op {
            ListOp::Read => append_list::Input::Read { key: LIST.into() },
            ListOp::Append { element } => {
                append_list::Input::Append { key: LIST.into(), value: element.to_string().into() }
            }
        };
        let output = |op: &ListOp, elements: Vec<u64>| match op {
            ListOp::Read => {
                append_list::Output::Elements(elements.iter().map(|it| it.to_string().into()).collect())
            }
            ListOp::Append { .. } => append_list::Output::Done,
        };
        Workload::translated(AppendList, Decoded::new(Mix::Set, decode), input, output)
    }
}

/// The shared generator, with its operations converted to those of one workload.
pub(super) struct Decoded<T> {
    generator: Generator,
    decode: fn(Op) -> T,
}

impl<T> Decoded<T> {
    pub(super) fn new(mix: Mix, decode: fn(Op) -> T) -> Self {
        Decoded { generator: Generator::new(Shape::for_adapters(mix)), decode }
    }
}

impl<T, Reply> Generate<T, Reply> for Decoded<T> {
    fn set_values(&mut self, values: Values) {
        self.generator.values = values;
    }

    fn next(&mut self, _: &str, random: u64, bias: Bias) -> T {
        self.generator.bias = bias;
        (self.decode)(self.generator.next(0, random))
    }

    fn probe(&mut self, task: &Task, random: u64) -> Option<T> {
        let task = match task {
            Task::WriteKey(key) => key.strip_prefix('k').map_or(Task::Write, |it| Task::WriteKey(it.into())),
            other => other.clone(),
        };
        self.generator.probe(&task, random).map(self.decode)
    }

    fn note_unknown(&mut self) {
        self.generator.unknown(0);
    }

    fn final_reads(&self) -> Vec<T> {
        self.generator.final_reads(FINAL_TXN_LENGTH).into_iter().map(self.decode).collect()
    }
}
