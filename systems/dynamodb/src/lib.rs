//! A table of items in replicated partitions, with transactions and admission control.
//!
//! After Elhemali et al., "Amazon DynamoDB: a scalable, predictably performant, and fully managed NoSQL database service"
//! (USENIX ATC 2022), and Idziorek et al., "Distributed transactions at scale in Amazon DynamoDB" (USENIX ATC 2023). An item is
//! a list of numbers. A write appends to it, deletes it or only checks it, and may have a condition.
//!
//! # The way of a request
//!
//! 1. A client sends it to a [`router`], which takes tokens for it from [global admission control](admission_control).
//! 2. The router knows from the partition map, of which it has a copy, which storage group serves the item. The map is kept by
//!    the [`metadata`] service.
//! 3. The leader of the group checks the partition's own throughput. It replicates a write by [`raft`](stormglass_raft), and answers
//!    a consistent read by its lease. Other reads may go to any replica, and find an earlier state.
//! 4. An [`auto_admin`] splits partitions that get too many requests, and gives a part to an unused group.
//!
//! # A transaction
//!
//! The router coordinates it. It gives it a time and enters it into the ledger (`Begin`), asks the leader of each item for a
//! promise (`Prepare`), writes the decision to the ledger (`Decide`) and then tells the leaders (`Commit` or `Cancel`). Any
//! other router can do the same for a transaction that it finds unfinished: all steps can be repeated, and the first decision
//! counts. A client that repeats a request with its token gets the first outcome. Reads of several items write nothing: they
//! read twice, until nothing has changed in between.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | operations on one item are linearizable | [`protocol::Replica`], [`storage`] | linearizable ([`spec`]) |
//! | transactions look as if executed one by one | all | serializable, D12 |
//! | one group serves a key | [`auto_admin`], [`protocol::Replica`] | D1 |
//! | the writes of an item are in the order of their times | `protocol/partition.rs` | D2, D8 |
//! | a write is executed once | [`protocol::Ledger`], `protocol/partition.rs` | D3 |
//! | all storage nodes end a transaction in the same way | `coordinator.rs` | D4 to D7 |
//! | the table does not exceed its throughput | [`protocol::GlobalAdmission`], `protocol/replica.rs` | D10, D11 |
//!
//! Transactions are not *strictly* serializable: single reads can see one of them item by item. The story
//! `dynamodb/item_by_item` shows this, and `cargo xtask dynamodb-throttling` what admission control is for. The paper's figure
//! beside its table has not been compared with the paper's text.
//!
//! # Differences from the papers
//!
//! * The log is Raft's instead of Multi-Paxos, and each storage node has one partition.
//! * Keys are not hashed, so that a reader sees where they are. Partition map and ledger share a group; in the papers both are
//!   tables of DynamoDB, the map behind a cache (MemDS).
//! * A single write gets the next time after that of the item, and not that of a storage node's clock.
//! * A coordinator whose transaction was too old sets its clock ahead, so that the next one is not.
//! * The network may repeat messages. So storage nodes know the last write of each client, and routers free items that a late
//!   message has prepared after the end of its transaction.
//! * Routers notice the transactions that hold an item for long; in the paper storage nodes report them, too.
//! * A split stops serving a part of the keys, then copies it. Routers that have waited for some 200 ms complete it
//!   themselves, so that no keys are left without a group when an auto-admin fails.
//! * The tokens of the last 10,000 transactions are known, instead of those of ten minutes: no clock is trusted.
//! * Reads and writes use the same capacity units, whatever their size.
//!
//! # What is left out
//!
//! * Of the optimizations of timestamp ordering: older writes that newer ones make superfluous, and several pending transactions
//!   on one item. A single write does take effect before a pending transaction where it can.
//! * Log replicas, and the replacement of storage nodes whose disk is lost; see `client raft members` for the latter.
//! * Splits of partitions above 4 MiB: what is split off moves in one message. While the new group of a split has no leader,
//!   no other partition is split.
//! * A transaction that needs more tokens than the table gets in a second is throttled forever; and while global admission
//!   control is down, simultaneous requests ask it one by one, each until its time limit.
//! * Adaptive capacity, which global admission control replaced; merging partitions; backups, indexes and streams.

pub mod admission_control;
pub mod auto_admin;
pub mod bugs;
pub mod client;
mod coordinator;
mod groups;
pub mod message;
pub mod metadata;
pub mod protocol;
pub mod router;
pub mod spec;
pub mod storage;
