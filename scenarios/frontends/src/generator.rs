//! Draws the operations of a workload, for Maelstrom and for the adapters of story files.

use std::collections::BTreeSet;

use serde_json::{Value, json};

/// An operation that a client is to perform.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    Echo(String),
    Generate,
    Broadcast(u64),
    AddElement(u64),
    AddDelta(i64),
    /// Reads a whole set or counter.
    Read,
    Get {
        key: u64,
    },
    Write {
        key: u64,
        value: u64,
    },
    Cas {
        key: u64,
        from: u64,
        to: u64,
    },
    Txn(Value),
    Send {
        key: String,
        message: u64,
    },
    Poll,
    Assign(Vec<String>),
    /// The client forgets its positions.
    Crash,
}

/// Which operations are drawn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mix {
    Broadcast,
    Echo,
    GCounter,
    Kafka,
    ListAppend,
    PnCounter,
    Registers,
    RwRegister,
    Set,
    UniqueIds,
}

/// The settings of a generator, with Maelstrom's names.
pub(crate) struct Shape {
    pub(crate) mix: Mix,
    pub(crate) nodes: usize,
    pub(crate) clients: usize,
    pub(crate) key_count: u64,
    pub(crate) max_txn_length: u64,
    pub(crate) max_writes_per_key: u64,
}

/// The registers of `lin-kv` hold values below this.
const VALUES: u64 = 5;

/// The weight of the operations on a register before its clients take a new one, which bounds the checker's search.
const REGISTER_WEIGHT: u64 = 400;

/// The weight of an operation of unknown outcome. Others weigh 1.
const UNKNOWN_WEIGHT: u64 = 40;

/// The random numbers of one operation (SplitMix64). They come from a single draw, so that `shrink` can leave out an
/// operation without changing the others.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((u128::from(mixed ^ mixed >> 31) * u128::from(limit)) >> 64) as u64
    }
}

/// A key in use, and how much it has been used.
#[derive(Clone, Copy)]
struct Slot {
    key: u64,
    used: u64,
}

pub(crate) struct Generator {
    settings: Shape,
    /// For `lin-kv` one for each group of clients.
    slots: Vec<Slot>,
    next_key: u64,
    next_element: u64,
}

impl Generator {
    pub(crate) fn new(settings: Shape) -> Generator {
        let groups = settings.clients.div_ceil(2 * settings.nodes) as u64;
        let keys = if settings.mix == Mix::Registers { groups } else { settings.key_count };
        Generator {
            settings,
            slots: (0..keys).map(|key| Slot { key, used: 0 }).collect(),
            next_key: keys,
            next_element: 0,
        }
    }

    pub(crate) fn next(&mut self, worker: usize, random: u64) -> Op {
        let dice = &mut Dice(random);
        match self.settings.mix {
            Mix::Echo => Op::Echo(format!("Please echo {}", dice.below(128))),
            Mix::UniqueIds => Op::Generate,
            Mix::Registers => self.register(worker, dice),
            Mix::ListAppend => self.transaction("append", dice),
            Mix::RwRegister => self.transaction("w", dice),
            Mix::Kafka => self.kafka(dice),
            // Maelstrom draws the deltas of pn-counter, and drops the negative ones.
            Mix::GCounter if dice.below(3) == 0 => Op::AddDelta(dice.below(5) as i64),
            Mix::GCounter => Op::Read,
            _ if dice.below(2) == 0 => Op::Read,
            Mix::PnCounter => Op::AddDelta(dice.below(10) as i64 - 5),
            Mix::Broadcast => Op::Broadcast(self.element()),
            Mix::Set => Op::AddElement(self.element()),
        }
    }

    /// Notes that an operation of this worker has an unknown outcome.
    pub(crate) fn unknown(&mut self, worker: usize) {
        if self.settings.mix == Mix::Registers {
            self.slots[worker / (2 * self.settings.nodes)].used += UNKNOWN_WEIGHT;
        }
    }

    /// Returns the number of keys so far.
    pub(crate) fn keys(&self) -> u64 {
        self.next_key
    }

    fn element(&mut self) -> u64 {
        self.next_element += 1;
        self.next_element - 1
    }

    /// Uses the key of a slot, after replacing it if it has been used `limit` times.
    fn take(&mut self, slot: usize, limit: u64) -> Slot {
        if self.slots[slot].used >= limit {
            self.slots[slot] = Slot { key: self.next_key, used: 0 };
            self.next_key += 1;
        }
        self.slots[slot].used += 1;
        self.slots[slot]
    }

    /// Two clients of each node share a register. One only reads, so that reads continue while writes hang.
    fn register(&mut self, worker: usize, dice: &mut Dice) -> Op {
        let nodes = self.settings.nodes;
        let group = worker / (2 * nodes);
        let key = self.take(group, REGISTER_WEIGHT).key;
        let is_whole = (group + 1) * 2 * nodes <= self.settings.clients;
        let reads = if is_whole { worker % (2 * nodes) < nodes } else { dice.below(2) == 0 };
        match dice.below(3) {
            _ if reads => Op::Get { key },
            0 => Op::Write { key, value: dice.below(VALUES) },
            _ => Op::Cas { key, from: dice.below(VALUES), to: dice.below(VALUES) },
        }
    }

    /// Draws a slot. Each is twice as likely as the one before it.
    fn slot(&self, dice: &mut Dice) -> usize {
        let halvings = dice.below(u64::MAX).leading_zeros() as usize;
        self.slots.len() - 1 - halvings % self.slots.len()
    }

    fn transaction(&mut self, write: &str, dice: &mut Dice) -> Op {
        let length = 1 + dice.below(self.settings.max_txn_length);
        let step = |_| {
            let slot = self.slot(dice);
            if dice.below(2) == 0 {
                return json!(["r", self.slots[slot].key, Value::Null]);
            }
            let Slot { key, used } = self.take(slot, self.settings.max_writes_per_key);
            json!([write, key, used])
        };
        Op::Txn((0..length).map(step).collect())
    }

    fn kafka(&mut self, dice: &mut Dice) -> Op {
        match dice.below(256) {
            0 => Op::Crash,
            1..32 => {
                let keys: BTreeSet<u64> = (0..4).map(|_| self.slots[self.slot(dice)].key).collect();
                Op::Assign(keys.iter().map(u64::to_string).collect())
            }
            32..144 => Op::Poll,
            _ => {
                let Slot { key, used } = self.take(self.slot(dice), self.settings.max_writes_per_key);
                Op::Send { key: key.to_string(), message: used }
            }
        }
    }
}
