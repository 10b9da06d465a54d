//! Membership: the configuration in force, and how it changes (§6; thesis §4; Ongaro, raft-dev, 2015).
//!
//! A server uses the latest configuration in its log, committed or not. One server at a time is added or
//! removed by a single entry. Any other change takes two: a joint configuration, in which the old and the new
//! majority must both agree, and then the new one alone.

use super::effects::{Answer, Change, Refusal};
use super::progress::Mode;
use super::raft::Raft;
use crate::bugs::{self, Bug};
use crate::message::{Configuration, Entry, Index, Payload, ServerId};
use crate::spec::Observation;

/// The configurations of the snapshot and of the log with their indexes, in order. Never empty.
#[derive(Debug, Clone)]
pub(super) struct Membership(Vec<(Index, Configuration)>);

impl Membership {
    pub(super) fn new(
        snapshot_index: Index,
        snapshot_config: Configuration,
        entries: &[Entry],
    ) -> Membership {
        let mut all = vec![(snapshot_index, snapshot_config)];
        for entry in entries {
            if let Payload::Config(config) = &entry.payload {
                all.push((entry.index, config.clone()));
            }
        }
        Membership(all)
    }

    pub(super) fn latest(&self) -> &(Index, Configuration) {
        &self.0[self.0.len() - 1]
    }

    /// Returns the configuration before the latest, if it is still in the log.
    pub(super) fn previous(&self) -> Option<&Configuration> {
        let position = self.0.len().checked_sub(2)?;
        self.0.get(position).map(|(_, config)| config)
    }

    /// Returns the configuration that was in force at `index`.
    pub(super) fn at(&self, index: Index) -> &(Index, Configuration) {
        self.0.iter().rev().find(|(at, _)| *at <= index).unwrap_or(&self.0[0])
    }

    pub(super) fn push(&mut self, index: Index, config: Configuration) {
        self.0.push((index, config));
    }

    /// Removes the configurations from index `from` on. Returns whether there were any.
    pub(super) fn truncate(&mut self, from: Index) -> bool {
        let before = self.0.len();
        while self.0.len() > 1 && self.latest().0 >= from {
            self.0.pop();
        }
        self.0.len() < before
    }

    /// Removes the configurations that were replaced up to `index`.
    pub(super) fn compact(&mut self, index: Index) {
        let first = self.0.iter().rposition(|(at, _)| *at <= index).unwrap_or(0);
        self.0.drain(..first);
    }

    /// Replaces the configurations up to `index` by that of a snapshot.
    pub(super) fn install(&mut self, index: Index, config: Configuration) {
        self.0.retain(|(at, _)| *at > index);
        self.0.insert(0, (index, config));
    }

    /// Replaces all configurations by that of a snapshot.
    pub(super) fn reset(&mut self, index: Index, config: Configuration) {
        self.0 = vec![(index, config)];
    }

    pub(super) fn oldest(&self) -> &Configuration {
        &self.0[0].1
    }
}

impl Raft {
    /// Returns the configuration in force: the latest in the log, committed or not (§6).
    pub fn configuration(&self) -> &Configuration {
        &self.configuration_in_force().1
    }

    fn configuration_in_force(&self) -> &(Index, Configuration) {
        if self.config.bugs.has(Bug::ConfigAtCommit) {
            return self.membership.at(self.commit_index);
        }
        self.membership.latest()
    }

    /// Reports the configuration in force after a possible change, and prepares a leader to replicate to new
    /// members.
    pub(super) fn on_configuration_changed(&mut self) {
        self.observe(|server, raft| {
            let (index, config) = raft.configuration_in_force();
            Observation::Configured { server, index: *index, config: config.clone() }
        });
        self.add_new_peers();
    }

    /// Begins a change of membership for a client, or refuses it.
    pub(super) fn change_membership(&mut self, ticket: u64, change: &Change) {
        match self.check_change().and_then(|()| self.next_configuration(change)) {
            Err(why) => self.out.answers.push(Answer::Refused { ticket, why }),
            Ok(config) => {
                let is_joint = !config.outgoing.is_empty();
                let (index, term) = (self.append(Payload::Config(config)), self.hard_state.term);
                match self.leader_state.as_deref_mut() {
                    Some(leader_state) if is_joint => leader_state.joint_change = Some((ticket, index)),
                    _ => self.out.answers.push(Answer::Proposed { ticket, index, term }),
                }
                self.replicate_to_all();
            }
        }
    }

