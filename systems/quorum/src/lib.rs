//! Replicas that need no leader: registers that a majority keeps, and objects that converge by themselves.
//!
//! **Registers** ([`client`]) are linearizable, and work while a majority of the replicas does. After Attiya, Bar-Noy and
//! Dolev, "Sharing Memory Robustly in Message-Passing Systems" (JACM 42(1), 1995), with several writers as in Lynch and
//! Shvartsman, "Robust Emulation of Shared Memory Using Dynamic Quorum-Acknowledged Broadcasts" (FTCS 1997).
//!
//! 1. A read asks a majority, and takes the content with the latest *timestamp*. Unless all of them have it, it *writes it
//!    back* to a majority before it returns, so that no later read finds an older one.
//! 2. A write asks a majority for the latest timestamp, and stores its value with the next one at a majority.
//! 3. To replace the replicas, a client has the next configuration decided by a versioned store ([`kv`](stormglass_kv)), ends
//!    the former epoch at a majority of its replicas, and begins the next one with what they have ([`configurations`]). If
//!    it fails in between, any other client completes that. A replica that has missed the beginning of an epoch gets the
//!    registers from the first client that finds no majority without it.
//!
//! **Objects** ([`session`]) are counters, sets and registers that each replica changes at once, without the others. After
//! Shapiro, Preguiça, Baquero and Zawirski, "Conflict-free Replicated Data Types" (SSS 2011), with the deltas of Almeida,
//! Shoker and Baquero, "Delta State Replicated Data Types" (JPDC 111, 2018).
//!
//! 1. A replica marks each change with a *dot*: its own number and the number of the change.
//! 2. From time to time it asks a random other one for the changes that it lacks: *anti-entropy*. If these are no longer
//!    kept, it gets the whole state, which it joins with its own, and the changes that are still kept, to pass them on.
//! 3. Replicas with the same changes have the same state. An element that is inserted and removed at the same time stays in
//!    the set. Of values that are written at the same time a register keeps all, until the next write.
//! 4. A client never sees an older state than before, whichever replica it asks (Terry et al., 1994).
//!
//! | promise | kept by |
//! | --- | --- |
//! | registers are linearizable | `Client::{get, put}`, `registers::Replica` |
//! | Q1, Q2: the latest write counts | `registers::next`, `Replica::store` |
//! | Q3: replicas converge | [`protocol::objects`] |
//! | Q4: a change takes place once | `Storage::update` |
//! | Q5: sessions go forward | `Read` with what the client has seen |
//! | Q6: replies survive crashes | `replica::run`, which answers when the log is synced |
//!
//! A replica that has lost its disk has another number. It is then no longer a member, and can be made one again.
//! `docs/systems/quorum.md` shows how old the values are that smaller quorums return.
//!
//! # What differs from the papers
//! - Attiya, Bar-Noy and Dolev always write back, and their processes do not recover. Here replicas restart from their
//!   logs. Their variant with bounded timestamps is left out.
//! - The replacement of replicas is not that of Lynch and Shvartsman, which lets reads and writes continue. Here they wait
//!   from the end of one epoch to the beginning of the next, and need the store to find it. Quorums are majorities.
//! - Almeida, Shoker and Baquero join deltas, push them, and keep them until all neighbours have acknowledged them (§6.1).
//!   Here a replica pulls single deltas by its version, and keeps a fixed number. One version covers all objects.
//!
//! # What is left out
//! - Ending a session that has seen a change which was then lost with a disk: no replica serves it again.
//! - Removing objects, replicas that are gone, and the last request of each client: the state grows with their number.
//! - Maps, sequences and objects within objects.
//! - Replicas that compare trees of hashes: a version says what is missing.

pub mod bugs;
pub mod client;
pub mod configurations;
pub mod message;
pub mod protocol;
pub mod replica;
pub mod session;
pub mod spec;
