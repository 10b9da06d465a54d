//! What Raft guarantees: one function per property, checked against what an observer sees.
//!
//! Each property checks one [`Observation`] against everything seen before. The cost does not grow with the
//! length of the run, since logs are never compared as a whole: [`log_matching`] ensures that every entry has
//! one predecessor in all logs, so that a check of one entry covers all before it.
//!
//! | module | contents |
//! | --- | --- |
//! | `observation` | the events that servers report |
//! | `mirror`, `ghost` | the observer's memory: of each server, and of the whole cluster |
//! | `elections`, `logs`, `commitment`, `snapshots`, `membership`, `disks`, `clients` | the properties |
//! | `history` | the operations of the clients of [`list`](crate::list), for the linearizability checker |

mod clients;
mod commitment;
mod disks;
mod elections;
mod ghost;
mod history;
mod logs;
mod membership;
mod mirror;
mod observation;
mod snapshots;
#[cfg(test)]
mod tests;

use stormglass_base::probe::ensure;

pub use clients::{acknowledged_is_committed, reads_are_fresh};
pub use commitment::{commit_is_monotone, commit_quorum, state_machine_safety};
pub use disks::{committed_survives, votes_survive_crashes};
pub use elections::{election_safety, leader_append_only, leader_completeness};
pub use ghost::{Counts, Ghost, Link};
pub use history::{Budget, Checkable, Op, Outcome, Verdict, checkable, linearizable};
pub use logs::log_matching;
pub use membership::configurations_overlap;
pub use mirror::{Mirror, decides, overlap};
pub use observation::{Mark, Observation, digest, digest_bytes};
pub use snapshots::snapshots_are_the_log;

/// The observer of a Raft cluster.
pub type Probe = stormglass_base::probe::Probe<Ghost>;

/// Checks an observation against the past. An error describes the violation.
pub type Property = stormglass_base::probe::Property<Ghost>;

/// The safety properties that are checked while the system runs: Figure 3 of the paper, and what it assumes.
/// Linearizability is checked afterwards, on the history.
pub const ALL: [(&str, Property); 13] = [
    ("I1 election_safety", election_safety),
    ("I2 leader_append_only", leader_append_only),
    ("I3 log_matching", log_matching),
    ("I4 leader_completeness", leader_completeness),
    ("I5 state_machine_safety", state_machine_safety),
    ("I6 commit_quorum", commit_quorum),
    ("I7 votes_survive_crashes", votes_survive_crashes),
    ("I8 commit_is_monotone", commit_is_monotone),
    ("I9 snapshots_are_the_log", snapshots_are_the_log),
    ("I10 configurations_overlap", configurations_overlap),
    ("I11 reads_are_fresh", reads_are_fresh),
    ("I12 acknowledged_is_committed", acknowledged_is_committed),
    ("D committed_survives", committed_survives),
];
