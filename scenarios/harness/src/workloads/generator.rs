//! Generates random client operations, for cluster tests and `stormglass maelstrom`.
//!
//! Most operations compete for a few keys at a time, which exposes concurrency bugs. However,
//! overwriting a key hides the loss of its earlier value. Some writes therefore go to a fresh key
//! that is not used again until the final reads at the end of the run.
use std::collections::BTreeSet;

use serde_json::{Value, json};

pub use super::shape::{Bias, GeneratorConfig, KeySpread, Op, OpMix};
use super::values::{Values, distinctive};
use crate::recovery::{OpCategory, OperationKind, ProbeOp};
use crate::support::SmallRng;

/// The exclusive upper bound on register values in `lin-kv`.
const VALUES: u64 = 5;

/// The number of operations on a register after which clients move on to a new one, to bound the
/// checker's search. An unknown outcome counts as `UNKNOWN_WEIGHT` further operations.
const REGISTER_WEIGHT: u64 = 400;

/// How many operations an unknown outcome counts as towards `REGISTER_WEIGHT`, since it makes
/// checking much more expensive. It is charged to every register that the client's group uses.
const UNKNOWN_WEIGHT: u64 = 20;

/// The number of registers that a group of clients uses at a time.
const LIVE_REGISTERS: usize = 3;

/// The number of bank accounts, which are numbered from 0.
const ACCOUNTS: u64 = 5;

/// The number of reads at the start of the bank workload, which observe the initial balances.
const OPENING_READS: u64 = 3;

/// A key in use, and how much it has been used.
#[derive(Clone, Copy)]
struct ActiveKey {
    key: u64,
    used: u64,
    /// The value that a register would have if all operations so far had succeeded in order.
    expected: Option<u64>,
}

impl ActiveKey {
    fn new(key: u64) -> Self {
        Self { key, used: 0, expected: None }
    }
}

pub struct Generator {
    settings: GeneratorConfig,
    pub bias: Bias,
    pub values: Values,
    /// The number of values that were written so far.
    serial: u64,
    /// The keys currently in use. In register workloads, each group of clients has `LIVE_REGISTERS`
    /// consecutive slots to itself.
    slots: Vec<ActiveKey>,
    next_key: u64,
    next_element: u64,
    /// The number of operations so far. It also serves as a unique value to write.
    operations: u64,
    /// The keys for which a write was generated. They are all read back at the end of the run.
    written: BTreeSet<u64>,
    /// The number of writes to registers so far.
    register_writes: u64,
    /// The value that `register_writes` must reach before the next write is sent to a fresh key,
    /// which is never overwritten.
    next_single_write: u64,
    /// The register that the latest `ProbeOp::Write` has written. Probes of other operations, such as `cas`, reuse it.
    probed: ActiveKey,
}

impl Generator {
    pub fn new(settings: GeneratorConfig) -> Generator {
        let groups = settings.clients.div_ceil(2 * settings.nodes);
        let keys =
            if settings.mix.has_registers() { (groups * LIVE_REGISTERS) as u64 } else { settings.key_count };
        Generator {
            settings,
            slots: (0..keys).map(ActiveKey::new).collect(),
            bias: Bias::default(),
            values: Values::Small,
            serial: 0,
            next_key: keys,
            next_element: 0,
            operations: 0,
            written: BTreeSet::new(),
            register_writes: 0,
            next_single_write: 1,
            probed: ActiveKey::new(0),
        }
    }

