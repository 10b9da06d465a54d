//! Transactions over several servers: two-phase locking and two-phase commit.
//!
//! After sections 9.1.5, 9.5.2, 9.5.3 and 9.6.3 of Saltzer and Kaashoek, "Principles of Computer System Design" (2009),
//! with presumed abort and read-only votes of Mohan, Lindsay and Obermarck, "Transaction management in the R* distributed
//! database management system" (TODS 1986). Keys have lists of numbers and are spread over *participants*. A client sends
//! all steps of a transaction, reads and appends, to one of the *coordinators*.
//!
//! # A transaction
//!
//! 1. The coordinator sends each step to the participant that has its key (`Exec`), which executes it when it has the
//!    lock. It keeps all locks until the last step is done (two-phase locking).
//! 2. The coordinator asks all participants for their votes (`Prepare`). One that votes yes has written what the
//!    transaction appends to its log, and will wait for the decision as long as it takes.
//! 3. If all vote yes, the coordinator writes its decision to its own log: from then on the transaction is committed. It
//!    answers the client and sends the decision (`Decide`) until each participant has acknowledged it. Then it forgets
//!    the transaction.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | transactions look as if executed one by one | all | strictly serializable ([`spec`]) |
//! | all participants end a transaction in the same way | [`protocol::Participant::decide`] | AC1 |
//! | a decision is never reversed | [`protocol::Coordinator::inquire`], [`coordinator`] | AC2 |
//! | a commit needs every vote | [`coordinator`] | AC3 |
//! | locks exclude others until the last step is done, those of writes until the decision | [`protocol::Locks`] | T1 |
//! | a participant that has voted yes does not decide alone | [`protocol::Participant::give_up`] | T2 |
//! | it knows its promises after a crash, and locks their keys again | [`protocol::Participant`], [`participant`] | T3 |
//! | a server that has lost its directory stays out | [`admission`] | T3 |
//!
//! # The blocking window
//!
//! A participant that has voted yes can neither commit nor abort by itself. If the coordinator fails before it has sent
//! its decision, all keys that the transaction appends to stay locked until the coordinator is back. The story
//! `twopc/blocked` shows this, and `cargo xtask twopc-costs` what a transaction costs.
//!
//! # Differences from the sources
//!
//! * Two-phase locking alone allows deadlocks. Here an older transaction aborts younger ones that hold a lock it needs, and
//!   a younger one waits (wound-wait: Rosenkrantz, Stearns and Lewis, TODS 1978). Prepared ones are not aborted: they wait
//!   for no lock.
//! * The network may delay and duplicate messages. So steps have numbers, and participants refuse steps of transactions that
//!   have ended. One that has restarted may execute a late copy; it never votes for it, and drops it when it has asked the
//!   coordinator.
//! * A participant that restarts between a step and the vote has lost the lock. Coordinators notice this by a number that
//!   it draws at each start.
//! * The client is told the outcome after a restart of the coordinator, too. For this the log has the last commit of each
//!   client.
//!
//! # What is left out
//!
//! * Replication: while a coordinator is down, what it has not announced stays locked.
//! * Participants do not ask each other for a decision (cooperative termination).
//! * Fairness: a client that repeats an aborted transaction begins a younger one, which may be aborted again.
//! * Removing clients: coordinators keep the last outcome of each client forever.
//! * Undo: appends of open transactions are kept apart from the lists, so an abort only drops them.

pub mod admission;
pub mod bugs;
pub mod client;
pub mod coordinator;
pub mod message;
pub mod participant;
pub mod protocol;
pub mod spec;
