//! Generates random client operations, for cluster tests and `stormglass maelstrom`.
//!
//! Most operations compete for a few keys, which exposes concurrency bugs. Each of these keys occupies a *slot* until
//! it has been used often, and is then replaced, to bound the checker's search. Since overwriting a key hides the loss
//! of its earlier value, some writes go to a fresh key instead, which only the final reads use again.

use std::collections::BTreeSet;

use serde_json::{Value, json};

pub use super::shape::{Bias, GeneratorConfig, KeySpread, Op, OpMix};
use super::values::{Values, distinctive};
use crate::recovery::{OpCategory, OperationKind, ProbeOp};
use crate::support::SmallRng;

/// The worker that all clients of a cluster test count as, so that they share its keys.
pub(super) const ONLY_WORKER: usize = 0;

/// The exclusive upper bound on the small values of registers with compare-and-set.
const CAS_VALUES: u64 = 5;

/// The number of uses after which a register is replaced. An operation of unknown outcome makes checking much more
/// expensive, so it counts as further uses of every register of its client's group.
const MAX_REGISTER_USES: u64 = 400;
const USES_PER_UNKNOWN: u64 = 20;

/// The number of registers that a group of clients uses at a time. A group has two clients for each node.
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

/// The source of a run's operations. Maelstrom's clients are its *workers*, numbered from 0.
pub struct Generator {
    config: GeneratorConfig,
    pub bias: Bias,
    pub values: Values,
    /// The number of values that were written so far.
    serial: u64,
    /// In register workloads, each group of clients has `LIVE_REGISTERS` consecutive slots to itself.
    slots: Vec<ActiveKey>,
    next_key: u64,
    elements: u64,
    /// The number of operations so far. It also serves as a unique value to write.
    operations: u64,
    /// The keys for which a write was generated. They are all read back at the end of the run.
    written: BTreeSet<u64>,
    /// The number of writes to registers so far.
    register_writes: u64,
    /// The value of `register_writes` at which the next write goes to a fresh key.
    next_write_once: u64,
    /// The register that the latest `ProbeOp::Write` has written. Probes of other operations, such as `cas`, reuse it.
    probed: ActiveKey,
}

impl Generator {
    pub fn new(config: GeneratorConfig) -> Generator {
        let groups = config.clients.div_ceil(2 * config.nodes);
        let keys =
            if config.mix.has_registers() { (groups * LIVE_REGISTERS) as u64 } else { config.key_count };
        Generator {
            config,
            slots: (0..keys).map(ActiveKey::new).collect(),
            bias: Bias::default(),
            values: Values::Small,
            serial: 0,
            next_key: keys,
            elements: 0,
            operations: 0,
            written: BTreeSet::new(),
            register_writes: 0,
            next_write_once: 1,
            probed: ActiveKey::new(0),
        }
    }

