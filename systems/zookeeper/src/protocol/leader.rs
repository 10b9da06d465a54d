//! What a leader does. It is also one of its own followers.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_sim::reachable;

use super::{LIMIT, Server};
use crate::bugs::Bug;
use crate::message::{Change, Difference, Message, Origin, Tree, Vote, Zxid};

/// The state of a leader.
#[derive(Debug, Default)]
pub(crate) struct Leading {
    pub(super) epoch: u64,
    /// The servers that have accepted the epoch.
    pub(super) ready: BTreeSet<u32>,
    /// Those that have the history.
    pub(super) followers: BTreeMap<u32, Follower>,
    pub(super) committed: Zxid,
    /// The state after all proposed transactions. It exists as soon as a quorum has the history.
    pub(super) tree: Option<Tree>,
    /// Ticks since each session was alive.
    pub(super) silent: BTreeMap<u64, u32>,
}

/// The last transactions that a follower has acknowledged and was sent, and the ticks since it was heard.
#[derive(Debug, Default)]
pub(super) struct Follower {
    acked: Zxid,
    sent: Zxid,
    idle: u32,
}

impl Server {
    /// Handles a vote. A leader answers that the election is over, or steps down if the voter has accepted a later epoch.
    pub(super) fn voted(&mut self, from: u32, vote: Vote, accepted: u64) {
        match &self.leading {
            Some(Leading { epoch, .. }) if accepted > *epoch => self.look(),
            Some(Leading { epoch, .. }) => {
                self.effects.promises.push((from, Message::NewEpoch { epoch: *epoch }))
            }
            None => {
                // Its leader has given up. If it waited for the limit, it could come too late for each next epoch.
                if self.leader == Some(from) && accepted >= self.accepted {
                    self.look();
                }
                self.votes.insert(from, (vote, accepted));
            }
        }
    }

    /// Sends the leader's history to a server that has accepted the epoch, if a quorum has (phase 2). Those that were too
    /// early ask again. If one has a later history, this server cannot lead.
    pub(super) fn epoch_accepted(&mut self, from: u32, epoch: u64, current: u64, last: Zxid) {
        let Some(leading) = self.leading.as_mut().filter(|leading| leading.epoch == epoch) else { return };
        if (current, last) > (self.current, self.history.last()) && !self.bugs.has(Bug::ElectsById) {
            return self.look();
        }
        leading.ready.insert(from);
        if leading.ready.len() >= self.quorum {
            let difference = self.history.difference(last);
            self.effects.send(from, Message::NewLeader { epoch, last, difference });
        }
    }

    /// Commits what a quorum has on disk.
    pub(super) fn acknowledged(&mut self, from: u32, epoch: u64, last: Zxid, sessions: Vec<u64>) {
        let Some(leading) = self.leading.as_mut().filter(|leading| leading.epoch == epoch) else { return };
        leading.silent.extend(sessions.into_iter().map(|session| (session, 0)));
        let follower = leading.followers.entry(from).or_default();
        *follower = Follower { acked: follower.acked.max(last), sent: follower.sent.max(last), idle: 0 };
        let mut acked: Vec<Zxid> = leading.followers.values().map(|follower| follower.acked).collect();
        acked.sort_unstable();
        let Some(at) = acked.len().checked_sub(self.quorum) else { return };
        if leading.tree.is_none() {
            let tree = leading.tree.insert(self.history.tree.clone());
            self.history.after(self.history.applied).iter().for_each(|txn| tree.apply(txn));
        } else if acked[at] <= leading.committed {
            return;
        }
        leading.committed = acked[at];
        for &to in leading.followers.keys() {
            self.effects.send(to, Message::Commit { epoch, committed: acked[at] });
        }
    }

    /// Proposes the writes of a server's clients (phase 3).
    pub(super) fn requested(&mut self, epoch: u64, writes: Vec<(Origin, Vec<Change>)>) {
        if self.leading.as_ref().is_some_and(|leading| leading.epoch == epoch) {
            writes.into_iter().for_each(|(origin, changes)| self.propose(origin, &changes));
            self.broadcast(false);
        }
    }

    fn propose(&mut self, origin: Origin, changes: &[Change]) {
        let Some(Leading { epoch, tree: Some(tree), .. }) = &mut self.leading else { return };
        let written = tree.sessions.get(&origin.session).map(|(_, written)| *written).unwrap_or_default();
        let has_moved = written.connection != origin.connection && self.bugs.has(Bug::IgnoresMoves);
        // Copies, and writes through an earlier connection, are late. The leader itself has none.
        if origin <= written && origin.connection > 0 && !has_moved {
            return;
        }
        let last = self.history.last();
        let zxid = Zxid(*epoch, if last.0 == *epoch { last.1 + 1 } else { 1 });
        let txn = tree.execute(zxid, origin, changes, self.bugs);
        self.save(Some(Difference { snapshot: None, after: last, txns: vec![txn] }));
    }

    /// Sends each follower what it was not sent yet; with a heartbeat, all that it has not acknowledged.
    fn broadcast(&mut self, is_heartbeat: bool) {
        let Some(Leading { epoch, committed, followers, .. }) = &mut self.leading else { return };
        for (&to, follower) in followers {
            let after = if is_heartbeat { follower.acked } else { follower.sent }.max(self.history.oldest);
            let txns = self.history.after(after).to_vec();
            follower.sent = self.history.last();
            if is_heartbeat || !txns.is_empty() {
                let (epoch, committed) = (*epoch, *committed);
                self.effects.send(to, Message::Propose { epoch, after, txns, committed });
            }
        }
    }

    /// Gives up if the quorum is lost. Otherwise ends silent sessions and sends heartbeats.
    pub(super) fn tick_leader(&mut self) {
        let Some(Leading { followers, tree: Some(tree), silent, .. }) = &mut self.leading else { return };
        followers.retain(|_, follower| {
            follower.idle += 1;
            // One that is too far behind begins again.
            follower.idle <= LIMIT && follower.acked >= self.history.oldest
        });
        if followers.len() < self.quorum {
            reachable!("zookeeper: a leader lost its quorum");
            return self.look();
        }
        let mut ended = Vec::new();
        for (&session, (timeout, _)) in &tree.sessions {
            let Some(timeout) = timeout else { continue };
            let ticks = silent.entry(session).or_default();
            *ticks += 1;
            ended.extend((*ticks > *timeout).then_some(Origin { session, ..Origin::default() }));
        }
        ended.into_iter().for_each(|origin| self.propose(origin, &[Change::Close]));
        self.broadcast(true);
    }
}
