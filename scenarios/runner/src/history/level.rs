//! Consistency levels, and the models that they go with.

use clap::ValueEnum;
use stormglass_checker::consistency::Guarantee;
use stormglass_checker::decide::Consistency;
use stormglass_checker::transactions::{self, Isolation};

use super::ModelName;
use super::built_in::BuiltIn;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Level {
    /// One order explains all operations and respects their real-time order
    Linearizable,
    /// One order explains all operations and keeps the order of each client
    Sequential,
    /// After the last write, all reads return the same, and everything that was acknowledged (models
    /// list and set)
    Convergence,
    /// A server may show its clients different histories, but each is linearizable and they never join again
    ForkLinearizable,
    /// A read returns what its client wrote before, or something later (registers and maps)
    ReadYourWrites,
    /// A read returns what its client read before, or something later
    MonotonicReads,
    /// A replica with a write has the earlier writes of its client; prefer causal
    MonotonicWrites,
    /// A replica with a write has what its client read before; prefer causal
    WritesFollowReads,
    /// The four levels above together, with one order of all writes
    Causal,
    /// Transactions: the committed writes have one order; a read may see any write
    ReadUncommitted,
    /// Transactions: a read sees only committed writes
    ReadCommitted,
    /// Transactions: as defined by Adya, which without predicates is serializable
    RepeatableRead,
    /// Transactions: each reads one snapshot, and concurrent ones write different keys
    SnapshotIsolation,
    /// Transactions: snapshot isolation, and a snapshot has its client's earlier commits
    StrongSessionSnapshotIsolation,
    /// Transactions: snapshot isolation, and a snapshot has all commits that returned before
    StrongSnapshotIsolation,
    /// Transactions: one serial order explains all reads
    Serializable,
    /// Transactions: serializable, in an order that respects each client's own
    StrongSessionSerializable,
    /// Transactions: serializable, in an order that respects real time
    StrictSerializable,
}

impl Level {
    /// Returns the name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |name| name.get_name().into())
    }

    /// Returns the isolation level, for levels of transactions.
    pub fn isolation(self) -> Option<Isolation> {
        use transactions::Level as Basic;
        Some(match self {
            Level::ReadUncommitted => Isolation::ReadUncommitted,
            Level::RepeatableRead => Isolation::RepeatableRead,
            Level::ReadCommitted => Basic::ReadCommitted.into(),
            Level::SnapshotIsolation => Basic::SnapshotIsolation.into(),
            Level::StrongSessionSnapshotIsolation => Basic::StrongSessionSnapshotIsolation.into(),
            Level::StrongSnapshotIsolation => Basic::StrongSnapshotIsolation.into(),
            Level::Serializable => Basic::Serializable.into(),
            Level::StrongSessionSerializable => Basic::StrongSessionSerializable.into(),
            Level::StrictSerializable => Basic::StrictSerializable.into(),
            _ => return None,
        })
    }

    /// Returns whether the level depends on real time. It is `false` for all levels of transactions.
    pub fn asks_for_time(self) -> bool {
        matches!(self, Level::Linearizable | Level::Convergence | Level::ForkLinearizable)
    }

    /// Returns the level for the checker, or `None` for one of transactions.
    pub fn consistency(self) -> Option<Consistency> {
        Some(match self {
            Level::Linearizable => Consistency::Linearizable,
            Level::Sequential => Consistency::Sequential,
            Level::Convergence => Consistency::Convergence,
            Level::ForkLinearizable => Consistency::ForkLinearizable,
            Level::ReadYourWrites => Consistency::Sessions(&[Guarantee::ReadYourWrites]),
            Level::MonotonicReads => Consistency::Sessions(&[Guarantee::MonotonicReads]),
            Level::MonotonicWrites => Consistency::Sessions(&[Guarantee::MonotonicWrites]),
            Level::WritesFollowReads => Consistency::Sessions(&[Guarantee::WritesFollowReads]),
            Level::Causal => Consistency::Sessions(&Guarantee::ALL),
            _ => return None,
        })
    }

    /// Returns the adjective for a history at this level.
    pub fn adjective(self) -> &'static str {
        match self {
            Level::Linearizable => "linearizable",
            Level::Sequential => "sequentially consistent",
            Level::Convergence => "convergent",
            Level::ForkLinearizable => "fork-linearizable",
            Level::ReadYourWrites => "reading its writes",
            Level::MonotonicReads => "monotonic in reads",
            Level::MonotonicWrites => "monotonic in writes",
            Level::WritesFollowReads => "writing after reads",
            Level::Causal => "causal",
            Level::ReadUncommitted => "read uncommitted",
            Level::ReadCommitted => "read committed",
            Level::RepeatableRead => "repeatable read",
            Level::SnapshotIsolation => "snapshot isolated",
            Level::StrongSessionSnapshotIsolation => "strong session snapshot isolated",
            Level::StrongSnapshotIsolation => "strong snapshot isolated",
            Level::Serializable => "serializable",
            Level::StrongSessionSerializable => "strong session serializable",
            Level::StrictSerializable => "strict serializable",
        }
    }

    /// Returns whether a model can be checked at this level.
    pub fn suits(self, model: ModelName) -> bool {
        match self {
            Level::Convergence => matches!(model, ModelName::AppendList | ModelName::Set),
            _ => self.isolation().is_some() == model.keys().is_some(),
        }
    }

    /// Returns the levels at which a model can be checked.
    pub fn all_of(model: ModelName) -> Vec<Level> {
        Level::value_variants().iter().copied().filter(|level| level.suits(model)).collect()
    }
}

impl BuiltIn {
    /// Returns the consistency levels that this checker supports.
    pub fn levels(self) -> Vec<Level> {
        self.model().map(Level::all_of).unwrap_or_default()
    }
}
