//! The types of the operations that `generator.rs` draws, and of its settings.

use serde_json::Value;

/// An operation that a client is to perform.
#[derive(Clone, Debug)]
pub enum Op {
    Echo(String),
    /// Asks for a unique ID.
    Generate,
    /// Sends a message that all nodes must receive.
    Broadcast(u64),
    AddElement(u64),
    /// Adds to a counter.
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
    Transfer {
        from: u64,
        to: u64,
        amount: u64,
    },
    /// A transaction, as a JSON list of steps `[verb, key, value]`. The verbs are `r`, `w` and `append`.
    Txn(Value),
    /// Appends a message to the log `key`.
    Send {
        key: String,
        message: u64,
    },
    /// Reads the next messages of the assigned logs.
    Poll,
    /// Sets the logs that a Kafka client polls.
    Assign(Vec<String>),
    /// Simulates a crash of a Kafka client, which forgets its offsets.
    Crash,
}

/// Which operations are drawn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OpMix {
    /// Transfers between accounts, and reads of all balances.
    Bank,
    Broadcast,
    /// Reads, writes and compare-and-sets on registers, with values from a small range.
    CasRegisters,
    Echo,
    /// Additions to a counter that only grows, and reads.
    GCounter,
    /// Sends and polls on append-only logs.
    Kafka,
    /// Transactions that append to lists and read them.
    ListAppend,
    /// Only additions of unique elements. Nothing is read until the end of the run.
    OnlyAdds,
    /// Positive and negative additions to a counter, and reads.
    PnCounter,
    /// Reads and writes on registers. Each write has a unique value.
    Registers,
    /// Transactions that read and write registers.
    RwRegister,
    Set,
    UniqueIds,
}

impl OpMix {
    pub fn has_keys(self) -> bool {
        self.has_registers() || matches!(self, Self::ListAppend | Self::RwRegister | Self::Kafka)
    }

    /// Returns whether the workload writes data that the final reads must return.
    pub fn has_state(self) -> bool {
        !matches!(self, Self::Echo | Self::UniqueIds)
    }

    pub(super) fn has_registers(self) -> bool {
        matches!(self, Self::Registers | Self::CasRegisters)
    }
}

/// The settings of a generator, with Maelstrom's names.
pub struct GeneratorConfig {
    pub mix: OpMix,
    pub nodes: usize,
    pub clients: usize,
    /// The number of keys that transactions or logs use at a time.
    pub key_count: u64,
    pub max_txn_length: u64,
    /// The number of writes after which such a key is replaced by a fresh one.
    pub max_writes_per_key: u64,
}

impl GeneratorConfig {
    /// Returns the settings for the clients of a cluster test, which all draw from one group of keys.
    pub fn for_adapters(mix: OpMix) -> Self {
        Self { mix, nodes: 1, clients: 1, key_count: 4, max_txn_length: 4, max_writes_per_key: 16 }
    }
}

/// How operations are spread over keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeySpread {
    #[default]
    Few,
    /// Operations compete for one key at a time, apart from the writes that go to a fresh key.
    Hot,
    /// All operations use one key.
    One,
    /// Each key is replaced after a few operations.
    Many,
}

/// Adjusts a workload's default share of reads, and its choice of keys and servers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bias {
    /// The percentage of operations that are read-only, or `None` for the workload's default.
    pub read_percent: Option<u64>,
    pub keys: KeySpread,
    /// Whether to send the operation to the server that answered the previous one. Spikes set this, because switching
    /// to a paused or partitioned server would block the client until its timeout.
    pub keeps_server: bool,
    /// Whether to use also the features of a store that this seed leaves out, but not the one that erases all data.
    pub has_all_features: bool,
}
