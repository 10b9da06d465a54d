//! A sharded key/value store. The keys are divided into shards, each served by one group of servers. Shards
//! move between groups while clients read and write.
//!
//! After lab 5 of MIT 6.5840 in 2024 and in 2025. Both designs are implemented on the same groups:
//!
//! * **2024**: a replicated controller stores all configurations. Groups follow it, one configuration after
//!   the other, and send their shards to each other ([`server`], module `mover`). Clients set and append;
//!   each write is executed once.
//! * **2025**: every client that wants to change the configuration runs a controller of its own
//!   ([`client::Controller`]). It stores the next configuration, moves the shards, and then stores the
//!   configuration as the current one. Several controllers may compete, and each may stop at any point. They
//!   can share a lease, so that one works at a time. Clients put with versions, and may be told *maybe*.
//!
//! # Promises, code and properties
//!
//! | promise | code | property |
//! | --- | --- | --- |
//! | the servers of a group, and those of the controller, agree | [`raft`](stormglass_raft), [`server`] | K0 |
//! | at any time at most one group serves a shard, and no write is lost when it moves | [`protocol`], `moves` | K1, K3, K4, K7 |
//! | steps that come too late change nothing | [`protocol`], `moves` | K2 |
//! | configurations take effect in order, each completed before the next | [`protocol`], `moves`; [`client::Controller`] | K5 |
//! | a snapshot contains the whole state | [`server`] | K10 |
//! | a write that was reported as not executed is never executed | [`client`], [`protocol`], `call` | K11 |
//! | a request to change the configuration is executed once, and refused only for a valid reason | [`protocol`], `controller` | K12 |
//! | a write is executed once, and each version of a key has one value, whichever groups execute them | [`protocol`], `content` | K6, K9 |
//! | controllers that share a lease work one at a time, as long as clocks drift no more than configured | [`protocol`], `lease`; [`client`], `lease` | K13 |
//! | shards are balanced with the fewest moves | [`protocol`], `balance` | K8 |
//! | the store is linearizable | | [`spec::linearizable`] |
//!
//! # Additions to the labs
//!
//! * The network may duplicate messages. A copy of a write gets the answer of the original, even from the
//!   group that has the shard since.
//! * When the last group leaves, it keeps its shards until another group joins. The labs never remove the
//!   last group.
//! * A shard remembers the last request of 4096 clerks. A clerk that was dropped from this table is not
//!   served twice, but gets the answer *unknown*, even for a message that it sent once, because the network
//!   may have made a copy. Clerks therefore ask for the shard's number of writes before their first write,
//!   and after a minute of idle time.
//! * In the design of 2025, the new group serves a shard as soon as it has arrived, not only when all others
//!   have. A clerk that the old group refuses looks at the next configuration.
//! * A shard holds at most 12 MiB of keys and values, because it is unavailable while it moves. A write that
//!   would exceed this is refused with its own error.
//! * A large shard moves in parts, each in a message and a log entry of its own. An interrupted transfer
//!   continues where it stopped.
//!
//! # Limits
//!
//! * If the network duplicates messages, a write may be executed twice in one case: one copy is executed, the
//!   shard drops the clerk from its table, and the clerk learns that another copy was not executed, or that
//!   no server accepted it, and sends the write again. For this, 4096 other clerks have to write between two
//!   copies of one message. Over TCP there are no copies.
//! * The lease only saves work. Correctness rests on the configuration numbers, with or without a lease. A
//!   controller that can reach the store but not a group keeps its lease, and the others wait with it.
//! * Shards are balanced by number, not by load or size.
//! * The store in which the controllers of 2025 meet is a single server, as in the lab. `kvraft` could
//!   replace it.

pub mod bugs;
pub mod client;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
