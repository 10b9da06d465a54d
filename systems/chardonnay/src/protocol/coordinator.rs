//! What a client decides as the coordinator of its transactions.

use std::collections::BTreeMap;

use crate::bugs::{Bug, Bugs};
use crate::message::{Decision, Epoch, Part};

/// Returns the index of the range that has a key. `starts` has the first key of each range, in ascending order; the first one is
/// empty.
pub fn range_of(starts: &[String], key: &str) -> usize {
    starts.partition_point(|start| start.as_str() <= key).saturating_sub(1)
}

/// Returns what a transaction does in each range, given the keys that it locks, with whether it writes them, and what it appends.
pub fn parts(
    starts: &[String],
    keys: &BTreeMap<String, bool>,
    appends: &[(String, i64)],
) -> BTreeMap<usize, Part> {
    let mut parts: BTreeMap<usize, Part> = BTreeMap::new();
    for (key, writes) in keys {
        parts.entry(range_of(starts, key)).or_default().keys.push((key.clone(), *writes));
    }
    for append in appends {
        parts.entry(range_of(starts, &append.0)).or_default().appends.push(append.clone());
    }
    parts
}

/// Decides about a transaction whose locks were all held when the epoch was read. `votes` has the answers of its ranges: `None`
/// for a refusal, otherwise the end of the leader's lease. In a later epoch another leader may have given the locks to others.
pub fn decide(votes: &[Option<Epoch>], epoch: Epoch, bugs: Bugs) -> Decision {
    let can_commit =
        |vote: &Option<Epoch>| vote.is_some_and(|until| epoch < until || bugs.has(Bug::IgnoresLeases));
    if votes.iter().all(can_commit) { Decision::Commit(epoch) } else { Decision::Abort }
}
