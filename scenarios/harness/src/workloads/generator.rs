//! Generates random client operations, for cluster tests and `stormglass maelstrom`.
//!
//! Most operations compete for a few keys at a time, which exposes concurrency bugs. However,
//! overwriting a key hides the loss of its earlier value. Some writes therefore go to a fresh key
//! that is not used again until the final reads at the end of the run.
use std::collections::BTreeSet;

use serde_json::{Value, json};

pub use super::shape::{Bias, Keys, Mix, Op, Shape};
use super::values::{Values, distinctive};
use crate::recovery::{Nature, OperationKind, Task};
use crate::support::rng::Dice;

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
struct Slot {
    key: u64,
    used: u64,
    /// The value that a register would have if all operations so far had succeeded in order.
    expected: Option<u64>,
}

impl Slot {
    fn new(key: u64) -> Slot {
        Slot { key, used: 0, expected: None }
    }
}

pub struct Generator {
    settings: Shape,
    pub bias: Bias,
    pub values: Values,
    /// The number of values that were written so far.
    serial: u64,
    /// The keys currently in use. In register workloads, each group of clients has `LIVE_REGISTERS`
    /// consecutive slots to itself.
    slots: Vec<Slot>,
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
    /// The register of the latest probe that could write any key.
    probed: Slot,
}

impl Generator {
    pub fn new(settings: Shape) -> Generator {
        let groups = settings.clients.div_ceil(2 * settings.nodes);
        let keys =
            if settings.mix.has_registers() { (groups * LIVE_REGISTERS) as u64 } else { settings.key_count };
        Generator {
            settings,
            slots: (0..keys).map(Slot::new).collect(),
            bias: Bias::default(),
            values: Values::Small,
            serial: 0,
            next_key: keys,
            next_element: 0,
            operations: 0,
            written: BTreeSet::new(),
            register_writes: 0,
            next_single_write: 1,
            probed: Slot::new(0),
        }
    }

    pub fn next(&mut self, worker: usize, random: u64) -> Op {
        let dice = &mut Dice(random);
        self.operations += 1;
        match self.settings.mix {
            Mix::Echo => Op::Echo(format!("Please echo {}", dice.below(128))),
            Mix::UniqueIds => Op::Generate,
            Mix::Registers | Mix::CasRegisters => self.register(worker, dice),
            Mix::ListAppend => self.transaction("append", dice),
            Mix::RwRegister => self.transaction("w", dice),
            Mix::Kafka => self.kafka(dice),
            Mix::OnlyAdds => Op::AddElement(self.value(self.operations)),
            Mix::Bank if self.operations <= OPENING_READS => Op::Read,
            // Maelstrom draws the deltas of pn-counter, and drops the negative ones.
            Mix::GCounter if !self.biased_read(dice).unwrap_or_else(|| dice.below(3) != 0) => {
                Op::AddDelta(dice.below(5) as i64)
            }
            Mix::GCounter => Op::Read,
            _ if self.reads(dice) => Op::Read,
            Mix::PnCounter => Op::AddDelta(dice.below(10) as i64 - 5),
            Mix::Broadcast => Op::Broadcast(self.element()),
            Mix::Set => Op::AddElement(self.element()),
            Mix::Bank => {
                let from = dice.below(ACCOUNTS);
                let to = (from + 1 + dice.below(ACCOUNTS - 1)) % ACCOUNTS;
                Op::Transfer { from, to, amount: 1 + dice.below(5) }
            }
        }
    }

