//! Raft: a replicated log under an elected leader.
//!
//! Implements the extended version of "In Search of an Understandable Consensus Algorithm" (Ongaro &
//! Ousterhout, 2014), whose sections are cited as §, and Ongaro's thesis (2014).
//!
//! The servers elect a leader, which orders all commands in its log and replicates them. A command that a
//! majority of servers has on disk is committed and will not be lost. Every server applies the committed
//! commands in order to a [state machine](server::StateMachine). The smallest example of one is
//! [`list`].
//!
//! # Where to start reading
//!
//! [`protocol`] is the algorithm, to be read beside Figure 2 of the paper; its scripts show it at work.
//! [`server`] runs it, and lists the path of a request. [`storage`] explains what it takes to keep data on a
//! disk. [`spec`] has the guarantees:
//!
//! | guarantee | code | property |
//! | --- | --- | --- |
//! | A term has at most one leader. | [`protocol`], elections | I1, I7 |
//! | A leader never changes entries in its log, and logs with an equal entry are equal up to it. | [`protocol`], leader and follower | I2, I3 |
//! | Committed entries are on the disks of a majority and in the logs of all later leaders. | [`protocol`], replication; [`storage`] | I4, I6, I8, D |
//! | No two servers apply different commands at one index. | [`protocol`], replication | I5 |
//! | A snapshot equals the state after the entries that it replaces. | [`protocol`], snapshots; [`storage`] | I9 |
//! | Successive configurations have no disjoint majorities. | [`protocol`], membership | I10 |
//! | A read reflects everything that was committed when it began. | [`protocol`], reads | I11 |
//! | Acknowledged commands are committed, and clients see a linearizable list. | [`server`], [`list`] | I12, linearizable |
//!
//! # Beyond the paper
//!
//! Pre-vote and check-quorum; votes refused while a leader is alive; learners; single-server changes beside
//! joint consensus, with Ongaro's correction of 2015; pipelining and back-pressure; snapshots in chunks that
//! resume; leadership transfer; reads confirmed by heartbeats, or by lease under a declared bound on clock
//! drift ([`protocol::Config::drift_ppm`]).
//!
//! # Limits
//!
//! * A server that has lost [its disk](server::Error::LostState) or [a part of its log](storage::StorageError::Damaged)
//!   refuses to start until it is removed and added again. Only a leader that has stayed in office can tell that a whole
//!   directory is an old copy, so never restore one server from a backup.
//! * Malicious servers and corrupted messages are not tolerated.

pub mod admin;
pub mod bugs;
pub mod list;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
pub mod storage;
