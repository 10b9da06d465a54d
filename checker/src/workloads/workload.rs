//! The workloads, their operations and their anomalies.

use super::kind::Kind;
use std::fmt::{Display, Formatter};
use std::str::FromStr;

/// A workload of Maelstrom or Jepsen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Workload {
    /// Every request is answered with its payload.
    Echo,
    /// No id is given twice.
    UniqueIds,
    /// No acknowledged message is lost.
    Broadcast,
    /// No acknowledged element of a grow-only set is lost.
    GSet,
    /// Final reads of a grow-only counter return the sum of the adds.
    GCounter,
    /// The same, with negative adds.
    PnCounter,
    /// Registers with compare-and-set are linearizable.
    LinKv,
    /// Logs give each message one offset, and polls return them in order and without gaps.
    Kafka,
    /// Transactions on lists keep an isolation level.
    TxnListAppend,
    /// Transactions on registers keep an isolation level.
    TxnRwRegister,
    /// Every read of all accounts has the same total.
    Bank,
    /// The last read of a set has every acknowledged element, and none that was never added.
    Set,
    /// No element of a set is lost or duplicated, by all reads.
    SetFull,
    /// Every read of a counter lies between the acknowledged and the attempted adds.
    Counter,
    /// Every acknowledged element is dequeued, and every dequeued element was enqueued.
    TotalQueue,
    /// No two reads see two writes in opposite orders.
    LongFork,
}

impl Workload {
    /// All workloads: Maelstrom's, then Jepsen's.
    pub const ALL: &[Workload] = &[
        Workload::Echo,
        Workload::UniqueIds,
        Workload::Broadcast,
        Workload::GSet,
        Workload::GCounter,
        Workload::PnCounter,
        Workload::LinKv,
        Workload::Kafka,
        Workload::TxnListAppend,
        Workload::TxnRwRegister,
        Workload::Bank,
        Workload::Set,
        Workload::SetFull,
        Workload::Counter,
        Workload::TotalQueue,
        Workload::LongFork,
    ];

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Workload::Echo => "echo",
            Workload::UniqueIds => "unique-ids",
            Workload::Broadcast => "broadcast",
            Workload::GSet => "g-set",
            Workload::GCounter => "g-counter",
            Workload::PnCounter => "pn-counter",
            Workload::LinKv => "lin-kv",
            Workload::Kafka => "kafka",
            Workload::TxnListAppend => "txn-list-append",
            Workload::TxnRwRegister => "txn-rw-register",
            Workload::Bank => "bank",
            Workload::Set => "set",
            Workload::SetFull => "set-full",
            Workload::Counter => "counter",
            Workload::TotalQueue => "total-queue",
            Workload::LongFork => "long-fork",
        }
    }

    /// Returns the names of its operations.
    pub fn operations(self) -> &'static [&'static str] {
        match self {
            Workload::Echo => &["echo"],
            Workload::UniqueIds => &["generate"],
            Workload::Broadcast => &["broadcast", "read"],
            Workload::GSet | Workload::Set | Workload::SetFull => &["add", "read"],
            Workload::GCounter | Workload::PnCounter | Workload::Counter => &["add", "inc", "read"],
            Workload::LinKv => &["read", "write", "cas"],
            Workload::Kafka => &["send", "poll", "txn", "assign", "crash", "debug-topic-partitions"],
            Workload::TxnListAppend | Workload::TxnRwRegister => &["txn"],
            Workload::Bank => &["transfer", "read"],
            Workload::TotalQueue => &["enqueue", "dequeue", "drain"],
            Workload::LongFork => &["read", "write", "txn"],
        }
    }

    /// Returns the anomalies that are a violation.
    pub fn forbids(self) -> &'static [Kind] {
        match self {
            Workload::Echo => &[Kind::WrongEcho, Kind::Unanswered],
            Workload::UniqueIds => &[Kind::Duplicated],
            Workload::Broadcast | Workload::GSet => {
                &[Kind::Lost, Kind::Unexpected, Kind::AbortedRead, Kind::Diverged]
            }
            Workload::SetFull => {
                &[Kind::Lost, Kind::Duplicated, Kind::Unexpected, Kind::AbortedRead, Kind::Diverged]
            }
            Workload::Set => &[Kind::Lost, Kind::Unseen, Kind::Unexpected, Kind::AbortedRead],
            Workload::TotalQueue => &[Kind::Lost, Kind::Unexpected, Kind::AbortedRead],
            Workload::GCounter | Workload::PnCounter => &[Kind::Lost, Kind::Unexpected],
            Workload::Counter => &[Kind::Stale, Kind::Unexpected],
            Workload::LinKv => &[Kind::NotLinearizable],
            Workload::TxnListAppend | Workload::TxnRwRegister => &[Kind::NotIsolated],
            Workload::Bank => &[Kind::Unexpected, Kind::NilBalance, Kind::WrongTotal, Kind::NegativeBalance],
            Workload::LongFork => &[Kind::LongFork],
            Workload::Kafka => &[
                Kind::Lost,
                Kind::Duplicated,
                Kind::Unexpected,
                Kind::AbortedRead,
                Kind::InconsistentOffsets,
                Kind::PollSkip,
                Kind::NonmonotonicPoll,
                Kind::NonmonotonicSend,
            ],
        }
    }

    /// Returns those of the forbidden anomalies that the checkers of Jepsen and Maelstrom accept. To get their verdicts,
    /// list these in [`Settings::allowed`](super::Settings::allowed).
    pub fn forbids_beyond_jepsen(self) -> &'static [Kind] {
        match self {
            Workload::Broadcast | Workload::GSet | Workload::SetFull => {
                &[Kind::Unexpected, Kind::AbortedRead, Kind::Diverged]
            }
            Workload::Set | Workload::TotalQueue => &[Kind::AbortedRead],
            _ => &[],
        }
    }

    /// Returns the anomalies that are reported, and are no violation.
    pub fn allows(self) -> &'static [Kind] {
        match self {
            Workload::Broadcast | Workload::GSet => &[Kind::Duplicated, Kind::Stale],
            Workload::SetFull => &[Kind::Stale],
            Workload::Set | Workload::TotalQueue => &[Kind::Duplicated],
            Workload::GCounter | Workload::PnCounter => &[Kind::Diverged, Kind::NoRead],
            Workload::Counter | Workload::Bank | Workload::LongFork => &[Kind::NoRead],
            Workload::Kafka => &[Kind::JumpAfterEmptyPoll, Kind::Unseen],
            Workload::LinKv => &[Kind::WrongRefusal],
            _ => &[],
        }
    }
}

impl Display for Workload {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Workload {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Workload::ALL.iter().copied().find(|workload| workload.name() == name).ok_or_else(|| {
            let known: Vec<&str> = Workload::ALL.iter().map(|workload| workload.name()).collect();
            format!("there is no workload {name:?}; the workloads are {}", known.join(", "))
        })
    }
}
