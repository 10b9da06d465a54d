//! Reliable connections over datagrams that are lost, repeated, reordered and damaged, and calls on them that are executed at
//! least, at most or exactly once.
//!
//! After the Live Sequence Protocol (LSP), the first project of the course CMU 15-440, and Birrell and Nelson, "Implementing
//! remote procedure calls" (TOCS 1984), on what a caller may conclude when no reply comes.
//!
//! # A connection
//!
//! 1. The client sends `Connect` until the server answers with `Accept`, which names the connection.
//! 2. Each end numbers its messages and sends those within its *window*: at most so many, counted from the oldest one that has not
//!    been acknowledged. The other end acknowledges each message that it keeps, and passes them to its reader in their order.
//! 3. Time is divided into *epochs*. What was not acknowledged in the epoch after that in which it was sent is sent again, at
//!    growing intervals. An end that has nothing to repeat sends a reminder, and one that has received nothing for some epochs
//!    gives the connection up.
//!
//! # A call
//!
//! A call is one message each way. If the connection is lost before the reply has arrived, the client cannot know whether the
//! server has executed the call. What it does then is the caller's choice:
//!
//! | [`Semantics`](message::Semantics) | the client | the server |
//! | --- | --- | --- |
//! | at least once | repeats the call on a new connection | executes each copy |
//! | at most once | repeats it, unless the server has restarted; then the outcome is unknown | remembers its last reply to each client in memory |
//! | exactly once | repeats it until it is answered | writes the reply to its log together with the effect |
//!
//! The calls add to counters or read them. A read has no effect, so the server executes each copy of it.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | messages are read once, undamaged and in the order of their numbers | [`protocol::Endpoint::receive`], [`message::Datagram`] | T1 |
//! | not more messages than the window are on their way | [`protocol::Endpoint::write`] | T2 |
//! | copies of `Connect` open no second connection while the first exists | [`listener`] | T3 |
//! | a connection that was closed without an error has delivered all messages | [`connection::Connection::close`] | T4 |
//! | an acknowledged message is kept for the reader | [`protocol::Endpoint::receive`] | T5 |
//! | calls that are executed at most or exactly once look as if executed one by one | [`protocol::Ledger`], [`client`], [`server`] | linearizable ([`spec`]) |
//!
//! `cargo xtask transport-throughput` shows the messages per second by window and loss.
//!
//! # Differences from the sources
//!
//! * LSP lets the server count its connections. Here their names are random, so that a datagram to a server that has since
//!   restarted cannot belong to a new connection. Copies of `Connect` are recognized by a random number as well as the address.
//! * In LSP an end that closes or restarts is silent, and the other one waits for some epochs. Here an end sends `Close` once, and
//!   the server answers with it to datagrams of a connection that it does not know.
//! * A reader that is slow makes the other end wait: what it has no room for is not acknowledged. The writer is not slowed down;
//!   its messages wait in memory, without a limit.
//! * Birrell and Nelson open no connection, and a reply also acknowledges its call (3.2). Here both are acknowledged separately.
//! * Their calls are executed at most once, and fail if the server crashes or cannot be reached (3.1). Here the client tries until
//!   it reaches a server, and the other two semantics are additions.
//!
//! # What is left out
//!
//! * Congestion control: the window is fixed, and the interval of an epoch does not follow the round-trip time.
//! * Cumulative acknowledgements.
//! * Messages and calls of more than one datagram, which holds 65,000 bytes (Birrell and Nelson, 3.3).
//! * Generated stubs, binding by name (section 2) and remote exceptions (3.4).
//! * Encryption: a program that can read a datagram can forge the next one.
//! * Removing clients: the server keeps its last reply to each client indefinitely. Birrell and Nelson discard the state of an
//!   idle one after some minutes (3.2).

pub mod bugs;
pub mod client;
pub mod connection;
pub mod listener;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
