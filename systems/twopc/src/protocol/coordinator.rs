//! A coordinator: decides, remembers commits until all have heard of them, and forgets aborts at once.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Decision, Ending, Tid, Transact};

/// A record of a coordinator's log. There is none for an abort: what the log does not mention is aborted (presumed
/// abort).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CoordinatorRecord {
    /// The coordinator was started.
    Started {
        /// How often.
        epoch: u64,
    },
    /// The decision to commit.
    Committed {
        /// The transaction.
        tid: Tid,
        /// Its client.
        client: u64,
        /// Its number at that client.
        number: u64,
        /// The participants that wait for the decision.
        participants: BTreeSet<u32>,
    },
    /// All participants have heard of the commit.
    Forgotten {
        /// The transaction.
        tid: Tid,
    },
    /// The last transaction of a client that was committed.
    Client {
        /// The client.
        client: u64,
        /// The number of the transaction.
        number: u64,
    },
}

/// What becomes of a client's request.
#[derive(Debug, PartialEq, Eq)]
pub enum Admission {
    /// It is executed as this transaction.
    Run(Tid),
    /// It has ended.
    Known(Ending),
    /// It runs already, or its client has gone on to the next one: there is no reply.
    Late,
}

/// The decisions of one coordinator.
#[derive(Debug, Default)]
pub struct Coordinator {
    index: u32,
    epoch: u64,
    /// The start of the last transaction.
    last: u64,
    /// The transactions that are not decided, with client and number.
    running: BTreeMap<Tid, (u64, u64)>,
    /// The commits of which not all participants have heard.
    commits: BTreeMap<Tid, Commit>,
    /// For each client its last transaction, and what became of it.
    clients: BTreeMap<u64, (u64, Option<Ending>)>,
    bugs: Bugs,
}

/// A commit of which not all participants have heard.
#[derive(Debug)]
struct Commit {
    client: u64,
    number: u64,
    waiting: BTreeSet<u32>,
    /// Whether the record is durable. Before, no one may hear of the decision.
    is_durable: bool,
}

impl Coordinator {
    /// Creates a coordinator with this index among all.
    pub fn new(index: u32, bugs: Bugs) -> Coordinator {
        Coordinator { index, epoch: 1, bugs, ..Coordinator::default() }
    }

    /// Returns how often the coordinator was started.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Begins a transaction, unless the request is a copy. `now` is the time in nanoseconds since 1970.
    pub fn admit(&mut self, request: &Transact, now: u64) -> Admission {
        let Transact { client, number, epoch, .. } = *request;
        match self.clients.get(&client) {
            Some((last, Some(ending))) if *last == number => return Admission::Known(ending.clone()),
            Some((last, _)) if number <= *last => return Admission::Late,
            _ => {}
        }
        if epoch != self.epoch {
            // Sent before the coordinator restarted. Had it been committed, the log would say so.
            return Admission::Known(Ending::Aborted);
        }
        self.last = now.max(self.last + 1);
        let tid = Tid { begun: self.last, coordinator: self.index, epoch };
        self.running.insert(tid, (client, number));
        self.clients.insert(client, (number, None));
        Admission::Run(tid)
    }

    /// Returns when the oldest transaction began that is not decided.
    pub fn oldest(&self) -> u64 {
        self.running.first_key_value().map_or(self.last + 1, |(tid, _)| tid.begun)
    }

    /// Decides to commit. `participants` have promised that they can. The record must be durable before
    /// [`committed`](Coordinator::committed) is called; there is none if the transaction has only read.
    pub fn commit(&mut self, tid: Tid, participants: BTreeSet<u32>) -> Option<CoordinatorRecord> {
        let (client, number) = *self.running.get(&tid)?;
        if participants.is_empty() {
            return None;
        }
        self.commits.insert(tid, Commit { client, number, waiting: participants.clone(), is_durable: false });
        Some(CoordinatorRecord::Committed { tid, client, number, participants })
    }

    /// Publishes a commit whose record is durable.
    pub fn committed(&mut self, tid: Tid, reads: Vec<Vec<i64>>) -> Ending {
        if let Some(commit) = self.commits.get_mut(&tid) {
            commit.is_durable = true;
        }
        self.end(tid, Ending::Committed { reads: Some(reads) })
    }

    /// Decides to abort.
    pub fn abort(&mut self, tid: Tid) -> Ending {
        self.end(tid, Ending::Aborted)
    }

    /// Notes that a participant has heard of a commit. Returns a record once all have; nothing waits for it.
    pub fn acknowledged(&mut self, tid: Tid, participant: u32) -> Option<CoordinatorRecord> {
        let commit = self.commits.get_mut(&tid)?;
        commit.waiting.remove(&participant);
        if !commit.waiting.is_empty() && !self.bugs.has(Bug::ForgetsAfterFirstAck) {
            return None;
        }
        self.commits.remove(&tid).map(|_| CoordinatorRecord::Forgotten { tid })
    }

    /// Returns the participants that have not acknowledged the commits of earlier runs.
    pub fn unacknowledged(&self) -> Vec<(Tid, BTreeSet<u32>)> {
        self.commits.iter().map(|(tid, commit)| (*tid, commit.waiting.clone())).collect()
    }

    /// Answers a participant that asks for the decision; `None` while there is none.
    pub fn inquire(&self, tid: Tid) -> Option<Decision> {
        match self.commits.get(&tid) {
            Some(commit) => commit.is_durable.then_some(Decision::Commit),
            None if self.running.contains_key(&tid) && !self.bugs.has(Bug::PresumesTooEarly) => None,
            None => Some(Decision::Abort),
        }
    }

    fn end(&mut self, tid: Tid, ending: Ending) -> Ending {
        let ended = self.running.remove(&tid);
        let session = ended.and_then(|(client, number)| Some((number, self.clients.get_mut(&client)?)));
        if let Some((number, (last, known))) = session
            && number == *last
        {
            *known = Some(ending.clone());
        }
        ending
    }
}

impl Logged for Coordinator {
    type Record = CoordinatorRecord;

    fn replay(&mut self, record: CoordinatorRecord) {
        match record {
            CoordinatorRecord::Started { epoch } => self.epoch = epoch + 1,
            CoordinatorRecord::Committed { tid, client, number, participants } => {
                self.commits.insert(tid, Commit { client, number, waiting: participants, is_durable: true });
                if !self.bugs.has(Bug::ForgetsClients) {
                    self.replay(CoordinatorRecord::Client { client, number });
                }
            }
            CoordinatorRecord::Forgotten { tid } => _ = self.commits.remove(&tid),
            CoordinatorRecord::Client { client, number } => {
                if self.clients.get(&client).is_none_or(|(last, _)| number > *last) {
                    self.clients.insert(client, (number, Some(Ending::Committed { reads: None })));
                }
            }
        }
    }

    fn snapshot(&self) -> Vec<CoordinatorRecord> {
        let clients = self.clients.iter().filter_map(|(client, (number, ending))| {
            let is_committed = matches!(ending, Some(Ending::Committed { .. }));
            is_committed.then_some(CoordinatorRecord::Client { client: *client, number: *number })
        });
        let commits = self.commits.iter().map(|(tid, commit)| {
            let Commit { client, number, waiting, .. } = commit;
            let participants = waiting.clone();
            CoordinatorRecord::Committed { tid: *tid, client: *client, number: *number, participants }
        });
        [CoordinatorRecord::Started { epoch: self.epoch }].into_iter().chain(clients).chain(commits).collect()
    }
}
