//! The workload of a key/value store that offers more than get and put: its operations, their generator, and their
//! conversion for the history. The generator numbers its keys, and `named` turns them into the texts that users see.

use std::collections::BTreeMap;

use serde::Deserialize;
use stormglass_checker::Model;
use stormglass_checker::format::edn::Value;
use stormglass_checker::models::kv::Kv;
use stormglass_checker::workloads::Operation;
use stormglass_sim::World;

use super::Generate;
use super::codec::{Codec, UNSET, call, call_on_key};
use super::generator::{Bias, Generator, GeneratorConfig, ONLY_WORKER, Op, OpMix};
use super::kv::for_model;
use super::large_values::{self, abbreviate};
use super::values::Values;
use crate::recovery::{OpCategory, OperationKind, ProbeOp};
use crate::support::SmallRng;

/// The most keys that a scan covers on each side of a key in use.
const SCAN_RADIUS: u64 = 6;

/// The most keys in the range of a scan that a client has chosen itself.
pub(super) const MAX_SCANNED: i64 = 1000;

/// The factor by which an unknown outcome uses up a key faster than in the register workload. Keys are replaced to
/// bound the checker's search, and the possible orders of appends multiply its states.
const UNKNOWN_FACTOR: usize = 3;

/// Returns the names of the operations that these features add to get and put.
pub fn rare_operations(supports: &[Feature]) -> Vec<&'static str> {
    supports.iter().filter_map(|feature| feature.operation()).collect()
}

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

impl Feature {
    fn operation(self) -> Option<&'static str> {
        match self {
            Feature::Delete => Some("delete"),
            Feature::Cas => Some("cas"),
            Feature::Append => Some("append"),
            Feature::Scan => Some("scan"),
            Feature::Clear => Some("clear"),
            Feature::LargeValues => None,
        }
    }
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

/// The reply to a [`StoreOp`]. `into` converts the content of each variant to it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum StoreReply {
    /// Acknowledges a put, a delete, an append or a clear, as any other reply does.
    Done,
    /// The reply to a get.
    Value(Option<String>),
    /// The reply to a compare-and-set.
    Swapped(bool),
    /// The keys and values that a scan has found.
    Entries(Vec<(String, String)>),
}

impl From<()> for StoreReply {
    fn from((): ()) -> Self {
        StoreReply::Done
    }
}

impl From<Option<String>> for StoreReply {
    fn from(value: Option<String>) -> Self {
        StoreReply::Value(value)
    }
}

impl From<bool> for StoreReply {
    fn from(is_swapped: bool) -> Self {
        StoreReply::Swapped(is_swapped)
    }
}

impl From<Vec<(String, String)>> for StoreReply {
    fn from(entries: Vec<(String, String)>) -> Self {
        StoreReply::Entries(entries)
    }
}

/// Turns some of the reads and writes of registers into the other operations.
pub struct StoreGenerator {
    registers: Generator,
    supported: Vec<Feature>,
    /// The subset of `supported` that this run uses.
    enabled: Vec<Feature>,
    has_chosen_features: bool,
    /// The value that each key would have if all operations so far had succeeded in order.
    expected: BTreeMap<u64, ExpectedValue>,
}

#[derive(Default)]
struct ExpectedValue {
    current: Option<String>,
    previous: Option<String>,
}

impl StoreGenerator {
    /// Creates the generator of a simulated run.
    pub fn new(features: Vec<Feature>, values: Values) -> Self {
        let mut registers = Generator::new(GeneratorConfig::for_adapters(OpMix::Registers));
        registers.values = values;
        Self {
            registers,
            supported: features.clone(),
            enabled: features,
            has_chosen_features: false,
            expected: BTreeMap::new(),
        }
    }

    /// Makes it use all its features, as it must outside of a simulated world.
    pub fn with_all_features(self) -> Self {
        Self { has_chosen_features: true, ..self }
    }

    /// Leaves out some features in each seed, because one can hide the bugs of another, as a clear hides a lost write.
    /// This happens at the first operation, which follows the start that several seeds share.
    fn choose_features(&mut self) {
        if !self.has_chosen_features {
            self.has_chosen_features = true;
            let stream = World::of_this_thread().stream("workload/features");
            // Half of the seeds keep `Clear`, and three quarters keep each other feature.
            self.enabled.retain(|feature| stream.below(if *feature == Feature::Clear { 2 } else { 4 }) > 0);
        }
    }

    /// Returns `true` in `percent` of the calls, if this run uses the feature. It draws in any case.
    fn draws(&self, feature: Feature, percent: u64, rng: &mut SmallRng) -> bool {
        rng.percent(percent) && self.uses(feature)
    }

    fn uses(&self, feature: Feature) -> bool {
        if self.registers.bias.has_all_features {
            return feature != Feature::Clear && self.supported.contains(&feature);
        }
        self.enabled.contains(&feature)
    }