    /// Returns the operation that a probe of the recovery asks for, unless it names a key that was not generated.
    pub fn probe(&mut self, task: &Task, random: u64) -> Option<Op> {
        match task {
            Task::Read => self.final_reads(1).into_iter().next(),
            Task::Write => {
                let write = self.write(None, random);
                if let Op::Write { key, value } = write {
                    self.probed = Slot { expected: Some(value), ..Slot::new(key) };
                }
                Some(write)
            }
            Task::Operation(name) => {
                self.kinds().iter().find(|kind| kind.name == *name)?;
                let (key, from) = (self.probed.key, self.probed.expected?);
                let to = self.value(random % VALUES);
                self.probed.expected = Some(to);
                Some(Op::Cas { key, from, to })
            }
            Task::WriteKey(account) if self.settings.mix == Mix::Bank => {
                let own = account.parse().ok().filter(|it| *it < ACCOUNTS)?;
                let other = (own + 1 + random / 2 % (ACCOUNTS - 1)) % ACCOUNTS;
                // Either account may be empty.
                let [from, to] = if random.is_multiple_of(2) { [own, other] } else { [other, own] };
                Some(Op::Transfer { from, to, amount: 1 })
            }
            Task::WriteKey(_) if !self.settings.mix.has_keys() => Some(self.write(None, random)),
            Task::WriteKey(key) => {
                // Rust tests call the key 7 `k7`.
                let key = key.trim_start_matches('k').parse().ok().filter(|key| *key < self.next_key)?;
                Some(self.write(Some(key), random))
            }
        }
    }

    /// Returns the kinds of operations besides those that `Task::Read` and `Task::Write` give.
    pub fn kinds(&self) -> Vec<OperationKind> {
        let has_cas = self.settings.mix == Mix::CasRegisters;
        Vec::from_iter(has_cas.then(|| OperationKind { name: "cas".to_owned(), nature: Nature::BuiltIn }))
    }

    /// Returns a write of a new value to the key of the latest probe that could write any key.
    pub(super) fn overwrite_probe(&mut self, random: u64) -> Op {
        self.write(Some(self.probed.key), random)
    }

