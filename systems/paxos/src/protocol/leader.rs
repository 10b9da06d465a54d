//! A leader: prepares a ballot, proposes in it what may be decided already, then commands, and counts the answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Paxos;
use crate::bugs::Bug;
use crate::message::{Accept, Accepted, Ballot, Prepare, Promise, Pvalue, ServerId, Slot, Value};

/// The maximum number of values in one message to a server that lags behind.
pub const BATCH: usize = 64;

/// The first phase: a server that wants to lead.
#[derive(Debug)]
pub(super) struct Scout {
    ballot: Ballot,
    /// The acceptors that have promised the ballot.
    promises: BTreeSet<ServerId>,
    /// For each slot what they had accepted in the highest ballot.
    accepted: BTreeMap<Slot, (Ballot, Value)>,
}

/// The second phase: a leader.
#[derive(Debug)]
pub(super) struct Leader {
    ballot: Ballot,
    /// When a majority had promised.
    since: Duration,
    /// The first slot that was free then. What earlier leaders may have decided is in lower ones.
    first: Slot,
    /// The first slot that is free now.
    slot_in: Slot,
    /// The own proposals, until a snapshot replaces them.
    proposals: BTreeMap<Slot, Proposal>,
    /// The servers that have answered.
    followers: BTreeMap<ServerId, Follower>,
}

/// What a leader has proposed in a slot.
#[derive(Debug)]
struct Proposal {
    value: Value,
    /// The acceptors that have answered.
    votes: BTreeSet<ServerId>,
}

/// What a leader knows of a server.
#[derive(Debug, Clone, Copy)]
struct Follower {
    /// The first slot whose decision it does not know.
    slot_out: Slot,
    /// When the latest message was sent that it has answered.
    heard: Duration,
}

/// The state of an attempt to lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Campaign {
    /// More promises are needed.
    Open,
    /// The server leads. It sends this to all servers.
    Won(Accept),
    /// Another server has a higher ballot.
    Lost,
}

impl Paxos {
    /// Returns the leader's state, unless the own acceptor has promised a higher ballot.
    fn leader(&self) -> Option<&Leader> {
        self.leader.as_ref().filter(|leader| leader.ballot == self.acceptor.memory().promised)
    }