    /// Draws the operation that replaces a write of `number` to a register.
    fn write(&self, key: u64, number: u64, rng: &mut SmallRng) -> StoreOp<u64> {
        let is_large = self.draws(Feature::LargeValues, 25, rng);
        let value = if is_large { large_values::draw(number, rng) } else { number.to_string() };
        // The first write of a key may be its only one, which has to store something.
        let Some(expected) = self.expected.get(&key) else { return StoreOp::Put { key, value } };
        if self.draws(Feature::Clear, 5, rng) {
            StoreOp::Clear
        } else if let Some(key) = self.old_key_to_delete(rng) {
            StoreOp::Delete { key }
        } else if self.draws(Feature::Delete, 20, rng) {
            StoreOp::Delete { key }
        } else if self.draws(Feature::Append, 40, rng) {
            StoreOp::Append { key, value: format!("-{number}") }
        } else if self.draws(Feature::Cas, 50, rng) {
            let from = if rng.percent(70) { &expected.current } else { &expected.previous };
            StoreOp::Cas { key, from: from.clone(), value }
        } else {
            StoreOp::Put { key, value }
        }
    }

    /// Sometimes picks a key that may have been written long ago, to test deletes of compacted data. It picks only even
    /// keys, so that the final reads of the odd ones can still reveal lost writes.
    fn old_key_to_delete(&self, rng: &mut SmallRng) -> Option<u64> {
        if !self.uses(Feature::Delete) || !rng.percent(8) {
            return None;
        }
        let (highest, _) = self.expected.last_key_value()?;
        let key = rng.below(highest + 1) / 2 * 2;
        self.current(key).is_some().then_some(key)
    }

    fn current(&self, key: u64) -> Option<String> {
        self.expected.get(&key)?.current.clone()
    }

    /// Updates `expected` as if the operation had succeeded.
    fn update_expected(&mut self, op: &StoreOp<u64>) {
        let (key, next) = match op {
            StoreOp::Get { .. } | StoreOp::Scan { .. } => return,
            StoreOp::Clear => {
                for value in self.expected.values_mut() {
                    value.previous = value.current.take();
                }
                return;
            }
            StoreOp::Cas { key, from, .. } if *from != self.current(*key) => return,
            StoreOp::Put { key, value } | StoreOp::Cas { key, value, .. } => (key, Some(value.clone())),
            StoreOp::Append { key, value } => (key, Some(self.current(*key).unwrap_or_default() + value)),
            StoreOp::Delete { key } => (key, None),
        };
        let expected = self.expected.entry(*key).or_default();
        expected.previous = std::mem::replace(&mut expected.current, next);
    }

    /// Returns the operation called `name` on the key of the latest probe, if the store supports it.
    fn probe_named(&mut self, name: &str, random: u64) -> Option<StoreOp<u64>> {
        self.kinds().iter().find(|kind| kind.name == name)?;
        let StoreOp::Put { key, value } = get_or_put(self.registers.overwrite_probe(random)) else {
            return None;
        };
        Some(match name {
            "cas" => StoreOp::Cas { key, from: self.current(key), value },
            "append" => StoreOp::Append { key, value: format!("-{value}") },
            "scan" => StoreOp::Scan { from: key, to: key + 1 },
            "delete" => StoreOp::Delete { key },
            _ => StoreOp::Clear,
        })
    }
}

impl Generate<StoreOp<u64>, ()> for StoreGenerator {
    fn next(&mut self, _: &str, random: u64, bias: Bias) -> StoreOp<u64> {
        self.choose_features();
        self.registers.bias = bias;
        // The rotation keeps these draws independent of those of `registers`.
        let rng = &mut SmallRng(random.rotate_left(32));
        let op = match self.registers.next(ONLY_WORKER, random) {
            Op::Get { key } if self.draws(Feature::Scan, 25, rng) => StoreOp::Scan {
                from: key.saturating_sub(rng.below(SCAN_RADIUS)),
                to: key + 1 + rng.below(SCAN_RADIUS),
            },
            Op::Write { key, value } => self.write(key, value, rng),
            other => get_or_put(other),
        };
        self.update_expected(&op);
        op
    }

    fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<StoreOp<u64>> {
        let op = match task {
            ProbeOp::Operation(name) => self.probe_named(name, random)?,
            _ => get_or_put(self.registers.probe(task, random)?),
        };
        self.update_expected(&op);
        Some(op)
    }

    fn kinds(&self) -> Vec<OperationKind> {
        use Feature::*;
        let kind = |feature: Feature| {
            let category = if feature == Clear { OpCategory::ErasesAll } else { OpCategory::BuiltIn };
            Some(OperationKind { name: feature.operation()?.to_owned(), category })
        };
        let probe_order = [Cas, Append, Scan, Delete, Clear];
        probe_order.into_iter().filter(|feature| self.supported.contains(feature)).filter_map(kind).collect()
    }

    fn has_large_values(&self) -> bool {
        self.supported.contains(&Feature::LargeValues)
    }

    fn note_unknown(&mut self) {
        for _ in 0..UNKNOWN_FACTOR {
            self.registers.unknown(ONLY_WORKER);
        }
    }

    /// Returns a get of each key that was written.
    fn final_reads(&self) -> Vec<StoreOp<u64>> {
        self.registers.final_reads(1).into_iter().map(get_or_put).collect()
    }
}

