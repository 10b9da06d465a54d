//! The algorithm as a pure state machine: an input goes in, effects come out. No I/O, no clock, no `async`.
//!
//! [`Raft`] is one server. Its caller passes it every message, timer and client call as an [`Input`], and
//! carries out the [`Effects`] in the order of their fields.
//!
//! # Reading it beside Figure 2 of the paper
//!
//! | Figure 2 | here |
//! | --- | --- |
//! | currentTerm, votedFor, log\[\] | `Raft::hard_state`, `Raft::log` |
//! | commitIndex, lastApplied | `Raft::commit_index`, `Raft::handed_out` |
//! | nextIndex\[\], matchIndex\[\] | `Progress::next_index`, `Progress::match_index` |
//! | AppendEntries RPC, receiver | `on_append_entries` in `follower` |
//! | RequestVote RPC, receiver | `on_request_vote` in `election` |
//! | Rules for all servers | `become_follower` in `raft`, `hand_out_committed` in `replication` |
//! | Rules for followers and candidates | `election_tick`, `become_candidate`, `count_votes` in `election` |
//! | Rules for leaders | `become_leader`, `begin_round` in `leader`; `replicate`, `advance_commit_index` in `replication` |
//!
//! | module | contents | source |
//! | --- | --- | --- |
//! | `effects` | inputs, effects, settings | |
//! | `raft` | the server's state, one step of it, changes of term and role | §5.1 |
//! | `election` | election timer, pre-votes, votes | §5.2, §5.4.1; thesis §4.2, §9.6 |
//! | `log`, `follower` | the log, and how a follower extends it | §5.3 |
//! | `leader`, `progress` | heartbeats, and what a leader knows of each follower | §5.2, §5.3; thesis §10.2 |
//! | `replication`, `quorum` | what a leader sends, and what a majority commits | §5.3, §5.4.2 |
//! | `membership` | the configuration in force, and changes of it | §6; thesis §4; Ongaro, raft-dev, 2015 |
//! | `snapshot` | log compaction, and snapshots sent in chunks | §7 |
//! | `reads` | reads confirmed by a round of heartbeats, or by lease | §8; thesis §6.4 |
//! | `transfer` | leadership transfer | thesis §3.10 |
//! | `status` | accessors | |
//!
//! Calls of [`bugs`](crate::bugs) are hooks for planted bugs. Unless one is planted, they change nothing.
//!
//! # Scripts
//!
//! `scripts/` has one file for each part of the algorithm: claims in prose, commands to a small cluster, and
//! the messages and state changes that follow. They are readable as examples. After a change that is meant to
//! change them, rewrite the recorded output and review the difference:
//!
//! ```console
//! $ UPDATE_GOLDENFILES=1 cargo test -p stormglass-raft protocol
//! $ git diff systems/raft/src/protocol/scripts
//! ```

mod effects;
mod election;
mod follower;
mod leader;
mod log;
mod membership;
mod progress;
mod quorum;
mod raft;
mod reads;
mod replication;
mod snapshot;
mod status;
mod transfer;

#[cfg(test)]
mod tests;

pub use effects::{
    Answer, Change, Config, Effects, HardState, Input, Persist, ReadProof, Recovered, Refusal, Restore,
    SendChunk,
};
pub(crate) use quorum::{majority, nth_largest};
pub use raft::{Raft, Role};
pub use status::Status;
