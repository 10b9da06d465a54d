//! The server: its state, one step of it, and changes of term and role.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::effects::{Config, Effects, HardState, Input, Persist, Recovered};
use super::election::Campaign;
use super::leader::LeaderState;
use super::log::Log;
use super::membership::Membership;
use super::snapshot::IncomingSnapshot;
use crate::bugs::{self, Bug};
use crate::message::{Index, Reply, Request, ServerId, SnapshotMeta, Term, Vote};
use crate::spec::Observation;

/// The role of a server in its term (§5.1; thesis §9.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Receives entries from the leader and votes.
    Follower,
    /// Asks the others whether they would vote for it.
    PreCandidate,
    /// Requests votes.
    Candidate,
    /// Orders commands and replicates them.
    Leader,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        })
    }
}

/// One server of a cluster, advanced by [`Raft::step`].
pub struct Raft {
    pub(crate) config: Config,
    /// Returns a random number below its argument.
    random: Box<dyn FnMut(u64) -> u64>,
    /// The time of the current step.
    pub(super) now: Duration,

    /// currentTerm and votedFor.
    pub(crate) hard_state: HardState,
    /// The hard state that was last handed out to be persisted.
    saved_hard_state: HardState,
    pub(crate) log: Log,
    /// The entry that admitted the server. An earlier server of its ID may have acknowledged any entry before it, so
    /// this one votes as if its log reached that far, and does not campaign until it does.
    pub(super) admitted_at: (Term, Index),
    /// The last entry known to be on this server's disk. Zero at the start of a term, until the disk reports
    /// again.
    pub(super) durable_index: Index,
    pub(super) membership: Membership,
    /// The latest snapshot: its own or one received from a leader.
    pub(super) snapshot: SnapshotMeta,
    pub(super) snapshot_length: u64,
    pub(super) incoming: Option<IncomingSnapshot>,

    pub(crate) role: Role,
    pub(super) leader: Option<ServerId>,
    /// The votes of the election in progress.
    pub(super) campaign: Campaign,
    /// Set while the server leads.
    pub(super) leader_state: Option<Box<LeaderState>>,
    /// The match indexes of its last leadership, for [`Bug::DeposedLeaderCounts`]. Empty unless that bug is
    /// planted.
    pub(super) stale_matches: BTreeMap<ServerId, Index>,
    /// Votes that are not yet known to be on disk. The observer sees them once they are.
    pub(super) unreported_votes: Vec<(Term, ServerId)>,

    pub(crate) commit_index: Index,
    /// lastApplied: the last entry handed out in [`Effects::apply`], or replaced by a snapshot.
    pub(super) handed_out: Index,
    /// The last entry that the state machine has reported as applied.
    pub(super) applied: Index,

    pub(super) election_timeout: Duration,
    pub(super) election_deadline: Duration,
    /// Until then the server votes for no one, because it may have heard from a leader (thesis §4.2.3).
    pub(super) refuse_votes_until: Duration,

    /// The effects of the current step.
    pub(super) out: Effects,
}

impl Raft {
    /// Creates a server that starts at `now` with what was on its disk. `random(n)` returns a uniform number
    /// below `n`.
    pub fn new(
        config: Config,
        recovered: Recovered,
        now: Duration,
        random: Box<dyn FnMut(u64) -> u64>,
    ) -> Raft {
        let Recovered { hard, snapshot, snapshot_length, entries, admitted_at } = recovered;
        let membership = Membership::new(snapshot.last_index, snapshot.config.clone(), &entries);
        // Just before a restart it may have promised a leader, which may rely on that for its lease, not to
        // vote.
        let refuse_votes_until =
            if hard.term == 0 { now } else { now.saturating_add(*config.election.start()) };
        let mut raft = Raft {
            random,
            now,
            hard_state: hard,
            saved_hard_state: hard,
            log: Log::new(snapshot.last_index, snapshot.last_term, entries),
            admitted_at,
            durable_index: 0,
            membership,
            snapshot_length,
            incoming: None,
            role: Role::Follower,
            leader: None,
            campaign: Campaign::default(),
            leader_state: None,
            stale_matches: BTreeMap::new(),
            unreported_votes: Vec::new(),
            commit_index: snapshot.last_index,
            handed_out: snapshot.last_index,
            applied: snapshot.last_index,
            election_timeout: Duration::ZERO,
            election_deadline: Duration::ZERO,
            refuse_votes_until,
            out: Effects::default(),
            snapshot,
            config,
        };
        if hard.term < admitted_at.0 {
            raft.enter_term(HardState { term: admitted_at.0, voted_for: None });
        }
        raft.restart_election_timer();
        raft
    }

    /// Processes one input. `now` is the server's monotonic clock.
    pub fn step(&mut self, now: Duration, input: Input) -> Effects {
        std::mem::take(self.step_in_place(now, input))
    }

