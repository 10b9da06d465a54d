//! One server as pure functions: elections and what a follower does are here. Each step leaves its duties in `Effects`.

mod connections;
mod history;
mod leader;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;

use connections::Connection;
use history::History;
use leader::Leading;
use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Difference, Item, Message, Origin, Vote, Zxid};

/// For how many ticks a server waits for its leader, and a leader for its followers.
const LIMIT: u32 = 5;

/// A record of the log on disk: the epochs of the server, and what has changed in its history. They are one record: with
/// the epoch of a history that it lacks, the server would seem to have the latest one.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Record(u64, u64, Option<Difference>);

/// What the server does after a step.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// Replies to requests, which are named by their first operation. `None`: the connection is closed.
    pub(crate) replies: Vec<(Origin, Option<Vec<Item>>)>,
    /// Records for the log on disk.
    pub(crate) records: Vec<Record>,
    /// Messages to servers, also to itself.
    pub(crate) messages: Vec<(u32, Message)>,
    /// Messages that must wait until these and all earlier records are durable.
    pub(crate) promises: Vec<(u32, Message)>,
}

/// One server.
#[derive(Debug, Default)]
pub struct Server {
    pub(crate) id: u32,
    pub(crate) count: u32,
    pub(crate) quorum: usize,
    /// The last epoch that it has accepted. It follows no leader of an earlier one.
    pub(crate) accepted: u64,
    /// The last epoch whose leader's history it has.
    pub(crate) current: u64,
    pub(crate) history: History,
    /// The votes of the servers without a leader, and the epochs that they have accepted.
    votes: BTreeMap<u32, (Vote, u64)>,
    /// The server that it follows, perhaps itself.
    leader: Option<u32>,
    /// Ticks since the leader was heard, or since there is none.
    idle: u32,
    /// Whether it has the leader's history.
    is_synced: bool,
    /// The last transaction of the leader's history when this server received it. Clients are served once it is applied:
    /// before, the tree may have a part of it, from a fuzzy snapshot.
    joined: Zxid,
    pub(crate) is_serving: bool,
    leading: Option<Leading>,
    connections: BTreeMap<u64, Connection>,
    pub(crate) effects: Effects,
    bugs: Bugs,
}

impl Server {
    /// Creates server `id` of `count`, which keeps this many transactions before its snapshot. It does nothing until
    /// [`look`](Server::look).
    pub(crate) fn new(id: u32, count: u32, keep: usize, bugs: Bugs) -> Server {
        let history = History { keep, bugs, ..History::default() };
        Server { id, count, quorum: count as usize / 2 + 1, history, bugs, ..Server::default() }
    }

