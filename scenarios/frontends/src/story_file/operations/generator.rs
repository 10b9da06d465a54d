//! The operations that adapters get: those that `maelstrom test` draws, in the words of the story's check.

use serde_json::{Value, json};

use crate::check::StoryCheck;
use crate::generator::{self, Mix, Op, Shape};

/// The accounts of `bank` are 0 to 4.
const ACCOUNTS: u64 = 5;

/// The most keys that each adapter reads in the end: the latest ones.
const FINAL_KEYS: u64 = 20;

/// How the drawn operations are worded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wording {
    AsDrawn,
    /// Without compare-and-set, and each value is written once.
    Unique {
        read: &'static str,
        write: &'static str,
    },
    /// An element or an amount is added by this operation.
    Adds(&'static str),
    /// The same, and only the final operation reads.
    AddsThen {
        add: &'static str,
        last: &'static str,
    },
    Bank,
}

/// The models and workloads that have generated operations.
const TABLE: [(&str, Mix, Wording); 18] = [
    ("register", Mix::Registers, Wording::Unique { read: "read", write: "write" }),
    ("kv", Mix::Registers, Wording::Unique { read: "get", write: "put" }),
    ("cas-register", Mix::Registers, Wording::AsDrawn),
    ("lin-kv", Mix::Registers, Wording::AsDrawn),
    ("set", Mix::Set, Wording::AddsThen { add: "add", last: "read" }),
    ("set-full", Mix::Set, Wording::AsDrawn),
    ("g-set", Mix::Set, Wording::AsDrawn),
    ("broadcast", Mix::Set, Wording::Adds("broadcast")),
    ("append-list", Mix::Set, Wording::Adds("append")),
    ("total-queue", Mix::Set, Wording::AddsThen { add: "enqueue", last: "drain" }),
    ("counter", Mix::GCounter, Wording::AsDrawn),
    ("g-counter", Mix::GCounter, Wording::AsDrawn),
    ("pn-counter", Mix::PnCounter, Wording::AsDrawn),
    ("unique-ids", Mix::UniqueIds, Wording::AsDrawn),
    ("bank", Mix::Set, Wording::Bank),
    ("list-append", Mix::ListAppend, Wording::AsDrawn),
    ("rw-register", Mix::RwRegister, Wording::AsDrawn),
    ("echo", Mix::Echo, Wording::AsDrawn),
];

pub(crate) struct Generator {
    drawn: generator::Generator,
    mix: Mix,
    wording: Wording,
    /// The number of operations so far, which is also a value that no other has.
    count: u64,
}

impl Generator {
    pub(crate) fn new(check: &StoryCheck) -> Result<Generator, String> {
        let name = check.name();
        let Some(&(_, mix, wording)) =
            TABLE.iter().find(|(known, ..)| *known == name.trim_start_matches("txn-"))
        else {
            let known = TABLE.map(|(name, ..)| name).join(", ");
            return Err(format!(
                "operations are only generated for {known}; for this check use `run`, and print them"
            ));
        };
        let shape =
            Shape { mix, nodes: 1, clients: 1, key_count: 4, max_txn_length: 4, max_writes_per_key: 16 };
        Ok(Generator { drawn: generator::Generator::new(shape), mix, wording, count: 0 })
    }

    pub(crate) fn next(&mut self, random: u64) -> Value {
        self.count += 1;
        let op = self.drawn.next(0, random);
        match (op, self.wording) {
            (_, Wording::AddsThen { add, .. }) => json!({"op": add, "value": self.count}),
            (Op::AddElement(value), Wording::Adds(add)) => json!({"op": add, "value": value}),
            (Op::AddElement(_), Wording::Bank) => {
                let from = random % ACCOUNTS;
                json!({"op": "transfer", "from": from, "to": (from + 1 + (random >> 16) % (ACCOUNTS - 1)) % ACCOUNTS, "amount": 1 + (random >> 32) % 5})
            }
            (Op::Write { key, .. } | Op::Cas { key, .. }, Wording::Unique { write, .. }) => {
                json!({"op": write, "key": key, "value": self.count})
            }
            (Op::Write { key, value }, _) => json!({"op": "write", "key": key, "value": value}),
            (Op::Cas { key, from, to }, _) => json!({"op": "cas", "key": key, "from": from, "value": to}),
            (Op::Get { key }, _) => self.read(key),
            (Op::AddElement(value), _) => json!({"op": "add", "value": value}),
            (Op::AddDelta(value), _) => json!({"op": "add", "value": value}),
            (Op::Txn(steps), _) => json!({"op": "txn", "txn": steps}),
            (Op::Echo(text), _) => json!({"op": "echo", "value": text}),
            (Op::Generate, _) => json!({"op": "generate"}),
            (Op::Read, _) => json!({"op": "read"}),
            (other, _) => unreachable!("no mix of the table draws {other:?}"),
        }
    }

    /// Notes that an operation has an unknown outcome.
    pub(crate) fn unknown(&mut self) {
        self.drawn.unknown(0);
    }

    fn read(&self, key: u64) -> Value {
        json!({"op": if let Wording::Unique { read, .. } = self.wording { read } else { "read" }, "key": key})
    }

    /// Returns the operations that each adapter gets after the recovery.
    pub(crate) fn final_reads(&self) -> Vec<Value> {
        let keys = self.drawn.keys().saturating_sub(FINAL_KEYS)..self.drawn.keys();
        vec![match (self.mix, self.wording) {
            (Mix::Registers, _) => return keys.map(|key| self.read(key)).collect(),
            (Mix::ListAppend | Mix::RwRegister, _) => {
                json!({"op": "txn", "txn": Vec::from_iter(keys.map(|key| json!(["r", key, null])))})
            }
            (Mix::Echo, _) => json!({"op": "echo", "value": "the last one"}),
            (Mix::UniqueIds, _) => json!({"op": "generate"}),
            (_, Wording::AddsThen { last, .. }) => json!({"op": last}),
            _ => json!({"op": "read"}),
        }]
    }
}
