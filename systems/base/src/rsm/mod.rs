//! The parts that all replicated services share. Their log is kept by `raft` or by
//! `paxos`.
//!
//! A service consists of a [`StateMachine`] and a few request types. Its clients have to
//! find the leader, and each of their writes must be executed once, however often it is sent and to whichever server.
//!
//! | file | content |
//! | --- | --- |
//! | [`client`] | the client's half: finds the leader, opens a session, numbers each write and repeats it until it is answered |
//! | [`server`] | the server's half: turns a request into a command or query and the result into a reply; the session table |
//! | [`log`] | the interface between service and log |
//! | [`message`] | the replies, which tell *certainly not executed* from *unknown* |
//!
//! # Deposed leaders
//!
//! A command belongs to the caller whose log entry has its index *and its term*: after a change of leader, another command
//! may have that index. A leader that is deposed answers [`Reply::Unknown`] to all waiting callers, because the next leader
//! may still commit their entries. The labs' `ErrWrongLeader` covers this case, too; a client that takes it for *not
//! executed* is wrong. [`Reply::Elsewhere`] comes only from a server that never accepted the command. A leader that is cut
//! off keeps its callers waiting until it learns of its successor, and answers them at once when it steps down.

pub mod client;
pub mod log;
pub mod message;
pub mod server;
mod state_machine;
#[cfg(test)]
mod tests;

pub use crate::encoding::{decode, encode};
pub use client::{CallOutcome, Client, Numbering, WriteError, Written};
pub use log::{Index, Log, ReadProof, Refusal, ServerId, SubmitError, Term};
pub use message::{Open, Reply, WriteId, WriteStatus};
pub use server::{RequestHandler, Route, Sessions};
pub use state_machine::StateMachine;
