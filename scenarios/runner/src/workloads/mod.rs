//! The workloads that Stormglass generates. The file of a workload draws its operations, validates their replies, and
//! converts both for the checker. `generator` draws the basic operations on which the workloads build.

pub mod checking;
pub(crate) mod codec;
pub mod generator;
pub(crate) mod kv;
pub mod large_values;
pub(crate) mod list;
pub mod logs;
mod shape;
pub mod store;
pub(crate) mod transactions;
pub mod values;

use stormglass_checker::format::edn::Value;

use self::generator::{Bias, Generator, GeneratorConfig, ONLY_WORKER, OpMix};
use self::values::Values;
use crate::recovery::{OperationKind, ProbeOp};

/// A generator of operations, which all clients of a run share.
pub trait Generate<Op, Reply> {
    /// Draws the next operation of a client. `random` seeds all choices for this operation.
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> Op;

    /// Chooses between small and distinctive values to write. A generator with a fixed choice ignores it.
    fn set_values(&mut self, _: Values) {}

    /// Returns the operation that a probe of the recovery asks for, if the workload has one.
    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<Op>;

    /// Returns the kinds of operations besides those that `ProbeOp::Read` and `ProbeOp::Write` give.
    fn kinds(&self) -> Vec<OperationKind> {
        Vec::new()
    }

    /// Returns whether some seeds write large values.
    fn has_large_values(&self) -> bool {
        false
    }

    /// Notes that an operation has an unknown outcome, which makes the check of its key more expensive.
    fn note_unknown(&mut self) {}

    fn note_reply(&mut self, _client: &str, _: &Op, _: &Reply) {}

    /// Returns the operations that read all written data again, after the storm.
    fn final_reads(&self) -> Vec<Op>;

    /// Returns the read that continues a final one, if that has returned only a part of the data.
    fn continuation(&self, _client: &str, _read: &Op) -> Option<Op> {
        None
    }

    /// Returns whether a final read and its continuations lack an acknowledged write.
    fn is_behind(&self, _client: &str, _read: &Op) -> bool {
        false
    }
}

/// A wrapper that converts each drawn operation to the type of a front end. The inner generator sees no replies.
pub struct MappedGenerator<Drawn, Op> {
    generator: Box<dyn Generate<Drawn, ()> + Send>,
    encode: Box<dyn Fn(Drawn) -> Op + Send>,
}

impl<Drawn, Op> MappedGenerator<Drawn, Op> {
    pub fn new(
        generator: impl Generate<Drawn, ()> + Send + 'static,
        encode: impl Fn(Drawn) -> Op + Send + 'static,
    ) -> Self {
        MappedGenerator { generator: Box::new(generator), encode: Box::new(encode) }
    }
}

impl<Drawn, Op, Reply> Generate<Op, Reply> for MappedGenerator<Drawn, Op> {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> Op {
        (self.encode)(self.generator.next(client, random, bias))
    }

    fn set_values(&mut self, values: Values) {
        self.generator.set_values(values);
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<Op> {
        self.generator.probe(task, random).map(&self.encode)
    }

    fn kinds(&self) -> Vec<OperationKind> {
        self.generator.kinds()
    }

    fn has_large_values(&self) -> bool {
        self.generator.has_large_values()
    }

    fn note_unknown(&mut self) {
        self.generator.note_unknown();
    }

    fn final_reads(&self) -> Vec<Op> {
        self.generator.final_reads().into_iter().map(&self.encode).collect()
    }
}

/// Returns a generated number as the value of an operation.
fn number(value: u64) -> Value {
    Value::Int(value as i64)
}

/// The operations of a workload, for clients that all draw from one group of keys.
pub struct BasicGenerator {
    generator: Generator,
    /// The most keys that one transaction of the final reads has.
    pub final_txn_length: usize,
}

impl BasicGenerator {
    pub fn new(mix: OpMix) -> Self {
        Self { generator: Generator::new(GeneratorConfig::for_adapters(mix)), final_txn_length: 4 }
    }
}

impl Generate<generator::Op, ()> for BasicGenerator {
    fn next(&mut self, _: &str, random: u64, bias: Bias) -> generator::Op {
        self.generator.bias = bias;
        self.generator.next(ONLY_WORKER, random)
    }

    fn set_values(&mut self, values: Values) {
        self.generator.values = values;
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<generator::Op> {
        self.generator.probe(task, random)
    }

    fn kinds(&self) -> Vec<OperationKind> {
        self.generator.kinds()
    }

    fn note_unknown(&mut self) {
        self.generator.unknown(ONLY_WORKER);
    }

    fn final_reads(&self) -> Vec<generator::Op> {
        self.generator.final_reads(self.final_txn_length)
    }
}
