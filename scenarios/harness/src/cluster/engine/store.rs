//! Generates the operations of a key/value store that offers more than get and put.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Deserialize;
use stormglass_sim::World;

use super::availability::Task;
use super::generator::{Bias, Generator, Mix, Op, Shape};
use super::large_values;
use super::values::Values;
use crate::support::dice::Dice;

/// The most keys that a scan covers on each side of a key in use.
const SCAN_RADIUS: u64 = 6;

/// An unknown outcome counts this many times as much as on a register, since the order of appends multiplies the states.
const UNKNOWN_FACTOR: usize = 3;

/// The names of the operations besides get and put, in JSON and in the words of the model.
pub const RARE: &[&str] = &["delete", "cas", "swap", "append", "scan", "clear"];

/// What a key/value store supports besides get and put.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Feature {
    /// Removes a key.
    Delete,
    /// Compares and sets.
    Cas,
    /// Adds text to a value.
    Append,
    /// Reads a range of keys.
    Scan,
    /// Removes all keys.
    Clear,
    /// Stores values of up to about 64 KiB.
    LargeValues,
}

/// An operation of [`Workload::store`](crate::cluster::Workload::store). Keys and values consist of letters, digits,
/// `.` and `-`, and are never empty.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, Deserialize)]
#[non_exhaustive]
pub enum StoreOp<Key = String> {
    /// Reads a key. The reply is its value, or `None` if the key is missing.
    Get {
        /// The key.
        key: Key,
    },
    /// Sets the value of a key.
    Put {
        /// The key.
        key: Key,
        /// A value that no other operation writes.
        value: String,
    },
    /// Removes a key, which may be missing.
    Delete {
        /// The key.
        key: Key,
    },
    /// Sets the value of a key if it is `from`. The reply says whether it was.
    Cas {
        /// The key.
        key: Key,
        /// The expected value, or `None` if the key must be missing.
        from: Option<String>,
        /// The new value.
        value: String,
    },
    /// Adds text to the value of a key, or sets it if the key is missing.
    Append {
        /// The key.
        key: Key,
        /// The text.
        value: String,
    },
    /// Reads the keys in `from..to`. The reply has those that exist with their values, in any order.
    Scan {
        /// The first key of the range.
        from: Key,
        /// The first key after the range.
        to: Key,
    },
    /// Removes all keys.
    Clear,
}

/// Turns some of the reads and writes of registers into the other operations.
pub struct Store {
    registers: Generator,
    features: Vec<Feature>,
    has_chosen_features: bool,
    /// The value that each key would have if all operations so far had succeeded in order.
    expected: BTreeMap<u64, Expected>,
}

#[derive(Default)]
struct Expected {
    current: Option<String>,
    previous: Option<String>,
}

impl Store {
    /// Creates the generator of a simulated run.
    pub fn new(features: Vec<Feature>, values: Values) -> Store {
        let mut registers = Generator::new(Shape::for_adapters(Mix::Registers));
        registers.values = values;
        Store { registers, features, has_chosen_features: false, expected: BTreeMap::new() }
    }

    /// Draws an operation.
    pub fn next(&mut self, random: u64, bias: Bias) -> StoreOp<u64> {
        self.choose_features();
        self.registers.bias = bias;
        let dice = &mut Dice(random.rotate_left(32));
        let op = match self.registers.next(0, random) {
            Op::Get { key } if self.draws(Feature::Scan, 25, dice) => StoreOp::Scan {
                from: key.saturating_sub(dice.below(SCAN_RADIUS)),
                to: key + 1 + dice.below(SCAN_RADIUS),
            },
            Op::Write { key, value } => self.write(key, value, dice),
            other => plain(other),
        };
        self.expect(&op);
        op
    }

    /// Leaves out some features in each seed, because one can hide the bugs of another, as a clear hides a lost write.
    /// This happens at the first operation, which follows the start that several seeds share.
    fn choose_features(&mut self) {
        if !std::mem::replace(&mut self.has_chosen_features, true) {
            let stream = World::of_this_thread().stream("workload/features");
            self.features.retain(|feature| stream.below(if *feature == Feature::Clear { 2 } else { 4 }) > 0);
        }
    }

    fn draws(&self, feature: Feature, percent: u64, dice: &mut Dice) -> bool {
        dice.percent(percent) && self.features.contains(&feature)
    }

