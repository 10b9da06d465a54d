//! Draws the operations of a recording, on keys that are its own.

use std::time::Duration;

use serde_json::Value;
use stormglass_harness::internal::cluster::availability::Task;
use stormglass_harness::internal::cluster::generator::{Bias, Mix};
use stormglass_harness::weather::Dice;

use super::plan::Plan;
use crate::story_file::operations::Generator;

/// The size from which a whole set or list is read less often. The chance of a read is then inversely
/// proportional to the size, so that the history grows only linearly.
const SMALL_SET: u64 = 100;

pub(super) struct Workload {
    generator: Generator,
    dice: Dice,
    bias: Bias,
    first_key: u64,
    /// The number of elements so far, if a read returns all of them.
    elements: Option<u64>,
}

impl Workload {
    pub(super) fn new(plan: &Plan, first_key: u64) -> Result<Workload, String> {
        Ok(Workload {
            generator: Generator::new(plan.check, &plan.weights)?,
            dice: Dice(first_key),
            bias: Bias { read_percent: plan.weights.read_percent, ..Bias::default() },
            first_key,
            elements: matches!(plan.mix, Mix::Set | Mix::Broadcast).then_some(0),
        })
    }

    pub(super) fn pause(&mut self, mean: Duration) -> Duration {
        mean.mul_f64(0.1 + self.dice.below(1_800_000) as f64 / 1e6)
    }

    /// Returns the next operation, or `None` for a read that is skipped.
    pub(super) fn draw(&mut self) -> Option<Value> {
        let operation = self.generator.next("", self.dice.below(u64::MAX), self.bias);
        match &mut self.elements {
            Some(elements) if operation.get("value").is_some() => *elements += 1,
            Some(elements) if self.dice.below(*elements + 1) > SMALL_SET => return None,
            _ => {}
        }
        Some(self.shifted(operation))
    }

    pub(super) fn note_unknown(&mut self) {
        self.generator.unknown();
    }

    pub(super) fn probe(&mut self, task: Task) -> Option<Value> {
        let task = match task {
            Task::WriteKey(key) => {
                Task::WriteKey(key.parse::<u64>().ok()?.checked_sub(self.first_key)?.to_string())
            }
            task => task,
        };
        self.generator.probe(&task, self.dice.below(u64::MAX)).map(|operation| self.shifted(operation))
    }

    pub(super) fn final_reads(&self) -> Vec<Value> {
        self.generator.final_reads().into_iter().map(|read| self.shifted(read)).collect()
    }

    /// Adds the first key to the keys of a generated operation, which are counted from 0.
    fn shifted(&self, mut operation: Value) -> Value {
        let shift = |key: &mut Value| {
            *key = (self.first_key + key.as_u64().expect("generated keys are numbers")).into()
        };
        operation.get_mut("key").into_iter().for_each(shift);
        let steps = operation.get_mut("txn").and_then(Value::as_array_mut);
        steps.into_iter().flatten().for_each(|step| shift(&mut step[1]));
        operation
    }
}