fn get_or_put(op: Op) -> StoreOp<u64> {
    match op {
        Op::Get { key } => StoreOp::Get { key },
        Op::Write { key, value } => StoreOp::Put { key, value: value.to_string() },
        other => unreachable!("registers have no {other:?}"),
    }
}

/// Returns the name of a key. Names have the order of their numbers.
fn key_name(key: u64) -> String {
    format!("k{key:06}")
}

pub(crate) fn named(op: StoreOp<u64>) -> StoreOp {
    use StoreOp::*;
    match op {
        Get { key } => Get { key: key_name(key) },
        Put { key, value } => Put { key: key_name(key), value },
        Delete { key } => Delete { key: key_name(key) },
        Cas { key, from, value } => Cas { key: key_name(key), from, value },
        Append { key, value } => Append { key: key_name(key), value },
        Scan { from, to } => Scan { from: key_name(from), to: key_name(to) },
        Clear => Clear,
    }
}

pub(crate) struct StoreCodec {
    pub(crate) rare: Vec<&'static str>,
}

/// Returns a value as the history has it, in which a large one is abbreviated.
fn short_form(value: Option<&String>) -> Value {
    value.map_or(Value::Nil, |value| Value::Text(abbreviate(value)))
}

impl Codec<StoreOp, StoreReply> for StoreCodec {
    fn request(&self, op: &StoreOp) -> Operation {
        match op {
            StoreOp::Get { key } => call_on_key("get", key, Value::Nil),
            StoreOp::Put { key, value } => call_on_key("put", key, short_form(Some(value))),
            StoreOp::Delete { key } => call_on_key("delete", key, Value::Nil),
            StoreOp::Cas { key, from, value } => {
                call_on_key("cas", key, Value::List(vec![short_form(from.as_ref()), short_form(Some(value))]))
            }
            StoreOp::Append { key, value } => call_on_key("append", key, Value::Text(value.clone())),
            StoreOp::Scan { from, to } => {
                call("scan", Value::List(vec![Value::Text(from.clone()), Value::Text(to.clone())]))
            }
            StoreOp::Clear => call("clear", Value::Nil),
        }
    }

    fn answered(&self, op: &StoreOp, reply: &StoreReply) -> Result<Operation, &'static str> {
        let request = self.request(op);
        let entry = |(key, value): &(String, String)| {
            Value::List(vec![Value::Text(key.clone()), short_form(Some(value))])
        };
        let answer = match (op, reply) {
            (StoreOp::Get { .. }, StoreReply::Value(value)) => short_form(value.as_ref()),
            (StoreOp::Get { .. }, _) => return Err("`StoreReply::Value`"),
            (StoreOp::Cas { .. }, StoreReply::Swapped(is_swapped)) => Value::Bool(*is_swapped),
            (StoreOp::Cas { .. }, _) => return Err("`StoreReply::Swapped`"),
            (StoreOp::Scan { .. }, _) if scanned_keys(&request).is_none() => {
                return Err("for a range of generated keys");
            }
            (StoreOp::Scan { .. }, StoreReply::Entries(entries)) => {
                Value::List(entries.iter().map(entry).collect())
            }
            (StoreOp::Scan { .. }, _) => return Err("`StoreReply::Entries`"),
            _ => Value::Nil,
        };
        Ok(request.ok(UNSET, answer))
    }

    fn describe(&self, op: &StoreOp, reply: Option<&StoreReply>) -> String {
        match (op, reply) {
            (StoreOp::Scan { from, to }, Some(StoreReply::Entries(entries))) => {
                let entries = entries.iter().map(|(key, value)| format!("{key}: {}", abbreviate(value)));
                format!("scan {from}..{to} = [{}]", entries.collect::<Vec<_>>().join(", "))
            }
            (StoreOp::Scan { from, to }, _) => format!("scan {from}..{to}"),
            (StoreOp::Clear, _) => "clear all keys".to_owned(),
            _ => {
                let answered = reply.and_then(|reply| self.answered(op, reply).ok());
                let operation = for_model(&answered.unwrap_or_else(|| self.request(op)));
                Kv::default().describe(&operation.input, operation.output()).to_string()
            }
        }
    }

    fn rare(&self) -> Vec<&'static str> {
        self.rare.clone()
    }
}

/// Returns the keys in the range of a scan, whose bounds are numbers or the names that Rust tests use.
pub(super) fn scanned_keys(scan: &Operation) -> Option<Vec<Value>> {
    let number = |text: &str| {
        text.strip_prefix('k')?.parse().ok().filter(|key| *key < 1_000_000 && key_name(*key) == text)
    };
    match scan.value.items()? {
        [Value::Int(from @ 0..), Value::Int(to @ 0..)] if to - from <= MAX_SCANNED => {
            Some((*from..*to).map(Value::Int).collect())
        }
        [Value::Text(from), Value::Text(to)] => {
            Some((number(from)?..number(to)?).map(|key| Value::Text(key_name(key))).collect())
        }
        _ => None,
    }
}