    /// Does the same as [`step`](Raft::step), but the lists of the effects keep their memory. The caller must take
    /// every effect out of them before the next step.
    pub(crate) fn step_in_place(&mut self, now: Duration, input: Input) -> &mut Effects {
        self.now = self.now.max(now);
        match input {
            Input::Tick => self.on_tick(),
            Input::Request(from, request) => self.out.reply = self.on_request(from, request),
            Input::Reply(from, reply) => self.on_reply(from, reply),
            Input::Silence(from) => self.on_silence(from),
            Input::Propose { ticket, command } => self.propose(ticket, command),
            Input::Read { ticket, proof } => self.read(ticket, proof),
            Input::Change { ticket, change } => self.change_membership(ticket, &change),
            Input::Admit { ticket, id } => self.admit(ticket, id),
            Input::Transfer { ticket, to } => self.transfer_leadership(ticket, to),
            Input::Persisted { term, index } => self.on_persisted(term, index),
            Input::Snapshotted { meta, length } => self.on_own_snapshot(meta, length),
            Input::Applied(index) => self.applied = self.applied.max(index.min(self.handed_out)),
        }
        self.complete_effects();
        &mut self.out
    }

    /// Returns the time at which [`Input::Tick`] is due. An earlier tick has no effect.
    pub fn deadline(&self) -> Duration {
        match (&self.leader_state, self.role) {
            (Some(leader_state), _) => leader_state.deadline(),
            (None, Role::Follower) => self.election_deadline,
            (None, _) => self.election_deadline.min(self.campaign.resend_deadline()),
        }
    }

    fn on_tick(&mut self) {
        if self.leader_state.is_some() {
            self.leader_tick();
        } else {
            self.election_tick();
        }
    }

    fn on_request(&mut self, from: ServerId, request: Request) -> Option<Reply> {
        if from == self.config.id || bugs::ignore_request(self, request.term()) {
            return None;
        }
        match request {
            Request::PreVote(request) => Some(Reply::PreVote(self.on_pre_vote(from, &request))),
            Request::RequestVote(request) => Some(Reply::Vote(self.on_request_vote(from, &request))),
            Request::AppendEntries(request) => Some(Reply::Appended(self.on_append_entries(from, request))),
            Request::InstallSnapshot(request) => {
                Some(Reply::Installed(self.on_install_snapshot(from, request)))
            }
            Request::TimeoutNow(request) => {
                self.on_timeout_now(from, &request);
                None
            }
        }
    }

    fn on_reply(&mut self, from: ServerId, reply: Reply) {
        // A granted pre-vote bears the term that was asked for, which no server has yet.
        let is_granted_pre_vote = matches!(&reply, Reply::PreVote(Vote { granted: true, .. }));
        if reply.term() > self.hard_state.term && !is_granted_pre_vote {
            if !self.config.bugs.has(Bug::IgnoresTermInReplies) {
                self.become_follower(reply.term(), None);
            }
            return;
        }
        match reply {
            Reply::PreVote(vote) => self.on_pre_vote_reply(from, &vote),
            Reply::Vote(vote) => self.on_vote_reply(from, &vote),
            Reply::Appended(appended) => self.on_appended(from, &appended),
            Reply::Installed(installed) => self.on_installed(from, &installed),
        }
    }

    /// Becomes a follower in `term`, which is not lower than its own. `leader` is set if known.
    pub(super) fn become_follower(&mut self, term: Term, leader: Option<ServerId>) {
        self.stop_leading();
        if term > self.hard_state.term {
            self.enter_term(HardState { term, voted_for: None });
            self.randomize_election_timeout();
        }
        self.role = Role::Follower;
        self.campaign = Campaign::default();
        self.leader = leader;
    }

    /// Gives up leadership, if the server has it, and answers all callers that wait for it.
    fn stop_leading(&mut self) {
        let Some(leader_state) = self.leader_state.take() else { return };
        self.observe(|id, raft| Observation::SteppedDown { server: id, term: raft.hard_state.term });
        leader_state.answer_waiting(self.hard_state.term, &mut self.out);
        self.restart_election_timer();
        if self.config.bugs.has(Bug::DeposedLeaderCounts) {
            let peers = leader_state.peers.iter();
            self.stale_matches = peers.map(|(&id, progress)| (id, progress.match_index)).collect();
        }
    }

    /// Enters a new term. What the disk reported earlier may have been about entries that were replaced
    /// since.
    pub(super) fn enter_term(&mut self, hard_state: HardState) {
        self.hard_state = hard_state;
        self.durable_index = 0;
        self.observe(|id, raft| Observation::TermRose { server: id, term: raft.hard_state.term });
    }

    /// The disk has everything up to `index` of the log as it was in `term`.
    fn on_persisted(&mut self, term: Term, index: Index) {
        for (term, candidate) in std::mem::take(&mut self.unreported_votes) {
            self.observe(|server, _| Observation::Voted { server, term, candidate });
        }
        if term != self.hard_state.term {
            return;
        }
        self.durable_index = self.durable_index.max(index.min(self.log.last_index()));
        match self.role {
            Role::Candidate => self.count_own_vote(),
            Role::Leader => self.advance_commit_index(),
            Role::Follower | Role::PreCandidate => {}
        }
    }

    fn complete_effects(&mut self) {
        self.hand_out_committed();
        if self.hard_state != self.saved_hard_state {
            self.saved_hard_state = self.hard_state;
            // First: neither an entry of the new term nor a vote in it may reach the disk earlier.
            self.out.persist.insert(0, Persist::HardState(self.hard_state));
        }
    }

    /// Returns a random number below `n`.
    pub(super) fn random_below(&mut self, n: u64) -> u64 {
        (self.random)(n)
    }

    /// Reports an observation, if the server is observed.
    pub(super) fn observe(&mut self, observation: impl FnOnce(ServerId, &Raft) -> Observation) {
        if self.config.observed {
            let seen = observation(self.config.id, self);
            self.out.seen.push(seen);
        }
    }
}