    /// Handles a message of another server, or of itself.
    pub(crate) fn receive(&mut self, from: u32, message: Message) {
        let (own, is_leader) = (self.history.last(), self.leader == Some(from));
        let is_current = |epoch| is_leader && self.is_synced && epoch == self.current;
        match message {
            Message::Vote { vote, accepted } => self.voted(from, vote, accepted),
            Message::AckEpoch { epoch, vote: (current, last, _) } => {
                self.epoch_accepted(from, epoch, current, last)
            }
            Message::Ack { epoch, last, sessions } => self.acknowledged(from, epoch, last, sessions),
            Message::Request { epoch, writes } => self.requested(epoch, writes),
            // Epochs of two leaders differ, so this one may be accepted again.
            Message::NewEpoch { epoch } if self.leader.is_none() && epoch >= self.accepted => {
                self.accept(from, epoch);
            }
            // A late copy is about another last transaction. The leader may have proposed more since it asked itself.
            Message::NewLeader { epoch, last, difference }
                if is_leader
                    && !self.is_synced
                    && epoch == self.accepted
                    && (last == own || from == self.id) =>
            {
                (self.current, self.is_synced, self.idle) = (epoch, true, 0);
                if self.bugs.has(Bug::SplitsSync) {
                    self.save(None);
                }
                self.save(Some(difference));
                self.joined = self.history.last();
                self.acknowledge(from);
            }
            Message::Propose { epoch, after, mut txns, committed } if is_current(epoch) => {
                self.idle = 0;
                if after <= own {
                    txns.retain(|txn| txn.zxid > own);
                    // A heartbeat changes nothing on the disk.
                    if !txns.is_empty() {
                        self.save(Some(Difference { snapshot: None, after: own, txns }));
                    }
                    self.acknowledge(from);
                    self.commit(committed);
                }
            }
            Message::Commit { epoch, committed } if is_current(epoch) => self.commit(committed),
            _ => {}
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leading.is_some()
    }

    /// Lets a tick pass. What may be lost is sent again.
    pub(crate) fn tick(&mut self) {
        self.idle += 1;
        self.forward(None);
        match self.leader {
            _ if self.idle > LIMIT => self.look(),
            None => self.elect(),
            Some(leader) if !self.is_synced => self.promise(leader),
            Some(leader) if !self.is_serving => self.acknowledge(leader),
            Some(_) => {}
        }
        self.tick_leader();
    }

    /// Begins to look for a leader.
    pub(crate) fn look(&mut self) {
        while let Some((&session, _)) = self.connections.first_key_value() {
            self.close(session);
        }
        (self.leader, self.leading, self.is_synced, self.is_serving) = (None, None, false, false);
        (self.idle, self.votes) = (0, BTreeMap::new());
        self.elect();
    }

    /// Votes, and leads if its history is the latest of a quorum (phase 0). All servers had time to vote.
    fn elect(&mut self) {
        let (vote, accepted, count) = (self.vote(), self.accepted, u64::from(self.count));
        self.votes.insert(self.id, (vote, accepted));
        let by_id = self.bugs.has(Bug::ElectsById);
        let rank = |vote: Vote| if by_id { (0, Zxid::default(), vote.2) } else { vote };
        let is_best = self.votes.values().all(|(other, _)| rank(*other) <= rank(vote));
        if self.idle < 2 || self.votes.len() < self.quorum || !is_best {
            let others = (0..self.count).filter(|id| *id != self.id);
            return others.for_each(|id| self.effects.send(id, Message::Vote { vote, accepted }));
        }
        let latest = self.votes.values().fold(0, |latest, (_, accepted)| latest.max(*accepted));
        let epoch = (latest / count + 1) * count + u64::from(self.id);
        self.leading = Some(Leading { epoch, ..Leading::default() });
        self.accept(self.id, epoch);
        // They must not hear of the epoch before this server is certain to remember it, or it could use it twice.
        let others = self.votes.keys().filter(|id| **id != self.id);
        self.effects.promises.extend(others.map(|id| (*id, Message::NewEpoch { epoch })));
    }

    fn vote(&self) -> Vote {
        (self.current, self.history.last(), self.id)
    }

    /// Follows a leader, and none of an earlier epoch from now on (phase 1).
    fn accept(&mut self, leader: u32, epoch: u64) {
        (self.leader, self.accepted, self.idle) = (Some(leader), epoch, 0);
        self.save(None);
        self.promise(leader);
    }

    fn promise(&mut self, leader: u32) {
        self.effects.promises.push((leader, Message::AckEpoch { epoch: self.accepted, vote: self.vote() }));
    }

    /// Says what this server has on disk, and which clients are alive (phases 2 and 3).
    fn acknowledge(&mut self, leader: u32) {
        let mut sessions = Vec::new();
        for (session, connection) in &mut self.connections {
            sessions.extend(std::mem::take(&mut connection.is_live).then_some(*session));
        }
        let ack = Message::Ack { epoch: self.current, last: self.history.last(), sessions };
        self.effects.promises.push((leader, ack));
    }

    /// Changes the history, and records that and the epochs.
    fn save(&mut self, difference: Option<Difference>) {
        self.effects.records.push(Record(self.accepted, self.current, difference.clone()));
        difference.into_iter().for_each(|difference| self.history.install(difference));
    }

    fn commit(&mut self, committed: Zxid) {
        self.deliver(committed);
        self.is_serving |= self.history.applied >= self.joined;
    }
}

impl Effects {
    fn send(&mut self, to: u32, message: Message) {
        self.messages.push((to, message));
    }
}

impl Logged for Server {
    type Record = Record;

    fn replay(&mut self, Record(accepted, current, difference): Record) {
        (self.accepted, self.current) = (accepted, current);
        difference.into_iter().for_each(|difference| self.history.install(difference));
    }

    fn snapshot(&self) -> Vec<Record> {
        vec![Record(self.accepted, self.current, Some(self.history.content()))]
    }
}
