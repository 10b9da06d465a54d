//! A replicated key/value store. It is linearizable: clients see one copy of the data, changed by one operation at a time,
//! whichever servers fail.
//!
//! After labs 3 and 4 of MIT 6.824 and 6.5840. The store is a state machine of [`raft`](stormglass_raft); [`rsm`](stormglass_base::rsm)
//! has the parts that all such services share. The store supports both contracts that the labs have had:
//!
//! * Until 2024: put and append, and here compare-and-set, each executed exactly once. The client's session and the number
//!   of the write identify it on every server; a copy gets the result of the first execution.
//! * Since 2025: a put that names the expected version. When a message is not answered, the clerk sends a new one, which may
//!   be refused because the first was executed; the clerk then reports *maybe*. Here a number stands for a message, so that
//!   servers ignore copies made by the network.
//!
//! Reads and scans of a key range go through the log, or past it by a round of heartbeats (ReadIndex) or by the leader's
//! lease. A scan shows all its keys as they were at one moment. If they do not fit into one answer, the answer names the
//! next key, and the client can continue from there with another scan.
//!
//! # The path of a request
//!
//! A `put` crosses 14 files of `systems`, in this order, and its result returns the same way:
//!
//! | | file | step |
//! | --- | --- | --- |
//! | 1 | `kvraft/src/client.rs` | [`Clerk::put`](client::Clerk::put) is the client's interface |
//! | 2 | `base/src/rsm/client.rs` | [`Client::write`](stormglass_base::rsm::Client::write) numbers the write and sends it to the leader |
//! | 3 | `base/src/retry.rs` | [`Retry`](stormglass_base::retry::Retry) determines the timeouts and the pauses between attempts |
//! | 4 | `kvraft/src/server.rs` | the leader's handler turns the request into a [`Command`](message::Command) |
//! | 5 | `base/src/rsm/server.rs` | [`RequestHandler`](stormglass_base::rsm::RequestHandler) submits the command and waits for its result |
//! | 6 | `raft/src/server/proposal_queue.rs` | the command waits in the queue of the [server](stormglass_raft::server) |
//! | 7 | `raft/src/server/event_loop.rs` | the event loop passes it to the protocol and carries out the effects |
//! | 8 | `raft/src/protocol/raft.rs` | `Raft::step` is the entrance of the [protocol](stormglass_raft::protocol) |
//! | 9 | `raft/src/protocol/replication.rs` | the leader appends an entry, replicates it, and commits it by a majority |
//! | 10 | `raft/src/storage/writer.rs` | the entry is written to [disk](stormglass_raft::storage) |
//! | 11 | `raft/src/server/transport.rs` | the entry is sent to the followers |
//! | 12 | `raft/src/protocol/follower.rs` | a follower appends the entry and acknowledges it |
//! | 13 | `raft/src/server/applier.rs` | committed entries are applied to the [state machine](stormglass_raft::server::StateMachine) |
//! | 14 | `kvraft/src/protocol/mod.rs` | [`Store::apply`](protocol::Store::apply) executes the write once |
//!
//! # Promises, code and properties
//!
//! | promise | code | property |
//! | --- | --- | --- |
//! | servers that applied the same entries are in the same state | [`protocol::Store`] | R1 |
//! | a client receives the result of its own write | [`raft::server`](stormglass_raft::server), [`rsm::server`](stormglass_base::rsm::server) | R2 |
//! | a write is executed once, however often it arrives | [`rsm::Sessions`](stormglass_base::rsm::Sessions) | R3 |
//! | a snapshot contains the whole state, including the sessions | [`protocol::Store::snapshot`] | R4 |
//! | a write that was reported as not executed is never executed | [`rsm::client`](stormglass_base::rsm::client), [`client`] | R5 |
//! | the number of sessions is bounded, and they end on all servers at the same entry | [`rsm::Sessions`](stormglass_base::rsm::Sessions) | R6 |
//! | a scan shows its keys at one moment | [`protocol::Store::scan`] | R7 |
//! | the store is linearizable | | [`spec::linearizable`] |
//!
//! # Limits
//!
//! * A session ends when its client is idle while many others open one. A client that returns to an ended session learns so,
//!   and has to read to find out whether its last write was executed: a copy of the message may have been, before the
//!   session ended. Clients therefore open a new session after a minute of idle time. More room for sessions makes the case
//!   rarer; nothing rules it out (Raft thesis, §6.3).
//! * *Not executed* is not certain on a network that duplicates requests: a copy may still arrive.
//! * Recorded histories contain no scans. The checker takes histories key by key, and would accept a scan that shows each key
//!   at a different moment. Property R7 checks scans while the system runs.

pub mod bugs;
pub mod client;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn the_files_on_the_path_of_a_request_exist() {
        let rows = include_str!("lib.rs").lines().filter_map(|line| line.strip_prefix("//! | "));
        let rows = rows.filter(|row| row.starts_with(|first: char| first.is_ascii_digit()));
        let files: Vec<&str> = rows.filter_map(|row| row.split('`').nth(1)).collect();
        assert_eq!(files.len(), 14, "{files:?}");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for file in files {
            assert!(source.join(file).is_file(), "{file} does not exist: update the table of this module");
        }
    }
}