    /// Returns whether this server leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.leader().is_some()
    }

    /// Returns whether the server may try to lead: no other server leads, as far as it knows.
    pub fn may_campaign(&self, now: Duration) -> bool {
        !self.leads() && self.acceptor.leased_to(now).is_none_or(|leader| leader == self.config.id)
    }

    /// Phase 1a: begins a ballot that is higher than all known ones. The own acceptor must have promised it, and remember
    /// that after a crash, before any other server hears of it: otherwise a restarted server could use it again.
    pub fn campaign(&mut self) -> Prepare {
        let round = self.heard.max(self.acceptor.memory().promised).round + 1;
        let ballot = Ballot { round, leader: self.config.id };
        self.scout = Some(Scout { ballot, promises: BTreeSet::new(), accepted: BTreeMap::new() });
        let asks_for_all = self.config.bugs.has(Bug::AsksForEverything);
        Prepare { ballot, slot_out: if asks_for_all { 1 } else { self.acceptor.slot_out() } }
    }

    /// Receives the answer of an acceptor to [`Prepare`].
    pub fn promised(&mut self, now: Duration, from: ServerId, ballot: Ballot, promise: Promise) -> Campaign {
        if let Promise::Refused(promised) = promise {
            self.heard = self.heard.max(promised);
        }
        let is_highest = ballot == self.acceptor.memory().promised && ballot >= self.heard;
        let scout = self.scout.as_mut().filter(|scout| is_highest && scout.ballot == ballot);
        let Some(scout) = scout else { return Campaign::Lost };
        // Another leader has a lease.
        let Promise::Granted { snapshot, accepted } = promise else { return Campaign::Open };
        snapshot.into_iter().for_each(|snapshot| self.acceptor.install(snapshot));
        for Pvalue { ballot, slot, value } in accepted {
            let highest = scout.accepted.get(&slot).map(|(ballot, _)| *ballot);
            let takes_last = self.config.bugs.has(Bug::TakesLastReport);
            if highest.is_none_or(|highest| ballot > highest || takes_last) {
                scout.accepted.insert(slot, (ballot, value));
            }
        }
        scout.promises.insert(from);
        if scout.promises.len() < self.config.majority() {
            return Campaign::Open;
        }
        self.scout.take().map_or(Campaign::Lost, |scout| Campaign::Won(self.lead(now, scout)))
    }

    /// Begins the second phase.
    fn lead(&mut self, now: Duration, scout: Scout) -> Accept {
        let (ballot, slot_out) = (scout.ballot, self.acceptor.slot_out());
        let proposals = self.inherited(&scout);
        let first = proposals.last().map_or(slot_out, |(slot, _)| slot + 1);
        let counts_promises = self.config.bugs.has(Bug::CountsPromises);
        let votes = if counts_promises { scout.promises } else { BTreeSet::new() };
        let own = proposals.iter().map(|(slot, value)| {
            let proposal = Proposal { value: value.clone(), votes: votes.clone() };
            (*slot, proposal)
        });
        let (own, followers) = (own.collect(), BTreeMap::new());
        self.leader = Some(Leader { ballot, since: now, first, slot_in: first, proposals: own, followers });
        Accept { ballot, slot_out, snapshot: None, proposals }
    }

    /// Returns what a new leader must propose. The acceptors have reported every value that may be decided. The slots
    /// between these are filled with no-ops, so that later ones can be executed.
    fn inherited(&self, scout: &Scout) -> Vec<(Slot, Value)> {
        let end = scout.accepted.last_key_value().map_or(0, |(slot, _)| slot + 1);
        let proposal = |slot| match scout.accepted.get(&slot) {
            Some((_, value)) => Some((slot, value.clone())),
            None if self.config.bugs.has(Bug::LeavesGaps) => None,
            None => Some((slot, Value::Noop)),
        };
        (self.acceptor.slot_out()..end).filter_map(proposal).collect()
    }

    /// Phase 2a: proposes a value in the next free slot. Returns `None` unless this server leads.
    pub fn propose(&mut self, value: Value) -> Option<(Slot, Accept)> {
        let heartbeat = self.heartbeat()?;
        let leader = self.leader.as_mut()?;
        let slot = leader.slot_in;
        leader.slot_in += 1;
        leader.proposals.insert(slot, Proposal { value: value.clone(), votes: BTreeSet::new() });
        Some((slot, Accept { proposals: vec![(slot, value)], ..heartbeat }))
    }

    /// Returns a message without a value. `None` unless this server leads.
    pub fn heartbeat(&self) -> Option<Accept> {
        let ballot = self.leader()?.ballot;
        Some(Accept { ballot, slot_out: self.acceptor.slot_out(), snapshot: None, proposals: Vec::new() })
    }

    /// Returns a message with what another server lacks, as far as the leader knows; a heartbeat if that is nothing.
    /// `None` unless this server leads.
    pub fn update(&self, to: ServerId) -> Option<Accept> {
        let (leader, heartbeat) = (self.leader()?, self.heartbeat()?);
        let known = leader.followers.get(&to).map_or(heartbeat.slot_out, |follower| follower.slot_out);
        // What this leader does not know to be decided needs the vote of the other server, also if that knows more.
        let open = leader.proposals.range(heartbeat.slot_out..).map(|(slot, own)| (*slot, &own.value));
        let has_accepted =
            |slot: &Slot| leader.proposals.get(slot).is_some_and(|own| own.votes.contains(&to));
        let lacking = self.acceptor.decided(known).chain(open).filter(|(slot, _)| !has_accepted(slot));
        let proposals = lacking.map(|(slot, value)| (slot, value.clone())).take(BATCH).collect();
        let snapshot = &self.acceptor.memory().snapshot;
        let snapshot = (known < snapshot.slot_out).then(|| snapshot.clone());
        Some(Accept { snapshot, proposals, ..heartbeat })
    }

    /// Receives the answer of an acceptor to [`Accept`], which was sent at the time `sent`.
    pub fn accepted(&mut self, from: ServerId, sent: Duration, accept: &Accept, reply: Accepted) {
        self.heard = self.heard.max(reply.promised);
        let leader = self.leader.as_mut().filter(|leader| leader.ballot == accept.ballot);
        let Some(leader) = leader else { return };
        if reply.promised > accept.ballot {
            // This acceptor will follow no lower ballot, so the server needs a higher one.
            self.leader = None;
            return;
        }
        leader.note(from, sent, reply.slot_out, self.config.bugs.has(Bug::ExpectsProgress));
        for (slot, _) in &accept.proposals {
            if let Some(own) = leader.proposals.get_mut(slot) {
                own.votes.insert(from);
            }
        }
        let majority = self.config.majority();
        let is_decided =
            |slot: &Slot| leader.proposals.get(slot).is_some_and(|own| own.votes.len() >= majority);
        let slot_out = self.acceptor.slot_out();
        let decided = (slot_out..leader.slot_in).take_while(is_decided).count();
        self.acceptor.learn(accept.ballot, slot_out + decided as Slot);
        leader.proposals = leader.proposals.split_off(&self.acceptor.memory().snapshot.slot_out);
    }

    /// Returns the latest time at which a majority certainly followed this leader.
    fn followed_at(&self) -> Option<Duration> {
        let followers = &self.leader()?.followers;
        let mut heard: Vec<Duration> = followers.values().map(|follower| follower.heard).collect();
        heard.sort_unstable_by(|a, b| b.cmp(a));
        heard.get(self.config.majority() - 1).copied()
    }

    /// Returns whether a read that arrived at the time `since` may be answered with what is decided here. For this the
    /// server must know what earlier leaders have decided, and no later leader may have decided anything when the read
    /// arrived: then a majority still followed this one, or, with a lease, has promised nothing to others until now.
    pub fn may_read(&self, now: Duration, since: Duration, by_lease: bool) -> bool {
        let (Some(leader), Some(followed_at)) = (self.leader(), self.followed_at()) else { return false };
        let has_lease = by_lease && now < followed_at + self.safe_lease();
        let knows_all = self.acceptor.slot_out() >= leader.first || self.config.bugs.has(Bug::ReadsTooEarly);
        knows_all && (has_lease || followed_at >= since)
    }

    /// Returns for how long on the own clock the leases of all acceptors last.
    fn safe_lease(&self) -> Duration {
        let drift = if self.config.bugs.has(Bug::IgnoresDrift) { 0 } else { self.config.drift_ppm };
        self.config.lease / 1_000_000 * 1_000_000_u32.saturating_sub(drift)
    }

    /// Ends the leadership if no majority has answered for the time of a lease, so that another server can lead.
    pub fn resign_if_alone(&mut self, now: Duration) {
        let Some(since) = self.leader().map(|leader| leader.since) else { return };
        let followed_at = self.followed_at().map_or(since, |at| at.max(since));
        if now >= followed_at + self.config.lease && !self.config.bugs.has(Bug::NeverResigns) {
            self.leader = None;
        }
    }
}

impl Leader {
    /// Notes an answer of a follower. One that has restarted may know fewer decisions than before.
    fn note(&mut self, from: ServerId, sent: Duration, slot_out: Slot, expects_progress: bool) {
        let follower = self.followers.entry(from).or_insert(Follower { slot_out, heard: sent });
        follower.heard = follower.heard.max(sent);
        follower.slot_out = if expects_progress { follower.slot_out.max(slot_out) } else { slot_out };
    }
}