    /// Draws an operation for the client with the index `worker`.
    pub fn next(&mut self, worker: usize, random: u64) -> Op {
        let rng = &mut SmallRng(random);
        self.operations += 1;
        match self.settings.mix {
            OpMix::Echo => Op::Echo(format!("Please echo {}", rng.below(128))),
            OpMix::UniqueIds => Op::Generate,
            OpMix::Registers | OpMix::CasRegisters => self.register(worker, rng),
            OpMix::ListAppend => self.transaction("append", rng),
            OpMix::RwRegister => self.transaction("w", rng),
            OpMix::Kafka => self.kafka(rng),
            OpMix::OnlyAdds => Op::AddElement(self.value(self.operations)),
            OpMix::Bank if self.operations <= OPENING_READS => Op::Read,
            // Maelstrom draws the deltas of pn-counter, and drops the negative ones.
            OpMix::GCounter if !self.biased_read(rng).unwrap_or_else(|| rng.below(3) != 0) => {
                Op::AddDelta(rng.below(5) as i64)
            }
            OpMix::GCounter => Op::Read,
            _ if self.reads(rng) => Op::Read,
            OpMix::PnCounter => Op::AddDelta(rng.below(10) as i64 - 5),
            OpMix::Broadcast => Op::Broadcast(self.element()),
            OpMix::Set => Op::AddElement(self.element()),
            OpMix::Bank => {
                let from = rng.below(ACCOUNTS);
                let to = (from + 1 + rng.below(ACCOUNTS - 1)) % ACCOUNTS;
                Op::Transfer { from, to, amount: 1 + rng.below(5) }
            }
        }
    }

    /// Returns the operation that a probe of the recovery asks for, unless it names a key that was not generated.
    pub fn probe(&mut self, task: &ProbeOp, random: u64) -> Option<Op> {
        match task {
            ProbeOp::Read => self.final_reads(1).into_iter().next(),
            ProbeOp::Drawn(_) => None,
            ProbeOp::Write => {
                let write = self.write(None, random);
                if let Op::Write { key, value } = write {
                    self.probed = ActiveKey { expected: Some(value), ..ActiveKey::new(key) };
                }
                Some(write)
            }
            ProbeOp::Operation(name) => {
                self.kinds().iter().find(|kind| kind.name == *name)?;
                let (key, from) = (self.probed.key, self.probed.expected?);
                let to = self.value(random % VALUES);
                self.probed.expected = Some(to);
                Some(Op::Cas { key, from, to })
            }
            ProbeOp::WriteKey(account) if self.settings.mix == OpMix::Bank => {
                let own = account.parse().ok().filter(|number| *number < ACCOUNTS)?;
                let other = (own + 1 + random / 2 % (ACCOUNTS - 1)) % ACCOUNTS;
                // Either account may be empty.
                let [from, to] = if random.is_multiple_of(2) { [own, other] } else { [other, own] };
                Some(Op::Transfer { from, to, amount: 1 })
            }
            ProbeOp::WriteKey(_) if !self.settings.mix.has_keys() => Some(self.write(None, random)),
            ProbeOp::WriteKey(key) => {
                // Rust tests call the key 7 `k7`.
                let key = key.trim_start_matches('k').parse().ok().filter(|key| *key < self.next_key)?;
                Some(self.write(Some(key), random))
            }
        }
    }

    /// Returns the kinds of operations besides those that `ProbeOp::Read` and `ProbeOp::Write` give.
    pub fn kinds(&self) -> Vec<OperationKind> {
        let cas = OperationKind { name: "cas".to_owned(), category: OpCategory::BuiltIn };
        if self.settings.mix == OpMix::CasRegisters { vec![cas] } else { Vec::new() }
    }

    /// Returns a write of a new value to the key of the latest `ProbeOp::Write`.
    pub(super) fn overwrite_probe(&mut self, random: u64) -> Op {
        self.write(Some(self.probed.key), random)
    }

    /// Returns a write without a condition, of the given key or else of a new one. In a workload without keys it
    /// is any write, and in one without state any operation.
    fn write(&mut self, key: Option<u64>, random: u64) -> Op {
        if !self.settings.mix.has_keys() {
            let usual = std::mem::replace(
                &mut self.bias,
                Bias { read_percent: Some(0), keys: KeySpread::Few, ..Bias::default() },
            );
            let op = self.next(0, random);
            self.bias = usual;
            return op;
        }
        let key = key.unwrap_or(self.next_key);
        self.next_key = self.next_key.max(key + 1);
        self.written.insert(key);
        self.operations += 1;
        let value = self.value(match self.settings.mix {
            OpMix::CasRegisters => random % VALUES,
            OpMix::Registers => self.operations,
            // Ordinary writes count up to `max_writes_per_key` on each key, so a larger value is unique.
            _ => self.settings.max_writes_per_key + self.operations,
        });
        match self.settings.mix {
            OpMix::ListAppend => Op::Txn(json!([["append", key, value]])),
            OpMix::RwRegister => Op::Txn(json!([["w", key, value]])),
            OpMix::Kafka => Op::Send { key: key.to_string(), message: value },
            _ => Op::Write { key, value },
        }
    }

