//! Leadership transfer (thesis §3.10).
//!
//! The leader stops accepting commands, brings the target's log up to date and asks it to campaign at once.
//! If it has not been replaced after an election timeout, it accepts commands again.

use std::time::Duration;

use super::effects::{Answer, Refusal};
use super::raft::{Raft, Role};
use crate::message::{Request, ServerId, TimeoutNow};

/// A transfer in progress.
#[derive(Debug)]
pub(super) struct Transfer {
    pub(super) ticket: u64,
    to: ServerId,
    /// When the leader gives up.
    pub(super) deadline: Duration,
}

impl Raft {
    pub(super) fn transfer_leadership(&mut self, ticket: u64, to: Option<ServerId>) {
        match self.choose_target(to) {
            Err(why) => self.out.answers.push(Answer::Refused { ticket, why }),
            Ok(to) => {
                let deadline = self.now.saturating_add(*self.config.election.end());
                let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
                leader_state.transfer = Some(Transfer { ticket, to, deadline });
                self.replicate(to);
                self.continue_transfer(to);
            }
        }
    }

    /// Returns the requested server if it may lead, or else the voter with the longest matching log.
    fn choose_target(&self, to: Option<ServerId>) -> Result<ServerId, Refusal> {
        let Some(leader_state) = self.leader_state.as_deref() else {
            return Err(Refusal::NotLeader(self.leader));
        };
        if leader_state.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        let config = self.configuration();
        let is_other_voter = |id: &ServerId| *id != self.config.id && config.voters.contains(id);
        let voters = leader_state.peers.iter().filter(|(id, _)| is_other_voter(id));
        let best = voters.max_by_key(|(id, progress)| (progress.match_index, std::cmp::Reverse(**id)));
        match to {
            Some(to) if is_other_voter(&to) => Ok(to),
            Some(to) => Err(Refusal::Pointless(format!("server {to} is not another voter"))),
            None => best
                .map(|(id, _)| *id)
                .ok_or_else(|| Refusal::Pointless("there is no other voter".to_owned())),
        }
    }

    /// Asks `peer` to campaign if it is the target and has the whole log.
    pub(super) fn continue_transfer(&mut self, peer: ServerId) {
        let last_index = self.log.last_index();
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let is_target = leader_state.transfer.as_ref().is_some_and(|transfer| transfer.to == peer);
        let progress = leader_state.peers.get(&peer);
        if is_target && progress.is_some_and(|progress| progress.match_index >= last_index) {
            // The request may arrive at any later time of this term, and the others then vote for the target.
            leader_state.lease_void = true;
            let request = TimeoutNow { term: self.hard_state.term };
            self.out.send_early.push((peer, Request::TimeoutNow(request)));
        }
    }

    /// Repeats the request, or gives up after an election timeout.
    pub(super) fn transfer_tick(&mut self) {
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let Some(transfer) = &leader_state.transfer else { return };
        let (to, ticket) = (transfer.to, transfer.ticket);
        if self.now < transfer.deadline {
            return self.continue_transfer(to);
        }
        leader_state.transfer = None;
        self.out.answers.push(Answer::NotTransferred { ticket });
    }

    /// Campaigns at once, without a pre-vote, because the leader asks for it.
    pub(super) fn on_timeout_now(&mut self, from: ServerId, request: &TimeoutNow) {
        let is_from_leader = self.leader.is_none_or(|leader| leader == from);
        let is_waiting = matches!(self.role, Role::Follower | Role::PreCandidate);
        let is_current = request.term == self.hard_state.term;
        if is_current && is_from_leader && is_waiting && self.may_campaign() {
            self.become_candidate(true);
        }
    }
}