    fn write(&self, key: u64, number: u64, dice: &mut Dice) -> StoreOp<u64> {
        let is_large = self.draws(Feature::LargeValues, 25, dice);
        let value = if is_large { large_values::draw(number, dice) } else { number.to_string() };
        // The first write of a key may be its only one, which has to store something.
        let Some(expected) = self.expected.get(&key) else { return StoreOp::Put { key, value } };
        if self.draws(Feature::Clear, 5, dice) {
            StoreOp::Clear
        } else if let Some(key) = self.old_key_to_delete(dice) {
            StoreOp::Delete { key }
        } else if self.draws(Feature::Delete, 20, dice) {
            StoreOp::Delete { key }
        } else if self.draws(Feature::Append, 40, dice) {
            StoreOp::Append { key, value: format!("-{number}") }
        } else if self.draws(Feature::Cas, 50, dice) {
            let from = if dice.percent(70) { &expected.current } else { &expected.previous };
            StoreOp::Cas { key, from: from.clone(), value }
        } else {
            StoreOp::Put { key, value }
        }
    }

    /// Sometimes picks a key that may have been written long ago, to test deletes of compacted data. It picks only even
    /// keys, so that the final reads of the odd ones can still reveal lost writes.
    fn old_key_to_delete(&self, dice: &mut Dice) -> Option<u64> {
        if !self.features.contains(&Feature::Delete) || !dice.percent(8) {
            return None;
        }
        let key = dice.below(self.expected.last_key_value()?.0 + 1) & !1;
        self.expected.get(&key)?.current.as_ref().map(|_| key)
    }

    fn expect(&mut self, op: &StoreOp<u64>) {
        let current = |key: &u64| self.expected[key].current.clone();
        let (key, next) = match op {
            StoreOp::Get { .. } | StoreOp::Scan { .. } => return,
            StoreOp::Clear => {
                return self.expected.values_mut().for_each(|it| it.previous = it.current.take());
            }
            StoreOp::Cas { key, from, .. } if *from != current(key) => return,
            StoreOp::Put { key, value } | StoreOp::Cas { key, value, .. } => (key, Some(value.clone())),
            StoreOp::Append { key, value } => (key, Some(current(key).unwrap_or_default() + value)),
            StoreOp::Delete { key } => (key, None),
        };
        let expected = self.expected.entry(*key).or_default();
        expected.previous = std::mem::replace(&mut expected.current, next);
    }

    /// Returns the operation that a probe of the recovery asks for.
    pub fn probe(&mut self, task: &Task, random: u64) -> Option<StoreOp<u64>> {
        self.registers.probe(task, random).map(plain).inspect(|op| self.expect(op))
    }

    /// Notes that an operation has an unknown outcome.
    pub fn note_unknown(&mut self) {
        (0..UNKNOWN_FACTOR).for_each(|_| self.registers.unknown(0));
    }

    /// Returns a get of each key that was written.
    pub fn final_reads(&self) -> Vec<StoreOp<u64>> {
        self.registers.final_reads(1).into_iter().map(plain).collect()
    }
}

fn plain(op: Op) -> StoreOp<u64> {
    match op {
        Op::Get { key } => StoreOp::Get { key },
        Op::Write { key, value } => StoreOp::Put { key, value: value.to_string() },
        other => unreachable!("registers have no {other:?}"),
    }
}

/// What the reply to a scan must satisfy, besides the model.
pub const SCAN_CLAIM: &str = "a scan returns only keys of its range, and each at most once";

/// Returns the first key in the reply to a scan that violates [`SCAN_CLAIM`]. `name` spells the keys of the range.
pub fn stray_key(
    range: Range<u64>,
    name: fn(u64) -> String,
    mut found: impl Iterator<Item = String>,
) -> Option<String> {
    let mut unseen = std::collections::BTreeSet::from_iter(range.map(name));
    found.find(|key| !unseen.remove(key))
}

/// Returns a remark for a witness that names a part of a scan or a clear. These are checked as one operation for each
/// key, all with the same time in `calls`.
pub fn remark_on_parts(named: &[usize], calls: &[u64]) -> Option<&'static str> {
    let is_part = |index: &usize| calls.iter().filter(|call| Some(*call) == calls.get(*index)).count() > 1;
    named
        .iter()
        .any(is_part)
        .then_some("a scan appears here as a read of one of its keys, and a clear as a delete")
}