    /// Notes that an operation of this worker has an unknown outcome.
    pub fn unknown(&mut self, worker: usize) {
        if self.settings.mix.has_registers() {
            let first = worker / (2 * self.settings.nodes) * LIVE_REGISTERS;
            for slot in &mut self.slots[first..first + LIVE_REGISTERS] {
                slot.used += UNKNOWN_WEIGHT;
            }
        }
    }

    /// Returns the operations that read back all written data at the end of a run. A transaction
    /// reads at most `txn_length` keys. The result is empty for `kafka`, where each poll depends on
    /// the offsets returned by the previous one.
    pub fn final_reads(&self, txn_length: usize) -> Vec<Op> {
        let mut keys: Vec<_> = self.written.iter().copied().collect();
        if keys.is_empty() {
            keys.push(0);
        }
        match self.settings.mix {
            OpMix::Registers | OpMix::CasRegisters => keys.into_iter().map(|key| Op::Get { key }).collect(),
            OpMix::ListAppend | OpMix::RwRegister => {
                let read = |keys: &[u64]| Op::Txn(keys.iter().map(|key| json!(["r", key, null])).collect());
                keys.chunks(txn_length).map(read).collect()
            }
            OpMix::Bank
            | OpMix::Broadcast
            | OpMix::GCounter
            | OpMix::OnlyAdds
            | OpMix::PnCounter
            | OpMix::Set => {
                vec![Op::Read]
            }
            OpMix::Echo => vec![Op::Echo("the last one".to_owned())],
            OpMix::UniqueIds => vec![Op::Generate],
            OpMix::Kafka => Vec::new(),
        }
    }

    /// Counts a register write, and sometimes returns a fresh key for it that is never overwritten.
    /// At first every third write gets such a key. Later fewer do, so that a long run does not have
    /// too many keys to read back at its end.
    fn single_write_key(&mut self) -> Option<u64> {
        if self.bias.keys == KeySpread::One {
            return None;
        }
        self.register_writes += 1;
        if self.register_writes < self.next_single_write {
            return None;
        }
        self.next_single_write += (self.register_writes / 10).max(3);
        self.written.insert(self.next_key);
        self.next_key += 1;
        Some(self.next_key - 1)
    }

    /// Returns the next value to write, which is `small` unless values are distinctive.
    fn value(&mut self, small: u64) -> u64 {
        self.serial += 1;
        if self.values == Values::Distinctive { distinctive(self.serial) } else { small }
    }

    fn element(&mut self) -> u64 {
        self.next_element += 1;
        self.value(self.next_element - 1)
    }

    /// Counts one use of the key in `slots[slot]`, and returns a copy of that slot. If the key has
    /// reached its usage limit, it is first replaced by a fresh key.
    fn take(&mut self, slot: usize, limit: u64) -> ActiveKey {
        let limit = if self.bias.keys == KeySpread::Many { limit.isqrt() } else { limit };
        if self.slots[slot].used >= limit {
            self.slots[slot] = ActiveKey::new(self.next_key);
            self.next_key += 1;
        }
        self.slots[slot].used += 1;
        self.slots[slot]
    }

