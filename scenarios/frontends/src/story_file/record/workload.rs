//! Draws the operations of a recording, on keys that are its own.

use std::time::Duration;

use serde_json::Value;
use stormglass_check::printed::Fields;
use stormglass_harness::internal::recovery::{OpCategory, ProbeOp};
use stormglass_harness::internal::workloads::generator::{Bias, OpMix};
use stormglass_harness::weather::SmallRng;

use super::plan::Plan;
use crate::story_file::operations::{Generator, generator};

/// The size from which a whole set or list is read less often. The chance of a read is then inversely
/// proportional to the size, so that the history grows only linearly.
const SMALL_SET: u64 = 100;

pub(super) struct Workload {
    generator: Generator,
    rng: SmallRng,
    bias: Bias,
    first_key: u64,
    /// The number of elements so far, if a read returns all of them.
    elements: Option<u64>,
}

impl Workload {
    pub(super) fn new(plan: &Plan, first_key: u64) -> Result<Workload, String> {
        Ok(Workload {
            generator: generator(plan.check, &plan.weights, false)?,
            rng: SmallRng(first_key),
            bias: Bias { read_percent: plan.weights.read_percent, ..Bias::default() },
            first_key,
            elements: matches!(plan.mix, OpMix::Set | OpMix::Broadcast).then_some(0),
        })
    }

    /// Returns the names of the operations that it draws besides plain reads and writes.
    pub(super) fn operations(&self) -> Vec<String> {
        self.generator
            .kinds()
            .into_iter()
            .filter(|kind| kind.category == OpCategory::BuiltIn)
            .map(|kind| kind.name)
            .collect()
    }

    pub(super) fn pause(&mut self, mean: Duration) -> Duration {
        mean.mul_f64(0.1 + self.rng.below(1_800_000) as f64 / 1e6)
    }

    /// Returns the next operation, or `None` for a read that is skipped.
    pub(super) fn draw(&mut self, client: &str) -> Option<Value> {
        let operation = self.generator.next(client, self.rng.below(u64::MAX), self.bias);
        match &mut self.elements {
            Some(elements) if operation.get("value").is_some() => *elements += 1,
            Some(elements) if self.rng.below(*elements + 1) > SMALL_SET => return None,
            _ => {}
        }
        Some(self.shifted(operation))
    }

    pub(super) fn note_unknown(&mut self) {
        self.generator.note_unknown();
    }

    pub(super) fn probe(&mut self, task: ProbeOp) -> Option<Value> {
        let task = match task {
            ProbeOp::WriteKey(key) => {
                ProbeOp::WriteKey(key.parse::<u64>().ok()?.checked_sub(self.first_key)?.to_string())
            }
            task => task,
        };
        self.generator.probe(&task, self.rng.below(u64::MAX)).map(|operation| self.shifted(operation))
    }

    pub(super) fn final_reads(&self) -> Vec<Value> {
        self.generator.final_reads().into_iter().map(|read| self.shifted(read)).collect()
    }

    pub(super) fn note_reply(&mut self, client: &str, request: &Value, reply: &Fields) {
        self.generator.note_reply(client, &self.unshifted(request), reply);
    }

    /// Returns the read that continues a final one, if that has returned only a part of the data.
    pub(super) fn continuation(&self, client: &str, read: &Value) -> Option<Value> {
        self.generator.continuation(client, &self.unshifted(read)).map(|next| self.shifted(next))
    }

    /// Returns whether a final read and its continuations lack an acknowledged write.
    pub(super) fn is_behind(&self, client: &str, read: &Value) -> bool {
        self.generator.is_behind(client, &self.unshifted(read))
    }

    /// Adds the first key to the keys of a generated operation, which are counted from 0.
    fn shifted(&self, operation: Value) -> Value {
        map_keys(operation, &|key| key + self.first_key)
    }

    fn unshifted(&self, operation: &Value) -> Value {
        map_keys(operation.clone(), &|key| key - self.first_key)
    }
}

fn map_keys(mut operation: Value, map: &dyn Fn(u64) -> u64) -> Value {
    let change = |key: &mut Value| *key = map(key.as_u64().expect("generated keys are numbers")).into();
    for name in if operation["op"] == "scan" { &["from", "to"][..] } else { &["key"] } {
        operation.get_mut(name).into_iter().for_each(change);
    }
    let steps = operation.get_mut("txn").and_then(Value::as_array_mut);
    steps.into_iter().flatten().for_each(|step| change(&mut step[1]));
    operation
}
