//! The smallest service replicated over [`raft`](crate): one list of strings.
//!
//! Clients append values, each exactly once, and read the whole list. The stories of Raft run on it: a list
//! shows at a glance whether a value was lost, repeated or reordered.
//!
//! | module | contents |
//! | --- | --- |
//! | [`message`] | the requests |
//! | [`server`] | the list as a state machine, and the requests served at its port |
//! | [`client`] | the client: finds the leader and resends |
//!
//! What clients see is specified with Raft's other properties, in [`raft::spec`](crate::spec).

pub mod client;
pub mod message;
pub mod server;
