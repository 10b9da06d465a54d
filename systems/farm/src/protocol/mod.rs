//! The algorithm as pure functions: the memory of a machine, the next configuration, the decision on a transaction that a
//! change of the configuration has interrupted.

mod configuration;
mod coordinator;
mod leases;
mod memory;
mod region;
#[cfg(test)]
mod tests;

use crate::bugs::{Bug, Bugs};
use crate::message::Vote;

pub use configuration::next_configuration;
pub use coordinator::{Admission, Coordinator};
pub use leases::Leases;
pub use memory::{Change, LockResult, Memory};
pub use region::{Applied, RegionMemory};

/// Decides an interrupted transaction by the votes of all regions in which it writes (section 5.3, step 7). It is committed if a
/// client may know that it is.
pub fn decide(votes: &[Vote], bugs: Bugs) -> bool {
    if votes.iter().any(|vote| matches!(vote, Vote::CommitPrimary | Vote::Truncated)) {
        return true;
    }
    let can_commit = votes.iter().all(|vote| matches!(vote, Vote::CommitBackup | Vote::Lock));
    can_commit && is_valid(votes, bugs) && !bugs.has(Bug::NeedsPrimary)
}

/// Returns whether the transaction was valid. Its coordinator writes to backups only then.
fn is_valid(votes: &[Vote], bugs: Bugs) -> bool {
    votes.contains(&Vote::CommitBackup) || bugs.has(Bug::CommitsLocked)
}
