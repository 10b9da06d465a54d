//! ZooKeeper: a replicated tree of small nodes, with which clients coordinate.
//!
//! After Hunt, Konar, Junqueira and Reed, "ZooKeeper: Wait-free coordination for Internet-scale systems" (USENIX ATC 2010),
//! and its protocol for replication, Zab: Junqueira, Reed and Serafini, "Zab: High-performance broadcast for primary-backup
//! systems" (DSN 2011). A client has a *session* at one server. It reads there; writes go through the leader:
//!
//! 1. The server of the client forwards a write to the leader, which calculates what it changes and proposes that to all.
//! 2. A server that has the transaction on disk acknowledges it. When a quorum has, the leader commits it.
//! 3. Each server applies committed transactions in their order, and notifies its clients that watch what they change. The
//!    server of the client replies.
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | all servers apply the same transactions in the same order, also after crashes | [`protocol`] | Z1 to Z5 |
//! | writes are linearizable, and a read after `sync` is recent | `protocol/leader.rs` | S1 |
//! | a client sees nothing older than before, also at another server | `protocol/connections.rs` | S1 |
//! | outcomes are those of one process without faults | `protocol/tree.rs` | Z5, S2 |
//! | a client is notified of a change before it sees it | `protocol/connections.rs` | S3 |
//!
//! # Differences from the papers
//!
//! Section numbers are those of Hunt et al.
//!
//! * The papers assume connections that lose and duplicate nothing (4.2). Here each message says on what it follows, so that
//!   a late copy changes nothing, and what was lost is sent again in the next tick.
//! * Epochs of different leaders differ, so that a restarted follower may accept one again.
//! * A leader with an older history than a follower gives up. In the Zab paper it would take over that history. A follower
//!   gets only what it lacks, or a snapshot in one message, where that paper sends the whole history.
//! * A server may apply a transaction that a quorum has on disk before its own disk has it. In section 4 it writes first.
//! * A fuzzy snapshot (4.3) is copied in memory, a few nodes with each transaction, and written when the log is compacted.
//! * `sync` is a transaction without changes. In the paper it is not broadcast, and relies on the leader's timeouts (4.4).
//! * Servers do not push notifications (4.4). They come with the next reply, and a waiting client asks every 100 ms.
//! * One read is both `exists` and `getData` (2.2), so every read can watch a missing node. Nodes have no time stamps.
//! * Opening a session at another server is a transaction. What an earlier connection sends after it has no effect.
//! * Clients choose the identities of their sessions, which replace passwords.
//! * A client keeps its session while it calls or waits for events. The paper's library also sends heartbeats in between (4.4).
//! * Several changes can be one write (`multi`), as in later versions of ZooKeeper.
//!
//! # What is left out
//!
//! * Observers, changes of the ensemble, access control, quotas, and the limit of 1 MB for the data of a node (section 4).
//! * The recipes of section 2.4, such as locks and barriers, as a library.
//! * The asynchronous API (2.2): a client sends its next operations when the earlier ones are answered. Several can be sent
//!   together.
//! * Elections that pass over a server which can send but not receive: if its vote is the best, there is no leader meanwhile.
//! * Snapshots in parts: a follower does not catch up if the snapshot needs more than about half a second to reach it.
//! * Removing ended sessions: servers remember them indefinitely.

pub mod bugs;
pub mod client;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
