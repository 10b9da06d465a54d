//! A key/value server that executes each operation exactly once.
//!
//! After lab 2 of MIT 6.5840 in 2024. A repeated Append changes the value, and the clerk resends until it
//! receives a reply. So the server must recognize resends: each clerk numbers its operations and has one at a
//! time, and the server remembers for each clerk the number and the reply of its last write (Birrell and
//! Nelson, "Implementing remote procedure calls", 1984, §3).
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | a write is executed once, however often its request arrives | [`protocol::Store::step`] | O1, O2 |
//! | Append returns the value before it | [`protocol::Store::step`] | O3 |
//! | the server keeps one reply per clerk, until the clerk's next request | [`protocol::Store::step`] | O4 |
//! | a Get leaves no state | [`protocol::Store::step`] | O5 |
//! | all operations look as if one map executed them one by one | | linearizable ([`spec`]) |
//!
//! # What is left out
//!
//! * Crashes: the server keeps its state in memory, as in the lab. `kv` has a durable server.
//! * Removing clerks: the number of a clerk's last write is kept forever (some tens of bytes), because a copy
//!   of the request may arrive at any later time. Ongaro's thesis on Raft, §6.3, describes sessions that
//!   expire.

pub mod bugs;
pub mod client;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
