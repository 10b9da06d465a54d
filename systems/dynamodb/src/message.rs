//! The messages between clients, request routers, storage nodes, the metadata service and global admission control, and the
//! data in them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::rsm::Sessions;

pub use stormglass_base::rsm::WriteId;

/// A time at which a write takes effect in the order of all transactions. No two coordinators use the same one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Timestamp {
    /// The clock of the coordinator, in microseconds since 1970.
    pub time: u64,
    /// The index of the router that coordinates the transaction, from 1; 0 for a write without a transaction.
    pub coordinator: u32,
}

/// A write of one item. An item is a list of numbers; one that does not exist is the empty list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemWrite {
    /// The key of the item.
    pub key: String,
    /// The condition: the list that the item must be. `None`: there is no condition.
    pub expected: Option<Vec<i64>>,
    /// The change of the item.
    pub change: Change,
}

/// A change of an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// None: only the condition matters.
    Check,
    /// Appends a number; creates the item if it does not exist.
    Append(i64),
    /// Deletes the item.
    Delete,
}

/// The result of a write, or of a transaction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// All changes took effect.
    Written,
    /// A condition did not hold; nothing was changed.
    ConditionFailed,
    /// Another transaction was in the way; nothing was changed.
    #[default]
    Conflict,
    /// The transaction names an item twice, or its token was used for other writes; nothing was changed.
    Invalid,
}

/// The reason why a router did not execute a request. The client may send it again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The table or the partition has used up its throughput.
    Throttled,
    /// Servers did not answer, or other transactions changed the items again and again.
    Unavailable,
}

/// Client to router: reads an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetItem {
    /// The key.
    pub key: String,
    /// Whether the read must see all writes that were answered before. Others may see an earlier state.
    pub is_consistent: bool,
}

/// Client to router: writes an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteItem {
    /// The identity of the write, the same in all copies.
    pub id: WriteId,
    /// The write.
    pub write: ItemWrite,
}

/// Client to router: writes several items, all or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactWriteItems {
    /// The client's token, the same in all copies: transactions with the same one are executed once.
    pub id: WriteId,
    /// The writes, each of another item.
    pub writes: Vec<ItemWrite>,
}

/// Client to router: reads several items at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactGetItems {
    /// The keys.
    pub keys: Vec<String>,
}

/// An item as a storage node keeps it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// Its numbers.
    pub list: Vec<i64>,
    /// The time of the last write, or of the last transaction that checked it.
    pub timestamp: Timestamp,
    /// The log sequence number of the last change.
    pub lsn: u64,
    /// The transaction that was accepted and has not ended.
    pub pending: Option<Pending>,
}

/// An accepted write of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    /// The transaction.
    pub id: WriteId,
    /// Its time.
    pub timestamp: Timestamp,
    /// The write.
    pub write: ItemWrite,
}

/// A partition: the items in a range of keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The first key of the range.
    pub from: String,
    /// The first key after the range; `None` for the last partition.
    pub to: Option<String>,
    /// The partition is entitled to this fraction of the table's throughput: one part of `share`.
    pub share: u32,
    /// The items that exist or have a pending write.
    pub items: BTreeMap<String, Item>,
    /// The latest time at which an item was deleted, or checked while it did not exist.
    pub max_delete: Timestamp,
    /// The log sequence number: how many commands this partition, and the one that it was split from, have executed.
    pub lsn: u64,
    /// The log sequence number of the last deletion.
    pub last_delete: u64,
    /// The last write of each client, with its result.
    pub results: Sessions<Outcome>,
}

/// Router to storage node: reads an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadItem {
    /// The key.
    pub key: String,
    /// Whether only the leader may answer, after a proof that it still leads.
    pub is_consistent: bool,
}

/// To a storage group: executes a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execute(pub Command);

/// A command for a storage group. It may be repeated: the second time it has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Writes an item, outside of transactions.
    Write(WriteItem),
    /// Asks whether an item can be written by a transaction, and promises it.
    Prepare(Pending),
    /// Executes the promised write.
    Commit(WriteId, String),
    /// Gives up the promised write.
    Cancel(WriteId, String),
    /// Stops serving all keys from this one on, and returns them.
    Split(String),
    /// Begins to serve a partition that was split off.
    Install(Box<Partition>),
    /// Drops what was split off at this key: another group serves it.
    Forget(String),
}

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// Of a write.
    Wrote(Outcome),
    /// Of the preparation of a transaction.
    Voted(Vote),
    /// Of a commit or a cancellation: whether the write was pending.
    Settled(bool),
    /// Of a split: the partition that was split off, unless it was dropped already.
    Moved(Option<Box<Partition>>),
}

/// A storage node's answer to the preparation of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vote {
    /// The write is possible, and stays so until the transaction ends.
    Accepted,
    /// The condition does not hold.
    ConditionFailed,
    /// The transaction is too old, or another one is pending.
    Conflict {
        /// The time after which the item can be written.
        latest: Timestamp,
        /// The pending transaction.
        holder: Option<WriteId>,
    },
}

/// The reason why a storage node did not execute a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotServed {
    /// The key belongs to another partition.
    WrongPartition,
    /// The partition has used up its throughput.
    Throttled,
}

/// Auto-admin to storage group: asks for the load since the last such request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribeLoad;

/// The load of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// The capacity units that clients asked for.
    pub units: u64,
    /// The key at which the partition can be split into two that have about the same load.
    pub split_at: Option<String>,
}

/// A transaction in the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// Its time.
    pub timestamp: Timestamp,
    /// Its writes.
    pub writes: Vec<ItemWrite>,
    /// The decision, which is never changed.
    pub outcome: Option<Outcome>,
    /// Whether all storage nodes have carried out the decision.
    pub is_complete: bool,
}

/// Coordinator to metadata service: enters a transaction into the ledger, unless its token is there already. The reply is
/// the entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begin {
    /// The token.
    pub id: WriteId,
    /// The time of the transaction.
    pub timestamp: Timestamp,
    /// Its writes.
    pub writes: Vec<ItemWrite>,
}

/// Coordinator to metadata service: decides a transaction, unless it is decided. The reply is the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decide {
    /// The token.
    pub id: WriteId,
    /// The proposed decision.
    pub outcome: Outcome,
}

/// Coordinator to metadata service: all storage nodes have carried out the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Complete {
    /// The token.
    pub id: WriteId,
}

/// Recovery manager to metadata service: asks for all transactions that are not complete, and for these.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// Transactions that were found in the way of others.
    pub also: Vec<WriteId>,
}

/// The partitions of the table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionMap {
    /// The storage group of each partition, by its first key.
    pub partitions: BTreeMap<String, u32>,
    /// The split in progress.
    pub split: Option<Split>,
}

/// A split of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// The first key of the new partition.
    pub at: String,
    /// The group that has it.
    pub source: u32,
    /// The group that gets it.
    pub target: u32,
}

/// To metadata service: asks for the partition map.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetMap;

/// Auto-admin to metadata service: begins a split at this key, unless another one is in progress or no group is unused. The
/// reply is the split in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginSplit(pub String);

/// Auto-admin to metadata service: the new partition is served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishSplit(pub String);

/// Router to global admission control: asks for capacity units. The reply is how many it gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replenish {
    /// The index of the router.
    pub router: u32,
    /// The units that it wants.
    pub wanted: u64,
}
