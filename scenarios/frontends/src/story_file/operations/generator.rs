//! Generates operations and encodes them as the JSON objects that adapters read.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::weights::Weights;
use crate::workloads::{Generated, Verbs, WORKLOADS};
use stormglass_check::CheckSpec;
use stormglass_harness::internal::cluster::availability::Task;
use stormglass_harness::internal::cluster::generator::{self, Bias, Op, Shape};

/// The maximum number of keys that one transaction reads during the final reads.
const FINAL_TXN_LENGTH: usize = 20;

pub(crate) struct Generator {
    drawn: generator::Generator,
    verbs: Verbs,
}

impl Generator {
    pub(crate) fn new(check: &CheckSpec) -> Result<Generator, String> {
        let Some(&Generated { mix, verbs: Some(verbs), .. }) = check.built_in().and_then(Generated::of)
        else {
            let known = WORKLOADS.iter().filter(|workload| workload.verbs.is_some());
            let known: BTreeSet<String> = known.map(|workload| workload.checker.name()).collect();
            return Err(format!(
                "operations are only generated for {}; for this check use `run`, and print them",
                Vec::from_iter(known).join(", ")
            ));
        };
        Ok(Generator { drawn: generator::Generator::new(Shape::for_adapters(mix)), verbs })
    }

    /// Applies the `[workload]` table.
    pub(crate) fn with(mut self, weights: &Weights) -> Generator {
        self.drawn.values = weights.values;
        self
    }

    pub(crate) fn next(&mut self, random: u64, bias: Bias) -> Value {
        self.drawn.bias = bias;
        let op = self.drawn.next(0, random);
        self.encode(op)
    }

    /// Returns the operation that a probe of the recovery asks for.
    pub(crate) fn probe(&mut self, task: &Task, random: u64) -> Option<Value> {
        let op = self.drawn.probe(task, random)?;
        Some(self.encode(op))
    }

    /// Returns whether generated operations may have this name.
    pub(crate) fn has_verb(&self, name: &str) -> bool {
        [self.verbs.read, self.verbs.write, "cas"].contains(&name)
    }

    /// Notes that an operation has an unknown outcome.
    pub(crate) fn unknown(&mut self) {
        self.drawn.unknown(0);
    }

    /// Returns the operations that each adapter gets after the recovery.
    pub(crate) fn final_reads(&self) -> Vec<Value> {
        self.drawn.final_reads(FINAL_TXN_LENGTH).into_iter().map(|op| self.encode(op)).collect()
    }

    fn encode(&self, op: Op) -> Value {
        let Verbs { read, write } = self.verbs;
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
                unreachable!("adapters do not run kafka")
            }
        }
    }
}
