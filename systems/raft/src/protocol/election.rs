//! Elections: the election timer, pre-votes and votes (§5.2, §5.4.1; thesis §4.2.2, §4.2.3, §9.6).
//!
//! A follower that hears from no leader for an election timeout first asks whether the others would vote for
//! it (pre-vote). With a majority it enters a new term, votes for itself and requests votes. With a majority
//! of those it leads. A server votes once per term, only for a log at least as up to date as its own, and not
//! shortly after it heard from a leader.

use std::collections::BTreeSet;
use std::time::Duration;

use super::effects::HardState;
use super::raft::{Raft, Role};
use crate::bugs::{self, Bug};
use crate::message::{Configuration, Index, PreVote, Request, RequestVote, ServerId, Term, Vote};

/// The votes or pre-votes of one election.
#[derive(Debug, Clone, Default)]
pub(super) struct Campaign {
    /// The servers that granted their vote.
    votes: BTreeSet<ServerId>,
    /// The number of granted replies, duplicates included: what [`Bug::VotesCounted`] counts.
    granted_replies: usize,
    /// The servers that have not answered. They are asked again after a heartbeat interval.
    unanswered: BTreeSet<ServerId>,
    /// When they are asked again.
    resend_at: Duration,
    /// Whether the leader asked this server to campaign (leadership transfer).
    transfer: bool,
}

impl Campaign {
    /// Returns when requests are due to be sent again.
    pub(super) fn resend_deadline(&self) -> Duration {
        if self.unanswered.is_empty() { Duration::MAX } else { self.resend_at }
    }

    fn add_vote(&mut self, voter: ServerId) {
        self.votes.insert(voter);
        self.granted_replies += 1;
    }
}

impl Raft {
    /// Draws a new election timeout and starts the timer with it.
    pub(super) fn restart_election_timer(&mut self) {
        self.randomize_election_timeout();
        self.reset_election_timer();
    }

    /// Draws the election timeout that the next reset of the timer uses (§5.2: random, so that votes rarely
    /// split).
    pub(super) fn randomize_election_timeout(&mut self) {
        let (shortest, longest) = (*self.config.election.start(), *self.config.election.end());
        let spread = u64::try_from(longest.saturating_sub(shortest).as_nanos()).unwrap_or(u64::MAX);
        let is_fixed = self.config.bugs.has(Bug::FixedElectionTimeout);
        let extra = if is_fixed { 0 } else { self.random_below(spread.saturating_add(1)) };
        self.election_timeout = shortest.saturating_add(Duration::from_nanos(extra));
    }

    /// Starts the election timer again.
    pub(crate) fn reset_election_timer(&mut self) {
        self.election_deadline = self.now.saturating_add(self.election_timeout);
    }

    /// Records a message of the current leader. For the shortest election timeout the server then votes for
    /// no one else (§6; thesis §4.2.3, §6.4.1).
    pub(super) fn record_leader_contact(&mut self, leader: ServerId) {
        self.leader = Some(leader);
        self.reset_election_timer();
        self.refuse_votes_until = self.now.saturating_add(*self.config.election.start());
    }

    /// Returns whether a leader is probably alive: this server heard from it, or is a leader that a quorum
    /// has answered.
    fn heard_from_leader_recently(&self) -> bool {
        let until = match &self.leader_state {
            Some(leader_state) => {
                leader_state.last_quorum_contact().saturating_add(*self.config.election.start())
            }
            None => self.refuse_votes_until,
        };
        self.now < until && !self.config.bugs.has(Bug::NoLeaderStickiness)
    }

    /// Returns whether the server may campaign: it is a voter, or was one in the previous configuration and
    /// does not know that the current one is committed. Without such a candidate the remaining voters of the
    /// previous configuration may lack a majority (thesis §4.2.2, Figure 4.6).
    pub(super) fn may_campaign(&self) -> bool {
        let id = self.config.id;
        let votes_in = |config: &Configuration| config.voters.contains(&id) || config.outgoing.contains(&id);
        let was_voter = || {
            self.membership.latest().0 > self.commit_index && self.membership.previous().is_some_and(votes_in)
        };
        (votes_in(self.configuration()) || was_voter())
            && (self.log.last_term(), self.log.last_index()) >= self.admitted_at
    }

    /// Handles a timer of a server that does not lead.
    pub(super) fn election_tick(&mut self) {
        if self.now < self.election_deadline {
            if self.now >= self.campaign.resend_deadline() {
                let unanswered = self.campaign.unanswered.clone();
                self.request_votes(unanswered.into_iter());
            }
            return;
        }
        self.leader = None;
        if !self.may_campaign() {
            self.restart_election_timer();
        } else if self.config.pre_vote && !self.config.bugs.has(Bug::NoPreVote) {
            self.become_pre_candidate();
        } else {
            self.become_candidate(false);
        }
    }

    /// Asks the others whether they would vote for this server (thesis §9.6). Changes no durable state.
    fn become_pre_candidate(&mut self) {
        self.role = Role::PreCandidate;
        self.campaign = Campaign::default();
        self.restart_election_timer();
        if self.config.bugs.has(Bug::PreVoteBumpsTerm) {
            let term = self.hard_state.term.saturating_add(1);
            self.enter_term(HardState { term, voted_for: None });
        }
        self.campaign.add_vote(self.config.id);
        self.request_votes_of_all();
        self.count_votes();
    }