    /// Appends the entry that admits a server without state, unless the cluster relies on a server of that ID. Once the
    /// entry is committed, a quorum of the others has everything that an earlier server of that ID acknowledged.
    pub(super) fn admit(&mut self, ticket: u64, id: ServerId) {
        let progress = self.leader_state.as_deref().and_then(|state| state.peers.get(&id));
        let has_acknowledged = progress.is_some_and(|progress| progress.match_index > 0);
        let answer = match self.check_change() {
            Err(why) => Answer::Refused { ticket, why },
            Ok(()) if has_acknowledged || self.membership.latest().1.voters.contains(&id) => {
                Answer::Refused {
                    ticket,
                    why: Refusal::Pointless(format!("server {id} is already a member")),
                }
            }
            Ok(()) => {
                Answer::Proposed { ticket, index: self.append(Payload::Noop), term: self.hard_state.term }
            }
        };
        self.out.answers.push(answer);
        self.replicate_to_all();
    }

    /// Checks that no other change is in progress and that an entry of the leader's own term has committed.
    /// Otherwise two leaders could decide by configurations whose majorities do not overlap (thesis §4.1;
    /// Ongaro, raft-dev, 2015).
    fn check_change(&self) -> Result<(), Refusal> {
        let Some(leader_state) = &self.leader_state else { return Err(Refusal::NotLeader(self.leader)) };
        if leader_state.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        let (index, config) = self.membership.latest();
        let is_settled = *index <= self.commit_index && config.outgoing.is_empty();
        let knows_commit = self.knows_commit_index();
        let may_change = bugs::may_change_membership(self.config.bugs, is_settled, knows_commit)
            .unwrap_or(is_settled && knows_commit);
        if may_change { Ok(()) } else { Err(Refusal::ChangeInProgress) }
    }

    /// Returns the configuration after `change`, which must make sense.
    fn next_configuration(&self, change: &Change) -> Result<Configuration, Refusal> {
        let config = &self.membership.latest().1;
        let refuse = |why: String| Err(Refusal::Pointless(why));
        let mut next = config.clone();
        match change {
            Change::AddLearner(id) => {
                if config.voters.contains(id) || !next.learners.insert(*id) {
                    return refuse(format!("server {id} is already a member"));
                }
            }
            Change::Promote(id) => {
                if !next.learners.remove(id) {
                    return refuse(format!("server {id} is not a learner: add it as a learner first"));
                }
                if !self.has_caught_up(*id) {
                    return refuse(format!("learner {id} has not caught up with the log: try again later"));
                }
                next.voters.insert(*id);
            }
            Change::Remove(id) => {
                if !next.voters.remove(id) & !next.learners.remove(id) {
                    return refuse(format!("server {id} is not a member"));
                }
                if next.voters.is_empty() {
                    return refuse(format!("server {id} is the last voter"));
                }
            }
            Change::Replace(voters) => {
                if voters.is_empty() || *voters == config.voters {
                    return refuse(format!(
                        "the voters are {:?} and cannot become {voters:?}",
                        config.voters
                    ));
                }
                next.learners.retain(|id| !voters.contains(id));
                next.outgoing = std::mem::replace(&mut next.voters, voters.clone());
            }
        }
        Ok(next)
    }

    /// Returns whether a learner lacks no more than one request holds, so that its vote will not delay
    /// commitment (thesis §4.2.1).
    fn has_caught_up(&self, id: ServerId) -> bool {
        let progress = self.leader_state.as_deref().and_then(|state| state.peers.get(&id));
        progress.is_some_and(|progress| {
            let missing = self.log.last_index().saturating_sub(progress.match_index);
            let is_replicating = matches!(progress.mode, Mode::Replicate { .. });
            is_replicating && missing <= self.config.batch_entries.max(1) as u64
        })
    }

    /// Continues a change whose configuration has committed (§6). After a joint configuration the new one is
    /// appended. After a new one the leader stops replicating to removed servers, and steps down if it is one
    /// of them.
    pub(super) fn continue_membership_change(&mut self) {
        let (index, config) = self.membership.latest();
        if *index > self.commit_index {
            return;
        }
        if !config.outgoing.is_empty() {
            let next = Configuration { outgoing: [].into(), ..config.clone() };
            let (index, term) = (self.append(Payload::Config(next)), self.hard_state.term);
            let caller = self.leader_state.as_deref_mut().and_then(|state| state.joint_change.take());
            self.out.answers.extend(caller.map(|(ticket, _)| Answer::Proposed { ticket, index, term }));
            self.replicate_to_all();
            return;
        }
        let is_member = |id: &ServerId| config.voters.contains(id) || config.learners.contains(id);
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let mut removed = Vec::new();
        for (id, progress) in leader_state.peers.iter_mut().filter(|(id, _)| !is_member(id)) {
            // A heartbeat commits only what the receiver has acknowledged, and its reply may be on its way.
            progress.on_lost();
            removed.push(*id);
        }
        let is_removed = !config.voters.contains(&self.config.id);
        if is_removed || !removed.is_empty() {
            // A last round tells the removed servers that the change is committed.
            self.begin_round();
        }
        if let Some(leader_state) = self.leader_state.as_deref_mut() {
            leader_state.peers.retain(|id, _| !removed.contains(id));
        }
        if is_removed {
            self.become_follower(self.hard_state.term, None);
        }
    }
}