    /// Draws an operation on a register. Each client group has two clients per node. One of the two
    /// only reads, so that reads continue while writes hang.
    fn register(&mut self, worker: usize, rng: &mut SmallRng) -> Op {
        let nodes = self.settings.nodes;
        let group = worker / (2 * nodes);
        let slot = group * LIVE_REGISTERS + self.one_of(LIVE_REGISTERS, rng);
        let ActiveKey { key, expected, .. } = self.take(slot, REGISTER_WEIGHT);
        // The last group may have too few clients for that split, so each of them both reads and writes.
        let is_whole = (group + 1) * 2 * nodes <= self.settings.clients;
        let reads = if is_whole { worker % (2 * nodes) < nodes } else { self.reads(rng) };
        if reads {
            return Op::Get { key };
        }
        let has_cas = self.settings.mix == OpMix::CasRegisters;
        let value = self.value(if has_cas { rng.below(VALUES) } else { self.operations });
        if let Some(key) = self.single_write_key() {
            return Op::Write { key, value };
        }
        self.written.insert(key);
        // Choose the value to compare with, or `None` for a plain write. Prefer the register's
        // likely current value, so that some compare-and-sets succeed even in a short run.
        let from = match rng.below(4) {
            _ if !has_cas => None,
            0 => None,
            1 if self.values == Values::Distinctive => {
                // One of the values that were written last.
                Some(distinctive(self.serial.saturating_sub(1 + rng.below(VALUES)).max(1)))
            }
            1 => Some(rng.below(VALUES)),
            _ => expected,
        };
        if from.is_none() || from == expected {
            self.slots[slot].expected = Some(value);
        }
        from.map_or(Op::Write { key, value }, |from| Op::Cas { key, from, to: value })
    }

    fn slot(&self, rng: &mut SmallRng) -> usize {
        self.one_of(self.slots.len(), rng)
    }

    fn one_of(&self, slots: usize, rng: &mut SmallRng) -> usize {
        if matches!(self.bias.keys, KeySpread::Hot | KeySpread::One) { slots - 1 } else { rng.skewed(slots) }
    }

    /// Randomly decides whether an operation is read-only, according to `bias.read_percent`.
    /// Returns `None` if that is not set.
    fn biased_read(&self, rng: &mut SmallRng) -> Option<bool> {
        self.bias.read_percent.map(|percent| rng.percent(percent))
    }

    fn reads(&self, rng: &mut SmallRng) -> bool {
        self.biased_read(rng).unwrap_or_else(|| rng.below(2) == 0)
    }

    fn transaction(&mut self, write: &str, rng: &mut SmallRng) -> Op {
        let length = 1 + rng.below(self.settings.max_txn_length);
        let is_read_only = self.biased_read(rng);
        let step = |index| {
            let slot = self.slot(rng);
            let reads = match is_read_only {
                Some(true) => true,
                // A transaction that must write does so at least in its last step.
                Some(false) if index + 1 == length => false,
                _ => rng.below(2) == 0,
            };
            if reads {
                return json!(["r", self.slots[slot].key, Value::Null]);
            }
            if self.settings.mix == OpMix::RwRegister
                && let Some(key) = self.single_write_key()
            {
                return json!([write, key, self.value(1)]);
            }
            let ActiveKey { key, used, .. } = self.take(slot, self.settings.max_writes_per_key);
            self.written.insert(key);
            json!([write, key, self.value(used)])
        };
        Op::Txn((0..length).map(step).collect())
    }

    fn kafka(&mut self, rng: &mut SmallRng) -> Op {
        match rng.below(256) {
            0 => Op::Crash,
            1..32 => Op::Assign(self.assignment(rng).iter().map(u64::to_string).collect()),
            32..144 => Op::Poll,
            _ => self.send(rng),
        }
    }

    /// Draws the logs that a client polls.
    pub(super) fn assignment(&self, rng: &mut SmallRng) -> BTreeSet<u64> {
        (0..4).map(|_| self.slots[self.slot(rng)].key).collect()
    }

    pub(super) fn send(&mut self, rng: &mut SmallRng) -> Op {
        let ActiveKey { key, used, .. } = self.take(self.slot(rng), self.settings.max_writes_per_key);
        Op::Send { key: key.to_string(), message: self.value(used) }
    }
}