    /// Starts an election: enters a new term, votes for itself and requests votes (§5.2).
    pub(super) fn become_candidate(&mut self, transfer: bool) {
        self.restart_election_timer();
        let Some(term) = self.hard_state.term.checked_add(1) else {
            // No term is left. Without a campaign no request is due to be sent again.
            self.campaign = Campaign::default();
            return;
        };
        let id = self.config.id;
        let voted_for = if self.config.bugs.has(Bug::ForgetsOwnVote) { None } else { Some(id) };
        self.role = Role::Candidate;
        self.leader = None;
        self.campaign = Campaign { transfer, ..Campaign::default() };
        self.enter_term(HardState { term, voted_for });
        self.unreported_votes.push((term, id));
        self.request_votes_of_all();
    }

    /// Counts the candidate's own vote, which is on disk now.
    pub(super) fn count_own_vote(&mut self) {
        if !self.campaign.votes.contains(&self.config.id) {
            self.campaign.add_vote(self.config.id);
            self.count_votes();
        }
    }

    fn request_votes_of_all(&mut self) {
        let config = self.configuration();
        let all: BTreeSet<ServerId> = config.voters.union(&config.outgoing).copied().collect();
        self.campaign.unanswered = all.iter().copied().filter(|&id| id != self.config.id).collect();
        self.request_votes(all.into_iter());
    }

    fn request_votes(&mut self, voters: impl Iterator<Item = ServerId>) {
        self.campaign.resend_at = self.now.saturating_add(self.config.heartbeat);
        let (last_index, last_term) = (self.log.last_index(), self.log.last_term());
        for to in voters.filter(|&voter| voter != self.config.id) {
            if self.role == Role::PreCandidate {
                let term = self.hard_state.term.saturating_add(1);
                let request = PreVote { term, last_index, last_term };
                self.out.send_early.push((to, Request::PreVote(request)));
            } else {
                let (term, transfer) = (self.hard_state.term, self.campaign.transfer);
                let request = RequestVote { term, last_index, last_term, transfer };
                self.out.send.push((to, Request::RequestVote(request)));
            }
        }
    }

    /// Returns whether a candidate's log is at least as up to date as this server's (§5.4.1).
    fn is_up_to_date(&self, last_index: Index, last_term: Term) -> bool {
        let candidate = (last_term, last_index);
        let own = (self.log.last_term(), self.log.last_index()).max(self.admitted_at);
        bugs::is_up_to_date(self.config.bugs, candidate, own).unwrap_or(candidate >= own)
    }

    /// Returns whether the server has not voted for another candidate in `term`, which is not lower than its
    /// own.
    fn has_vote_for(&self, term: Term, candidate: ServerId) -> bool {
        term > self.hard_state.term
            || self.hard_state.voted_for.is_none_or(|voted_for| voted_for == candidate)
    }

    pub(super) fn on_pre_vote(&mut self, from: ServerId, request: &PreVote) -> Vote {
        if self.config.bugs.has(Bug::PreVoteBumpsTerm) && request.term > self.hard_state.term {
            self.become_follower(request.term, None);
        }
        let granted = request.term >= self.hard_state.term
            && self.has_vote_for(request.term, from)
            && !self.heard_from_leader_recently()
            && self.is_up_to_date(request.last_index, request.last_term);
        Vote { term: if granted { request.term } else { self.hard_state.term }, granted }
    }

    /// RequestVote RPC, receiver implementation (Figure 2).
    pub(super) fn on_request_vote(&mut self, from: ServerId, request: &RequestVote) -> Vote {
        let refusal = |raft: &Raft| Vote { term: raft.hard_state.term, granted: false };
        if request.term < self.hard_state.term || !request.transfer && self.heard_from_leader_recently() {
            return refusal(self);
        }
        if request.term > self.hard_state.term {
            self.become_follower(request.term, None);
        }
        let has_vote = self.has_vote_for(request.term, from);
        let has_vote = bugs::may_vote(self.config.bugs, has_vote, self.hard_state.voted_for == Some(from));
        if !has_vote || !self.is_up_to_date(request.last_index, request.last_term) {
            return refusal(self);
        }
        if self.role == Role::PreCandidate {
            self.become_follower(request.term, None);
        }
        if self.hard_state.voted_for != Some(from) {
            self.hard_state.voted_for = Some(from);
            self.unreported_votes.push((self.hard_state.term, from));
        }
        self.reset_election_timer();
        Vote { term: self.hard_state.term, granted: true }
    }

    pub(super) fn on_pre_vote_reply(&mut self, from: ServerId, vote: &Vote) {
        let is_current = vote.term == self.hard_state.term.saturating_add(1);
        if self.role != Role::PreCandidate {
            return;
        }
        // A refusal bears the voter's own term.
        if is_current || !vote.granted {
            self.campaign.unanswered.remove(&from);
        }
        if vote.granted && is_current {
            self.campaign.add_vote(from);
            self.count_votes();
        }
    }

    pub(super) fn on_vote_reply(&mut self, from: ServerId, vote: &Vote) {
        let is_current = vote.term == self.hard_state.term || self.config.bugs.has(Bug::StaleVoteCounted);
        if self.role != Role::Candidate || !is_current {
            return;
        }
        self.campaign.unanswered.remove(&from);
        if vote.granted {
            self.campaign.add_vote(from);
            self.count_votes();
        }
    }

    /// Moves on if a quorum has voted for this server: from pre-vote to vote, from vote to leadership.
    fn count_votes(&mut self) {
        let (config, campaign) = (self.configuration(), &self.campaign);
        let has_quorum = self.quorum_value(|id| u64::from(campaign.votes.contains(&id))) == 1;
        let has_won = bugs::election_won(self.config.bugs, campaign.granted_replies, config.voters.len())
            .unwrap_or(has_quorum);
        match self.role {
            Role::PreCandidate if has_won => self.become_candidate(false),
            Role::Candidate if has_won => {
                let votes = std::mem::take(&mut self.campaign.votes);
                self.become_leader(votes.into_iter().collect());
            }
            _ => {}
        }
    }
}
