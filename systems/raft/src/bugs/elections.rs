//! Wrong variants of elections.
//!
//! Each function returns `None`, or leaves the outcome as it is, unless one of its bugs is planted.

use std::collections::BTreeSet;

use super::{Bug, Bugs};
use crate::message::{Configuration, Index, ServerId, Term};
use crate::protocol::{Raft, Role, majority, nth_largest};

/// Handles a request of `term` before the protocol does. Returns whether it is dropped.
pub(crate) fn ignore_request(raft: &mut Raft, term: Term) -> bool {
    if raft.config.bugs.has(Bug::AnyRpcResetsTimer) {
        raft.reset_election_timer();
    }
    raft.config.bugs.has(Bug::CheckQuorumIgnoresLowerTerm) && term < raft.term()
}

/// Compares a candidate's log with the voter's, each by its last term and index.
pub(crate) fn is_up_to_date(bugs: Bugs, candidate: (Term, Index), own: (Term, Index)) -> Option<bool> {
    if bugs.has(Bug::VotesWithoutLogCheck) {
        return Some(true);
    }
    if bugs.has(Bug::ComparesBothTermAndIndex) {
        return Some(candidate.0 >= own.0 && candidate.1 >= own.1);
    }
    bugs.has(Bug::ComparesLengthOnly).then_some(candidate.1 >= own.1)
}

/// Returns whether a server may vote for a candidate. `has_vote` is the right answer; `is_repeated` says that
/// the server has voted for the same candidate in this term.
pub(crate) fn may_vote(bugs: Bugs, has_vote: bool, is_repeated: bool) -> bool {
    (has_vote || bugs.has(Bug::VotesTwiceInTerm)) && !(is_repeated && bugs.has(Bug::VotesOnce))
}

/// Returns whether a campaign has won, by the number of granted replies.
pub(crate) fn election_won(bugs: Bugs, granted_replies: usize, voters: usize) -> Option<bool> {
    bugs.has(Bug::VotesCounted).then(|| granted_replies >= majority(voters))
}

/// Returns whether a server refuses to follow the leader of `term`.
pub(crate) fn refuses_leader(raft: &Raft, term: Term) -> Option<bool> {
    if raft.config.bugs.has(Bug::AcceptsStaleTerm) {
        return Some(false);
    }
    let is_candidate = matches!(raft.role(), Role::Candidate | Role::PreCandidate);
    let is_rival = is_candidate && term == raft.term();
    (is_rival && raft.config.bugs.has(Bug::CandidateIgnoresLeader)).then_some(true)
}

/// Returns the largest value that a quorum has reached.
pub(crate) fn quorum_value(
    bugs: Bugs,
    config: &Configuration,
    value: impl Fn(ServerId) -> u64,
) -> Option<u64> {
    let [half, learners, one_majority] =
        [Bug::QuorumIsHalf, Bug::LearnersCount, Bug::JointNeedsOneMajority].map(|bug| bugs.has(bug));
    if !half && !learners && !one_majority {
        return None;
    }
    let reached = |voters: &BTreeSet<ServerId>| {
        let counted = voters.iter().chain(config.learners.iter().filter(|_| learners));
        let needed = if half { voters.len().div_ceil(2) } else { majority(voters.len()) };
        nth_largest(counted.map(|&id| value(id)), needed)
    };
    let new = reached(&config.voters);
    Some(if one_majority || config.outgoing.is_empty() { new } else { new.min(reached(&config.outgoing)) })
}
