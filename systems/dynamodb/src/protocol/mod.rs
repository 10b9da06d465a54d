//! The algorithms, without I/O: time and messages are arguments.
//!
//! | file | content |
//! | --- | --- |
//! | `partition` | the items of a partition: writes, and the storage nodes' part of transactions |
//! | `replica` | the state of a storage group: the partition that it serves, and how one is split |
//! | `ledger` | the transactions, with the decision on each |
//! | `partition_map` | the partitions of the table, and the group of each |
//! | `coordinator` | the decisions of a coordinator, and its clock |
//! | `admission` | token buckets: of a partition, of the table, and of a router |
//! | `load` | where to split a partition |

mod admission;
mod coordinator;
mod ledger;
mod load;
mod partition;
mod partition_map;
mod replica;
#[cfg(test)]
mod tests;

pub use admission::{GlobalAdmission, LocalTokens, PartitionAdmission, Rate, TokenBucket};
pub use coordinator::{TransactionClock, is_snapshot, is_valid, propose};
pub use ledger::Ledger;
pub use load::LoadCounter;
pub use partition::initial;
pub use replica::{Replica, cost};
