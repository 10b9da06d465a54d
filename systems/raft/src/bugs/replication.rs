//! Wrong variants of replication, commitment, reads and membership changes.
//!
//! Each function returns `None`, or leaves the outcome as it is, unless one of its bugs is planted.

use super::{Bug, Bugs};
use crate::message::{AppendEntries, Index, Outcome};
use crate::protocol::Raft;

/// Handles AppendEntries in place of the steps of Figure 2.
pub(crate) fn append_entries(raft: &mut Raft, request: &AppendEntries) -> Option<Outcome> {
    let (bugs, prev_index) = (raft.config.bugs, request.prev_index);
    if bugs.has(Bug::PrevZeroAppends) && prev_index == 0 && !request.entries.is_empty() {
        let mut entries = request.entries.clone();
        for (offset, entry) in entries.iter_mut().enumerate() {
            entry.index = raft.log.next_index().saturating_add(offset as u64);
        }
        raft.extend_log(entries);
        return Some(Outcome::Matched(raft.log.last_index()));
    }
    if bugs.has(Bug::HeartbeatSkipsCheck) && request.entries.is_empty() {
        raft.follow_commit_index(request.commit, prev_index.min(raft.log.last_index()));
        return Some(Outcome::Matched(prev_index));
    }
    let base = raft.log.base_index();
    if bugs.has(Bug::CompactedPrevIsConflict) && prev_index < base {
        raft.truncate_log(base.saturating_add(1));
        let first = raft.log.next_index();
        return Some(Outcome::Conflict { term: None, first, refused: prev_index });
    }
    None
}

/// Returns the commit index of a follower after a request that verified its log up to `verified`.
pub(crate) fn follower_commit(raft: &Raft, leader_commit: Index, verified: Index) -> Option<Index> {
    if raft.config.bugs.has(Bug::CommitBeyondVerified) {
        return Some(raft.commit_index.max(leader_commit.min(raft.log.last_index())));
    }
    raft.config.bugs.has(Bug::CommitGoesBack).then_some(leader_commit.min(verified))
}

/// Returns whether a leader may commit an entry that a quorum has.
pub(crate) fn is_committable(raft: &Raft) -> Option<bool> {
    if raft.config.bugs.has(Bug::CommitsOldTerms) {
        return Some(true);
    }
    let next = raft.log.term_at(raft.commit_index.saturating_add(1));
    (raft.config.bugs.has(Bug::CommitScanStops) && next != Some(raft.term())).then_some(false)
}

/// Returns which heartbeat round a reply answers, and when the follower's part of the lease begins.
pub(crate) fn acknowledged_round(bugs: Bugs, round: u64, current: u64, now: u64) -> Option<(u64, u64)> {
    if bugs.has(Bug::ReadTrustsOldRound) {
        return Some((current, current));
    }
    bugs.has(Bug::LeaseFromReply).then_some((round, now))
}

/// Returns how many entries and bytes of commands a request may hold.
pub(crate) fn batch_limits(bugs: Bugs, max_entries: usize) -> Option<(usize, usize)> {
    if bugs.has(Bug::SmallBatches) {
        return Some((max_entries.min(1), 1));
    }
    (bugs.has(Bug::LargeBatches) && max_entries > 0).then_some((usize::MAX, usize::MAX))
}

/// Returns whether a leader knows the commit index and whether it has a lease, as a read sees it.
pub(crate) fn read_conditions(bugs: Bugs, knows_commit: bool, has_lease: bool) -> (bool, bool) {
    let is_local = bugs.has(Bug::ReadsLocally);
    let knows_commit = knows_commit || is_local || bugs.has(Bug::ReadsBeforeNoop);
    (knows_commit, is_local || has_lease && !bugs.has(Bug::NeverLeases))
}

/// Returns whether a leader may change the membership.
pub(crate) fn may_change_membership(bugs: Bugs, is_settled: bool, knows_commit: bool) -> Option<bool> {
    if bugs.has(Bug::TwoChangesInFlight) {
        return Some(knows_commit);
    }
    bugs.has(Bug::ChangesBeforeOwnTerm).then_some(is_settled)
}