    /// Returns a write without a condition, of the given key or else of a new one. In a workload without keys it
    /// is any write, and in one without state any operation.
    fn write(&mut self, key: Option<u64>, random: u64) -> Op {
        if !self.settings.mix.has_keys() {
            let usual = std::mem::replace(
                &mut self.bias,
                Bias { read_percent: Some(0), keys: Keys::Few, ..Bias::default() },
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
            Mix::CasRegisters => random % VALUES,
            Mix::Registers => self.operations,
            // Transactions and logs number the writes of each key.
            _ => self.settings.max_writes_per_key + self.operations,
        });
        match self.settings.mix {
            Mix::ListAppend => Op::Txn(json!([["append", key, value]])),
            Mix::RwRegister => Op::Txn(json!([["w", key, value]])),
            Mix::Kafka => Op::Send { key: key.to_string(), message: value },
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
        let mut keys = Vec::from_iter(self.written.iter().copied());
        if keys.is_empty() {
            keys.push(0);
        }
        match self.settings.mix {
            Mix::Registers | Mix::CasRegisters => keys.into_iter().map(|key| Op::Get { key }).collect(),
            Mix::ListAppend | Mix::RwRegister => {
                let read = |keys: &[u64]| Op::Txn(keys.iter().map(|key| json!(["r", key, null])).collect());
                keys.chunks(txn_length).map(read).collect()
            }
            Mix::Bank | Mix::Broadcast | Mix::GCounter | Mix::OnlyAdds | Mix::PnCounter | Mix::Set => {
                vec![Op::Read]
            }
            Mix::Echo => vec![Op::Echo("the last one".to_owned())],
            Mix::UniqueIds => vec![Op::Generate],
            Mix::Kafka => Vec::new(),
        }
    }

    /// Counts a register write, and sometimes returns a fresh key for it that is never overwritten.
    /// At first every third write gets such a key. Later fewer do, so that a long run does not have
    /// too many keys to read back at its end.
    fn single_write_key(&mut self) -> Option<u64> {
        if self.bias.keys == Keys::One {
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
    fn take(&mut self, slot: usize, limit: u64) -> Slot {
        let limit = if self.bias.keys == Keys::Many { limit.isqrt() } else { limit };
        if self.slots[slot].used >= limit {
            self.slots[slot] = Slot::new(self.next_key);
            self.next_key += 1;
        }
        self.slots[slot].used += 1;
        self.slots[slot]
    }

    /// Draws an operation on a register. Each client group has two clients per node. One of the two
    /// only reads, so that reads continue while writes hang.
    fn register(&mut self, worker: usize, dice: &mut Dice) -> Op {
        let nodes = self.settings.nodes;
        let group = worker / (2 * nodes);
        let slot = group * LIVE_REGISTERS + self.one_of(LIVE_REGISTERS, dice);
        let Slot { key, expected, .. } = self.take(slot, REGISTER_WEIGHT);
        let is_whole = (group + 1) * 2 * nodes <= self.settings.clients;
        let reads = if is_whole { worker % (2 * nodes) < nodes } else { self.reads(dice) };
        if reads {
            return Op::Get { key };
        }
        let has_cas = self.settings.mix == Mix::CasRegisters;
        let value = self.value(if has_cas { dice.below(VALUES) } else { self.operations });
        if let Some(key) = self.single_write_key() {
            return Op::Write { key, value };
        }
        self.written.insert(key);
        // Choose the value to compare with, or `None` for a plain write. Prefer the register's
        // likely current value, so that some compare-and-sets succeed even in a short run.
        let from = match dice.below(4) {
            _ if !has_cas => None,
            0 => None,
            1 if self.values == Values::Distinctive => {
                Some(distinctive(self.serial.saturating_sub(1 + dice.below(VALUES)).max(1)))
            }
            1 => Some(dice.below(VALUES)),
            _ => expected,
        };
        if from.is_none() || from == expected {
            self.slots[slot].expected = Some(value);
        }
        from.map_or(Op::Write { key, value }, |from| Op::Cas { key, from, to: value })
    }

    fn slot(&self, dice: &mut Dice) -> usize {
        self.one_of(self.slots.len(), dice)
    }

    fn one_of(&self, slots: usize, dice: &mut Dice) -> usize {
        if matches!(self.bias.keys, Keys::Hot | Keys::One) { slots - 1 } else { dice.skewed(slots) }
    }

    /// Randomly decides whether an operation is read-only, according to `bias.read_percent`.
    /// Returns `None` if that is not set.
    fn biased_read(&self, dice: &mut Dice) -> Option<bool> {
        self.bias.read_percent.map(|percent| dice.percent(percent))
    }

    fn reads(&self, dice: &mut Dice) -> bool {
        self.biased_read(dice).unwrap_or_else(|| dice.below(2) == 0)
    }

    fn transaction(&mut self, write: &str, dice: &mut Dice) -> Op {
        let length = 1 + dice.below(self.settings.max_txn_length);
        let is_read_only = self.biased_read(dice);
        let step = |index| {
            let slot = self.slot(dice);
            let reads = match is_read_only {
                Some(true) => true,
                Some(false) if index + 1 == length => false,
                _ => dice.below(2) == 0,
            };
            if reads {
                return json!(["r", self.slots[slot].key, Value::Null]);
            }
            if self.settings.mix == Mix::RwRegister
                && let Some(key) = self.single_write_key()
            {
                return json!([write, key, self.value(1)]);
            }
            let Slot { key, used, .. } = self.take(slot, self.settings.max_writes_per_key);
            self.written.insert(key);
            json!([write, key, self.value(used)])
        };
        Op::Txn((0..length).map(step).collect())
    }

    fn kafka(&mut self, dice: &mut Dice) -> Op {
        match dice.below(256) {
            0 => Op::Crash,
            1..32 => Op::Assign(self.assignment(dice).iter().map(u64::to_string).collect()),
            32..144 => Op::Poll,
            _ => self.send(dice),
        }
    }

    /// Draws the logs that a client polls.
    pub(super) fn assignment(&self, dice: &mut Dice) -> BTreeSet<u64> {
        (0..4).map(|_| self.slots[self.slot(dice)].key).collect()
    }

    pub(super) fn send(&mut self, dice: &mut Dice) -> Op {
        let Slot { key, used, .. } = self.take(self.slot(dice), self.settings.max_writes_per_key);
        Op::Send { key: key.to_string(), message: self.value(used) }
    }
}
