//! Chardonnay: transactions on data on disk, whose locks are held only for the time of their commit.
//!
//! After Eldeeb et al., "Chardonnay: Fast and general datacenter transactions for on-disk databases" (OSDI 2023). In a
//! datacenter two-phase commit is quick, and what makes others wait is a transaction that reads from disk while it has locks.
//! So each one first runs without locks.
//!
//! # The services
//!
//! | service | keeps | how |
//! | --- | --- | --- |
//! | [`epoch_service`] | a counter that grows every 10 ms | its own replication: an epoch is read when a majority has stored it |
//! | [`range_server`] | the lists of some keys, with the epoch of each number; locks | a log for each range, by [`paxos`](stormglass_paxos) |
//! | [`state_store`] | the decisions about transactions | one log |
//!
//! # A transaction that writes
//!
//! 1. *Dry run*: the [`client`] runs the program, and reads a snapshot. Now its keys are known, and in memory.
//! 2. The client locks them in ascending order, so no two transactions can wait for each other. The program runs again, on what
//!    the keys have now. If it needs another key, it takes the lock only if it is free, and else begins again with one key more.
//! 3. The client asks the ranges to promise that they can commit (`Prepare`), and reads the epoch meanwhile. It records the
//!    decision in the state store, and then reports it to the ranges, which release the locks.
//!
//! The epoch is read while all locks are held. So of two transactions that want the same key, the later one has no earlier epoch.
//!
//! # A transaction that only reads
//!
//! It reads the epoch, and everywhere what was committed in earlier ones. A range first waits for the transactions that have locked
//! the keys for writing; those that lock them later commit in this epoch or a later one. To see all that ended before it began, a
//! reader waits for the next epoch (section 6.2).
//!
//! # Failures
//!
//! * A *client*, which coordinates the commit: after a while the ranges ask the state store to abort. The first decision stands.
//! * The *leader* of a range, or its disk, which may hang: locks of transactions without a promise are lost, and those are aborted.
//!   A leader has a lease for some epochs, and the next one begins after them. A transaction commits only in an epoch before the end
//!   of the leases under which it was prepared. No clock is needed.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | transactions look as if executed one by one, in the order of real time | locks in [`protocol::Leader`], and all below | strictly serializable ([`spec`]) |
//! | epochs do not decrease | [`protocol::majority`] | C1 |
//! | epochs follow the order of conflicts | `commit` in [`client`] | C2 |
//! | a snapshot is complete, and never changes | [`protocol::Leader::writers`] | C3, C4 |
//! | all ranges end a transaction in the same way | [`protocol::Decisions`], `range_server/commit.rs` | C5, C6 |
//! | no deadlocks | [`client::Transaction`] | C7 |
//! | a range has one leader at a time, and commits are within its lease | [`protocol::Leader::has_begun`], [`protocol::decide`] | C8 |
//! | a transaction has locked what it writes, until it ends | [`client::Transaction`], [`protocol::Leader`] | C9 |
//! | the servers of a range have the same state | [`protocol::Range`] | C10 |
//!
//! # Differences from the paper
//!
//! * In the paper the epoch service is a replicated state machine with a leader. Here it is a register that only grows, and any
//!   server may advance it. In both, readers take the value of a majority.
//! * For keys that the dry run did not find, the paper uses wound-wait. Here no transaction aborts another: one that would have to
//!   wait out of order begins again. Locks have no queue, so readers can keep a writer waiting.
//! * The client asks one range after the other for locks. In the paper the ranges pass the request on, which saves round trips.
//! * A dry run pins nothing. By default a list stays in memory for at least 10 s after its last use.
//! * Readers wait for the next epoch by default (`reads_are_strict`). In the paper that is an option (section 6.2).
//! * Each key has a list of numbers, which makes every anomaly visible to the checker. Writes append, and a version is a prefix of
//!   the list (section 6.1 has versions of records). There are no deletes.
//!
//! # What is left out
//!
//! * Ranges that are split or moved, and scans.
//! * What makes the paper's two-phase commit fast (section 4): RPCs that bypass the kernel, and logs on fast NVMe devices.
//! * Memory: a range server reads and writes lists on disk, but the snapshots of its log need all of them, so it keeps a copy.
//! * Garbage collection of versions, and of decisions about transactions whose clients have failed.
//! * Leaders forget no client: they keep the number of its last transaction.
//! * Snapshots at servers that do not lead.
//! * A quick second try for the epoch: if one of its servers is silent and the others differ, a commit waits half a second.
//! * Keeping long waits silent: a client that waits long for a lock sends its request again every half second.

pub mod bugs;
pub mod client;
pub mod epoch_service;
pub mod message;
pub mod protocol;
pub mod range_server;
pub mod spec;
pub mod state_store;
