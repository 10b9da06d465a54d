//! A key/value server with versioned conditional puts, and a lock built on them.
//!
//! After lab 2 of MIT 6.5840 in 2025. One server keeps a value and a version for every key. A Put names the
//! version that the key must have; it is installed only if that is true, and the version then grows by one.
//! This makes a resend harmless: the second copy of an installed Put finds another version. But the clerk
//! cannot tell whether it was its own first copy that was installed. So a Put has three results: installed,
//! not installed, and *maybe*.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | a Put is installed only at the key's version; version 0 creates a key | [`protocol::Store::step`] | I1, I2 |
//! | `Ok` means installed; a first refusal is definite; after a resend it is `Maybe` | [`protocol::PutCall`] | I3, I4 |
//! | a lock has one holder, and only the holder frees it | [`protocol::Acquire`], [`protocol::Release`] | I5, I6 |
//! | a value that a client has written or read survives a crash | [`server`], [`log`] | I7 |
//! | all operations look as if one map executed them one by one | | linearizable ([`spec`]) |
//!
//! # Beyond the lab
//!
//! The lab's server loses its data in a crash, and the lab's network never delivers a request twice. Here a
//! server may be durable: its log is synced before a reply leaves, and several requests share one sync. It
//! also remembers the last message of each clerk, because the lab's contract does not hold on a network that
//! duplicates requests (see [`message::Transmission`]).
//!
//! # What is left out
//!
//! * Replication: if the disk is lost, so is the data. See `kvraft`.
//! * Leases: a client that dies holds its lock forever, as in the lab.
//! * Fairness: after a release, the lock goes to the waiting client that reads it first.

pub mod bugs;
pub mod client;
pub mod lock;
pub mod log;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
