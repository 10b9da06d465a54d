//! Anomalies and verdicts.

use super::history::Scalar;
use std::fmt::{Display, Formatter};

/// The kind of an anomaly, by the names of Adya 1999, Berenson et al. 1995 and Elle (Kingsbury & Alvaro
/// 2020). The most serious comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phenomenon {
    /// A read saw a value that was not written.
    GarbageRead,
    /// A read saw an element of a list twice that was appended once.
    DuplicateElements,
    /// Neither of two reads of a list is a prefix of the other.
    IncompatibleOrder,
    /// A read contradicts what its own transaction wrote.
    Internal,
    /// A committed append stands behind an aborted one, so that it changed a state that never existed.
    DirtyUpdate,
    /// Aborted read: a read saw a value of an aborted transaction.
    G1a,
    /// Intermediate read: a read saw a value that was overwritten by the same transaction that wrote it.
    G1b,
    /// Dirty write: a cycle of writes overwriting writes.
    G0,
    /// Circular information flow: a cycle of writes overwriting writes and reads seeing writes.
    G1c,
    /// Two reads of one transaction differ, although it wrote nothing in between.
    NonRepeatableRead,
    /// A [`GSingle`](Phenomenon::GSingle) on one key: a transaction read it, others overwrote that version,
    /// and the transaction overwrote theirs without having read it.
    LostUpdate,
    /// A cycle with exactly one anti-dependency: read skew.
    GSingle,
    /// Two readers see two independent writes in opposite orders.
    LongFork,
    /// A cycle with several anti-dependencies, no two of which follow each other.
    GNonadjacent,
    /// Each of two transactions read a version that the other one overwrote.
    WriteSkew,
    /// A cycle in which two anti-dependencies follow each other.
    G2Item,
}

impl Phenomenon {
    /// Returns the usual name, such as `G-single`.
    pub fn name(self) -> &'static str {
        match self {
            Phenomenon::GarbageRead => "garbage-read",
            Phenomenon::DuplicateElements => "duplicate-elements",
            Phenomenon::IncompatibleOrder => "incompatible-order",
            Phenomenon::Internal => "internal",
            Phenomenon::DirtyUpdate => "dirty-update",
            Phenomenon::G1a => "G1a",
            Phenomenon::G1b => "G1b",
            Phenomenon::G0 => "G0",
            Phenomenon::G1c => "G1c",
            Phenomenon::NonRepeatableRead => "non-repeatable-read",
            Phenomenon::LostUpdate => "lost-update",
            Phenomenon::GSingle => "G-single",
            Phenomenon::LongFork => "long-fork",
            Phenomenon::GNonadjacent => "G-nonadjacent",
            Phenomenon::WriteSkew => "write-skew",
            Phenomenon::G2Item => "G2-item",
        }
    }
}

/// The order that a cycle needs besides that of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Beyond {
    /// None.
    Nothing,
    /// The order of the transactions of a client.
    Process,
    /// The order of transactions that do not overlap in time.
    RealTime,
}

/// The reason why one transaction comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dependency {
    /// ww: the first wrote a version that the second overwrote.
    WriteWrite,
    /// wr: the first wrote a version that the second read.
    WriteRead,
    /// rw, an anti-dependency: the first read a version that the second overwrote.
    ReadWrite,
    /// The same client ran the second one later.
    Process,
    /// The first returned before the second was called.
    RealTime,
}

/// An edge of a cycle. Transactions are indices into the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The transaction that comes first.
    pub from: usize,
    /// The transaction that comes second.
    pub to: usize,
    /// The reason.
    pub dependency: Dependency,
    /// The key, if the reason is one of data.
    pub key: Option<Scalar>,
    /// A description, such as "T3 read x = [1 2] before T5 appended 3 to x".
    pub sentence: String,
}

/// An anomaly of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The kind.
    pub phenomenon: Phenomenon,
    /// The variant of a cycle.
    pub beyond: Beyond,
    /// The transactions that take part, each once.
    pub transactions: Vec<usize>,
    /// The cycle; empty if the anomaly is none. Each step starts where the previous one ends, and the last
    /// one ends where the first one starts.
    pub cycle: Vec<Step>,
    /// A description.
    pub sentence: String,
}

impl Anomaly {
    /// Returns the usual name, such as `G-single-realtime`.
    pub fn name(&self) -> String {
        let name = self.phenomenon.name();
        let suffix = match self.beyond {
            Beyond::Nothing => "",
            Beyond::Process => "-process",
            Beyond::RealTime => "-realtime",
        };
        format!("{name}{suffix}")
    }
}

/// Formats the name and the description.
impl Display for Anomaly {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.name(), self.sentence)
    }
}

/// The result of a check of transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history satisfies the level.
    Holds {
        /// The committed transactions and those of unknown outcome that took effect, in the order of a serial
        /// execution; for the weaker levels, in the order of the commits.
        order: Vec<usize>,
    },
    /// The history violates the level, under every explanation.
    Violated {
        /// One example of each kind that was found, the most serious first; at least one.
        anomalies: Vec<Anomaly>,
    },
    /// The check did not finish. This is not a pass.
    Undecided {
        /// The number of transactions placed while trying orders.
        explored: u64,
        /// The reason.
        why: Why,
    },
}

impl Verdict {
    /// Returns whether the history satisfies the level.
    pub fn holds(&self) -> bool {
        matches!(self, Verdict::Holds { .. })
    }

    /// Returns the anomalies; empty unless the level is violated.
    pub fn anomalies(&self) -> &[Anomaly] {
        match self {
            Verdict::Violated { anomalies } => anomalies,
            _ => &[],
        }
    }
}

/// The reason why a check did not finish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Why {
    /// [`Budget::states`](crate::Budget::states) ran out.
    States,
    /// A value was written to a key twice, so that a read does not show which write it saw, and the budget
    /// ran out while orders were tried.
    RepeatedWrite {
        /// The key.
        key: Scalar,
        /// The value.
        value: Scalar,
        /// The two transactions, which may be one.
        transactions: [usize; 2],
    },
    /// A key is used as a list and as a register.
    MixedKey {
        /// The key.
        key: Scalar,
        /// The first transaction that uses it differently.
        transaction: usize,
    },
    /// A transaction returned before it was called.
    ReturnsBeforeCall {
        /// The transaction.
        transaction: usize,
    },
    /// Two transactions of a client overlap.
    Overlapping {
        /// The client.
        client: u64,
        /// The two transactions.
        transactions: [usize; 2],
    },
}

const REPEATED: &str = "so a search was needed, which used up its budget. Unique values need no search";

impl Display for Why {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Why::States => write!(f, "the search used up its budget of states"),
            Why::RepeatedWrite { key, value, transactions: [one, other] } if one == other => {
                write!(f, "T{one} wrote {value} to {key} twice, {REPEATED}")
            }
            Why::RepeatedWrite { key, value, transactions: [one, other] } => {
                write!(f, "T{one} and T{other} both wrote {value} to {key}, {REPEATED}")
            }
            Why::MixedKey { key, transaction } => write!(
                f,
                "T{transaction} uses {key} as a list and an earlier transaction as a register, or the other way round; a key must be one of them"
            ),
            Why::ReturnsBeforeCall { transaction } => {
                write!(f, "T{transaction} returned before it was called; all times must come from one clock")
            }
            Why::Overlapping { client, transactions: [one, other] } => write!(
                f,
                "T{one} and T{other} of client {client} overlap; a client runs one transaction at a time"
            ),
        }
    }
}