    /// Draws an operation for the client with the index `worker`.
    pub fn next(&mut self, worker: usize, random: u64) -> Op {
        let rng = &mut SmallRng(random);
        self.operations += 1;
        match self.config.mix {
            OpMix::Echo => Op::Echo(format!("Please echo {}", rng.below(128))),
            OpMix::UniqueIds => Op::Generate,
            OpMix::Registers | OpMix::CasRegisters => self.register_op(worker, rng),
            OpMix::ListAppend => self.transaction("append", rng),
            OpMix::RwRegister => self.transaction("w", rng),
            OpMix::Kafka => self.kafka(rng),
            OpMix::OnlyAdds => Op::AddElement(self.next_value(self.operations)),
            OpMix::Bank if self.operations <= OPENING_READS => Op::Read,
            // Maelstrom draws the deltas of pn-counter and drops the negative ones, so two thirds are reads.
            OpMix::GCounter if self.biased_read(rng).unwrap_or_else(|| rng.below(3) != 0) => Op::Read,
            OpMix::GCounter => Op::AddDelta(rng.below(5) as i64),
            OpMix::PnCounter | OpMix::Broadcast | OpMix::Set | OpMix::Bank if self.draws_read(rng) => {
                Op::Read
            }
            OpMix::PnCounter => Op::AddDelta(rng.below(10) as i64 - 5),
            OpMix::Broadcast => Op::Broadcast(self.next_element()),
            OpMix::Set => Op::AddElement(self.next_element()),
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
                let write = self.write(self.next_key, random);
                if let Op::Write { key, value } = write {
                    self.probed = ActiveKey { expected: Some(value), ..ActiveKey::new(key) };
                }
                Some(write)
            }
            ProbeOp::Operation(name) if self.kinds().iter().all(|kind| kind.name != *name) => None,
            ProbeOp::Operation(_) => {
                let (key, from) = (self.probed.key, self.probed.expected?);
                let to = self.next_value(random % CAS_VALUES);
                self.probed.expected = Some(to);
                Some(Op::Cas { key, from, to })
            }
            ProbeOp::WriteKey(account) if self.config.mix == OpMix::Bank => {
                let own = account.parse().ok().filter(|number| *number < ACCOUNTS)?;
                let other = (own + 1 + random / 2 % (ACCOUNTS - 1)) % ACCOUNTS;
                // Either account may be empty.
                let [from, to] = if random.is_multiple_of(2) { [own, other] } else { [other, own] };
                Some(Op::Transfer { from, to, amount: 1 })
            }
            ProbeOp::WriteKey(_) if !self.config.mix.has_keys() => Some(self.keyless_write(random)),
            ProbeOp::WriteKey(key) => {
                // Rust tests call the key 7 `k7`.
                let key = key.trim_start_matches('k').parse().ok().filter(|key| *key < self.next_key)?;
                Some(self.write(key, random))
            }
        }
    }

    /// Returns the kinds of operations besides those that `ProbeOp::Read` and `ProbeOp::Write` give.
    pub fn kinds(&self) -> Vec<OperationKind> {
        let cas = OperationKind { name: "cas".to_owned(), category: OpCategory::BuiltIn };
        if self.config.mix == OpMix::CasRegisters { vec![cas] } else { Vec::new() }
    }

    /// Returns a write of a new value to the key of the latest `ProbeOp::Write`.
    pub(super) fn overwrite_probe(&mut self, random: u64) -> Op {
        self.write(self.probed.key, random)
    }

    /// Returns any write of a workload without keys, or any operation of one without state.
    fn keyless_write(&mut self, random: u64) -> Op {
        let usual = std::mem::replace(&mut self.bias, Bias { read_percent: Some(0), ..Bias::default() });
        let op = self.next(ONLY_WORKER, random);
        self.bias = usual;
        op
    }

    /// Returns an unconditional write of `key`, which may be the unused `next_key`.
    fn write(&mut self, key: u64, random: u64) -> Op {
        if !self.config.mix.has_keys() {
            return self.keyless_write(random);
        }
        self.next_key = self.next_key.max(key + 1);
        self.written.insert(key);
        self.operations += 1;
        let value = self.next_value(match self.config.mix {
            OpMix::CasRegisters => random % CAS_VALUES,
            OpMix::Registers => self.operations,
            // Ordinary writes count up to `max_writes_per_key` on each key, so a larger value is unique.
            _ => self.config.max_writes_per_key + self.operations,
        });
        match self.config.mix {
            OpMix::ListAppend => Op::Txn(json!([["append", key, value]])),
            OpMix::RwRegister => Op::Txn(json!([["w", key, value]])),
            OpMix::Kafka => Op::Send { key: key.to_string(), message: value },
            _ => Op::Write { key, value },
        }
    }

    /// Notes that an operation of this worker has an unknown outcome.
    pub fn unknown(&mut self, worker: usize) {
        if self.config.mix.has_registers() {
            let first = worker / (2 * self.config.nodes) * LIVE_REGISTERS;
            for slot in &mut self.slots[first..first + LIVE_REGISTERS] {
                slot.used += USES_PER_UNKNOWN;
            }
        }
    }

    /// Returns the operations that read back all written data, with at most `txn_length` keys in a transaction. There
    /// are none for `kafka`, where each poll depends on the offsets that the previous one has returned.
    pub fn final_reads(&self, txn_length: usize) -> Vec<Op> {
        let mut keys: Vec<_> = self.written.iter().copied().collect();
        if keys.is_empty() {
            keys.push(0);
        }
        match self.config.mix {
            OpMix::Registers | OpMix::CasRegisters => keys.into_iter().map(|key| Op::Get { key }).collect(),
            OpMix::ListAppend | OpMix::RwRegister => {
                let read = |keys: &[u64]| Op::Txn(keys.iter().map(|key| json!(["r", key, null])).collect());
                keys.chunks(txn_length).map(read).collect()
            }
            OpMix::Bank | OpMix::GCounter | OpMix::PnCounter => vec![Op::Read],
            OpMix::Broadcast | OpMix::OnlyAdds | OpMix::Set => vec![Op::Read],
            OpMix::Echo => vec![Op::Echo("the last one".to_owned())],
            OpMix::UniqueIds => vec![Op::Generate],
            OpMix::Kafka => Vec::new(),
        }
    }

    /// Counts a register write, and sometimes returns a fresh key for it that is never overwritten. At first every
    /// third write gets one. Later fewer do, so that a long run does not have too many keys to read back.
    fn write_once_key(&mut self) -> Option<u64> {
        if self.bias.keys == KeySpread::One {
            return None;
        }
        self.register_writes += 1;
        if self.register_writes < self.next_write_once {
            return None;
        }
        self.next_write_once += (self.register_writes / 10).max(3);
        self.written.insert(self.next_key);
        self.next_key += 1;
        Some(self.next_key - 1)
    }

    /// Returns the next value to write, which is `small` unless values are distinctive.
    fn next_value(&mut self, small: u64) -> u64 {
        self.serial += 1;
        if self.values == Values::Distinctive { distinctive(self.serial) } else { small }
    }

    fn next_element(&mut self) -> u64 {
        self.elements += 1;
        self.next_value(self.elements - 1)
    }

    /// Counts one use of the key in a slot, and returns it. A key that has had `limit` uses is replaced first.
    fn use_slot(&mut self, slot: usize, limit: u64) -> ActiveKey {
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
    fn register_op(&mut self, worker: usize, rng: &mut SmallRng) -> Op {
        let nodes = self.config.nodes;
        let group = worker / (2 * nodes);
        let slot = group * LIVE_REGISTERS + self.draw_index(LIVE_REGISTERS, rng);
        let ActiveKey { key, expected, .. } = self.use_slot(slot, MAX_REGISTER_USES);
        // The last group may have too few clients for that split, so each of them both reads and writes.
        let is_full_group = (group + 1) * 2 * nodes <= self.config.clients;
        let is_read = if is_full_group { worker % (2 * nodes) < nodes } else { self.draws_read(rng) };
        if is_read {
            return Op::Get { key };
        }
        let has_cas = self.config.mix == OpMix::CasRegisters;
        let value = self.next_value(if has_cas { rng.below(CAS_VALUES) } else { self.operations });
        if let Some(key) = self.write_once_key() {
            return Op::Write { key, value };
        }
        self.written.insert(key);
        let from = if has_cas { self.draw_compared(expected, rng) } else { None };
        if from.is_none() || from == expected {
            self.slots[slot].expected = Some(value);
        }
        from.map_or(Op::Write { key, value }, |from| Op::Cas { key, from, to: value })
    }

    /// Draws the value with which a compare-and-set compares, or `None` for a plain write. Half of the time it is the
    /// `expected` one, so that some succeed even in a short run.
    fn draw_compared(&self, expected: Option<u64>, rng: &mut SmallRng) -> Option<u64> {
        match rng.below(4) {
            0 => None,
            1 if self.values == Values::Distinctive => {
                let recent = self.serial.saturating_sub(1 + rng.below(CAS_VALUES));
                Some(distinctive(recent.max(1)))
            }
            1 => Some(rng.below(CAS_VALUES)),
            _ => expected,
        }
    }

    fn draw_slot(&self, rng: &mut SmallRng) -> usize {
        self.draw_index(self.slots.len(), rng)
    }

    /// Draws one of `slots` indices, preferring the later ones.
    fn draw_index(&self, slots: usize, rng: &mut SmallRng) -> usize {
        if matches!(self.bias.keys, KeySpread::Hot | KeySpread::One) { slots - 1 } else { rng.skewed(slots) }
    }

    /// Draws whether an operation is read-only, if the bias sets the share of reads.
    fn biased_read(&self, rng: &mut SmallRng) -> Option<bool> {
        self.bias.read_percent.map(|percent| rng.percent(percent))
    }

    fn draws_read(&self, rng: &mut SmallRng) -> bool {
        self.biased_read(rng).unwrap_or_else(|| rng.below(2) == 0)
    }

    fn transaction(&mut self, write_verb: &str, rng: &mut SmallRng) -> Op {
        let length = 1 + rng.below(self.config.max_txn_length);
        let is_read_only = self.biased_read(rng);
        let mut steps = Vec::new();
        for position in 1..=length {
            let slot = self.draw_slot(rng);
            let is_read = match is_read_only {
                Some(true) => true,
                // A transaction that must write does so at least in its last step.
                Some(false) if position == length => false,
                _ => rng.below(2) == 0,
            };
            if is_read {
                steps.push(json!(["r", self.slots[slot].key, null]));
            } else if self.config.mix == OpMix::RwRegister
                && let Some(key) = self.write_once_key()
            {
                steps.push(json!([write_verb, key, self.next_value(1)]));
            } else {
                let ActiveKey { key, used, .. } = self.use_slot(slot, self.config.max_writes_per_key);
                self.written.insert(key);
                steps.push(json!([write_verb, key, self.next_value(used)]));
            }
        }
        Op::Txn(Value::Array(steps))
    }

    fn kafka(&mut self, rng: &mut SmallRng) -> Op {
        match rng.below(256) {
            0 => Op::Crash,
            1..32 => Op::Assign(self.assignment(rng).iter().map(u64::to_string).collect()),
            32..144 => Op::Poll,
            _ => self.send(rng),
        }
    }

    /// Draws up to four logs for a client to poll.
    pub(super) fn assignment(&self, rng: &mut SmallRng) -> BTreeSet<u64> {
        (0..4).map(|_| self.slots[self.draw_slot(rng)].key).collect()
    }

    pub(super) fn send(&mut self, rng: &mut SmallRng) -> Op {
        let ActiveKey { key, used, .. } = self.use_slot(self.draw_slot(rng), self.config.max_writes_per_key);
        Op::Send { key: key.to_string(), message: self.next_value(used) }
    }
}
