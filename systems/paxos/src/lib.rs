//! Multi-Paxos: a replicated log whose servers compete to lead.
//!
//! After Lamport, "Paxos Made Simple" (2001), and van Renesse and Altinbuken, "Paxos Made Moderately Complex" (2015), whose
//! names are used here. Leases, snapshots and catch-up follow Chandra, Griesemer and Redstone, "Paxos Made Live" (2007).
//!
//! # A decision
//!
//! 1. A server that hears from no leader begins a *ballot* with a higher number than all that it knows (`Prepare`). Each
//!    acceptor promises to accept nothing in lower ballots, and reports what it has accepted. This happens once for all
//!    slots of the log.
//! 2. With promises of a majority the server leads. In each slot that an acceptor has reported it proposes the value of the
//!    highest ballot again; in the gaps between them it proposes no-ops.
//! 3. It proposes each command in the next free slot (`Accept`). Once a majority has accepted a value in one ballot, it is
//!    decided. All servers execute the slots in order on their state machines.
//!
//! Two servers that begin ballots in turn can prevent each other from leading indefinitely. So each waits for a random time
//! that grows with its attempts, and for a heartbeat interval more after a promise to another server. `cargo xtask paxos-duels`
//! measures this, and what a command costs.
//!
//! # A service on the log
//!
//! [`server::run`] takes any [`StateMachine`](stormglass_base::rsm::StateMachine). Its request handlers use [`PaxosLog`], which
//! is a [`Log`](stormglass_base::rsm::Log) as that of Raft is. The crate `stormglass-kvpaxos` puts the key/value store of `kvraft` on it.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | no two servers execute different values in a slot | [`protocol`] | A1, A6 |
//! | acceptors keep their promises, also after a crash | [`protocol::Acceptor`] | A3, A9, A10, A12 |
//! | a leader proposes what may be decided already (P2c) | [`protocol::Paxos::promised`] | A4 |
//! | a ballot has one leader, and one value for each slot | [`protocol::Paxos::campaign`], [`server`] | A5, A13 |
//! | clients find the leader | [`server`] | A14 |
//! | only commands of the service are proposed, and a caller receives the result of its own | `replica` | A2, A7 |
//! | a read shows all commands that were answered before | [`protocol::Paxos::may_read`] | A8 |
//! | a snapshot replaces much of the log | `replica` | A11 |
//! | clients see one copy of the data | all | linearizable (`kvraft::spec`) |
//!
//! # Differences from the papers
//!
//! * "Paxos Made Simple", section 3, does not say what happens to slots that an acceptor has no longer. Here it adds its
//!   snapshot to the promise, so that a server which lags behind can lead at once.
//! * "Paxos Made Moderately Complex" has separate processes for acceptors, leaders and replicas. Here each server is all
//!   three. Clients send commands to the leader alone, and the other servers learn decisions from its next message. Acceptors
//!   keep one value for each slot, and on disk (section 4). A command that a client repeats may be decided twice: the paper's
//!   replicas skip the second one, here the service has to.
//! * "Paxos Made Live", section 5.2: servers that follow a leader promise nothing to others for a while. The leader relies on
//!   this for a shorter time, since clocks drift, and answers reads without a message. A restarted server does not know
//!   what it has granted, and refuses others for as long. If a server that was cut off returns with a higher ballot, the
//!   leader begins a new one; the paper's leader does so from time to time.
//! * Section 5.1 of the same paper lets a server that has lost its disk return after a while. Here it must not, and
//!   `stormglass serve` refuses to start it.
//!
//! # What is left out
//!
//! * Changes of the members ("Paxos Made Simple", end of section 3; "Paxos Made Live", section 5.4).
//! * Epoch numbers, by which a request can notice that the leader has changed ("Paxos Made Live", section 5.3).
//! * A limit of how far proposals may be ahead of decisions. Clients that wait for their results are one.
//! * Snapshots are sent in one message. That of an acceptor must arrive within the time of a lease; a leader waits one second
//!   more for each megabyte. So they suit small states.

pub mod bugs;
pub mod message;
pub mod protocol;
mod replica;
pub mod server;
pub mod spec;

pub use server::PaxosLog;
