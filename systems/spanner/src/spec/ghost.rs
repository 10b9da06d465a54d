//! The record of all that was observed.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use crate::message::{Decision, Ending, Op, Tid, Timestamp};
use crate::protocol::{Command, Lease, Step};

/// An observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A server has executed a command that had an effect.
    Applied {
        /// Its group.
        group: u32,
        /// The index of the command in the log.
        index: u64,
        /// The lease after it.
        lease: Lease,
        /// The command.
        command: Command,
    },
    /// A server has executed a command.
    Executed {
        /// Its group.
        group: u32,
        /// The index of the command in the log.
        index: u64,
        /// Whether it had an effect.
        has_effect: bool,
        /// The lease after it.
        lease: Lease,
        /// The number of prepared transactions after it.
        prepared: usize,
    },
    /// A leader has followed a change of the replicated state.
    Keeps {
        /// Its group.
        group: u32,
        /// The prepared transactions that it does not know, or whose locks it does not have.
        lost: Vec<Tid>,
    },
    /// A leader extends its lease.
    Works {
        /// Its group.
        group: u32,
        /// The number of transactions that it knows.
        known: usize,
        /// How many of these may still commit.
        open: usize,
    },
    /// A leader has relied on its lease.
    Acted {
        /// Its group.
        group: u32,
        /// Its term.
        term: u64,
    },
    /// A server has read a list as it was at a time.
    Read {
        /// The time.
        at: Timestamp,
        /// The key.
        key: String,
        /// The list.
        found: Vec<i64>,
    },
    /// A client begins a transaction that writes.
    Began(Tid),
    /// A client asks for a commit, in which these groups take part besides the coordinator.
    Asked(Tid, Vec<u32>),
    /// A client begins a transaction that only reads, at this time.
    ReadsAt(Timestamp),
    /// A client has heard of a commit.
    Finished(Tid, Timestamp),
    /// A client's transaction has ended.
    Returned(Ending),
}

/// How often certain events have occurred.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// Commits over several groups.
    pub distributed: u64,
    /// Aborted transactions.
    pub aborted: u64,
    /// Leases that began after another one.
    pub successions: u64,
    /// Commands to forget old decisions.
    pub forgotten: u64,
}

/// What is known of a group.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Seen {
    /// The last command.
    index: u64,
    /// The latest term in which a leader acted.
    pub(super) acted: u64,
    /// The highest timestamp that was assigned, or that it will not assign.
    pub(super) last: Timestamp,
    lease: Lease,
}

/// The appends of a transaction, by key.
type Appends = Vec<(String, i64)>;

/// What is known of a transaction.
#[derive(Debug, Clone, Default)]
pub(super) struct Transaction {
    /// The highest timestamp of all that had ended when it began.
    pub(super) floor: Timestamp,
    pub(super) participants: Vec<u32>,
    /// For each participant the prepare timestamp, and what the transaction appends there.
    pub(super) prepared: BTreeMap<u32, (Timestamp, Appends)>,
    /// The group that decides, once a participant has voted.
    coordinator: Option<u32>,
    pub(super) decision: Option<Decision>,
    /// The participants that have ended it.
    resolved: BTreeSet<u32>,
}

/// The record of all that was observed.
#[derive(Debug, Default)]
pub struct Ghost {
    groups: BTreeMap<u32, Seen>,
    transactions: BTreeMap<Tid, Transaction>,
    lists: BTreeMap<String, BTreeMap<Timestamp, Vec<i64>>>,
    /// For each key the latest time at which it was read.
    reads: BTreeMap<String, Timestamp>,
    finished: Timestamp,
    /// For each client the timestamp of its last commit.
    commits: BTreeMap<u64, Timestamp>,
    /// For each group and command what the first server has found after it.
    results: BTreeMap<(u32, u64), Executed>,
    /// For each group how many transactions its leader knows, and how many of these may still commit.
    work: BTreeMap<u32, (usize, usize)>,
    counts: Counts,
}

/// Whether a command had an effect, and the lease and the number of prepared transactions after it.
type Executed = (bool, Lease, usize);

impl Ghost {
    /// Returns how often certain events have occurred.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Returns the server that has the lease of a group; 0 before the first.
    pub fn leader(&self, group: u32) -> u64 {
        self.group(group).lease.server
    }

    /// Returns how many transactions the leaders know, and how many of these may still commit.
    pub fn work(&self) -> (usize, usize) {
        self.work.values().fold((0, 0), |sum, work| (sum.0 + work.0, sum.1 + work.1))
    }

    /// Returns the timestamp of the last commit of a client.
    pub(super) fn last_commit(&self, client: u64) -> Timestamp {
        self.commits.get(&client).copied().unwrap_or_default()
    }

    /// Returns whether a client has begun this transaction before.
    pub(super) fn has_begun(&self, tid: Tid) -> bool {
        self.transactions.contains_key(&tid)
    }

    /// Returns what the first server of a group has found after a command.
    pub(super) fn executed(&self, group: u32, index: u64) -> Option<Executed> {
        self.results.get(&(group, index)).copied()
    }

    /// Returns the number of participants that have voted for a transaction that is not decided.
    pub fn in_doubt(&self) -> usize {
        let open = self.transactions.values().filter(|transaction| transaction.decision.is_none());
        open.map(|transaction| transaction.prepared.len()).sum()
    }

    /// Returns a group that has voted for a transaction which is not decided.
    pub fn participant(&self) -> Option<u32> {
        let open = self.transactions.values().filter(|transaction| transaction.decision.is_none());
        open.flat_map(|transaction| transaction.prepared.keys().copied()).next()
    }

    /// Returns the number of transactions that are decided, but not ended at all participants.
    pub fn unresolved(&self) -> usize {
        let is_open = |of: &&Transaction| of.decision.is_some() && of.prepared.len() > of.resolved.len();
        self.transactions.values().filter(is_open).count()
    }

    /// Returns the oldest transaction that this group has committed as the coordinator, but that has not ended at all participants.
    pub(super) fn in_doubt_since(&self, coordinator: u32) -> Option<Tid> {
        let is_open = |(_, of): &(&Tid, &Transaction)| {
            of.coordinator == Some(coordinator)
                && matches!(of.decision, Some(Decision::Commit(_)))
                && of.prepared.len() > of.resolved.len()
        };
        self.transactions.iter().find(is_open).map(|(tid, _)| *tid)
    }

    pub(super) fn group(&self, group: u32) -> Seen {
        self.groups.get(&group).copied().unwrap_or_default()
    }

    pub(super) fn transaction(&self, tid: Tid) -> Transaction {
        self.transactions.get(&tid).cloned().unwrap_or_default()
    }

    pub(super) fn finished(&self) -> Timestamp {
        self.finished
    }

    /// Returns a list as it was at a time.
    pub(super) fn list(&self, key: &str, at: Timestamp) -> Vec<i64> {
        let list = self.lists.get(key).into_iter().flat_map(|list| list.range(..=at));
        list.flat_map(|(_, values)| values).copied().collect()
    }

    pub(super) fn last_read(&self, key: &str) -> Option<Timestamp> {
        self.reads.get(key).copied()
    }

    /// Returns the step of a transaction that the first server of a group has executed.
    pub(super) fn step<'a>(&self, seen: &'a Observation) -> Option<(u32, Tid, &'a Step)> {
        let Observation::Applied { group, index, command, .. } = seen else { return None };
        let Command::Transaction { tid, step, .. } = command else { return None };
        (*index > self.group(*group).index).then_some((*group, *tid, step))
    }

    /// Returns a timestamp that a leader has assigned, with its group and lease.
    pub(super) fn assigned(&self, seen: &Observation) -> Option<(u32, Lease, Timestamp)> {
        let Observation::Applied { lease, .. } = seen else { return None };
        let (group, _, step) = self.step(seen)?;
        match step {
            Step::Prepare { timestamp, .. } | Step::Decide { decision: Decision::Commit(timestamp), .. } => {
                Some((group, *lease, *timestamp))
            }
            _ => None,
        }
    }

    /// Returns a commit, its timestamp and what it appends in all groups.
    pub(super) fn committed(&self, seen: &Observation) -> Option<(Tid, Timestamp, Appends)> {
        let (_, tid, Step::Decide { decision: Decision::Commit(timestamp), appends }) = self.step(seen)?
        else {
            return None;
        };
        let elsewhere = self.transaction(tid).prepared.into_values().flat_map(|(_, appends)| appends);
        Some((tid, *timestamp, appends.iter().cloned().chain(elsewhere).collect()))
    }

    fn record_step(&mut self, group: u32, tid: Tid, step: &Step) {
        let transaction = self.transactions.entry(tid).or_default();
        match step {
            Step::Prepare { timestamp, coordinator, part } => {
                transaction.coordinator = Some(*coordinator);
                transaction.prepared.insert(group, (*timestamp, part.appends.clone()));
            }
            Step::Decide { decision, .. } => {
                transaction.decision = Some(*decision);
                self.counts.distributed += u64::from(!transaction.prepared.is_empty());
            }
            Step::Resolve(_) => _ = transaction.resolved.insert(group),
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Vec<Op>;
    type Outcome = Ending;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        if let Some((_, timestamp, appends)) = self.committed(&seen) {
            for (key, value) in appends {
                self.lists.entry(key).or_default().entry(timestamp).or_default().push(value);
            }
        }
        if let Some((group, tid, step)) = self.step(&seen) {
            self.record_step(group, tid, step);
        }
        match seen {
            Observation::Applied { group, index, lease, command } => {
                let known = self.groups.entry(group).or_default();
                if index <= known.index {
                    return;
                }
                self.counts.successions += u64::from(lease.term != known.lease.term && known.lease.term > 0);
                let last = match command {
                    Command::Lease { closed, .. } if lease.term == known.lease.term => closed,
                    Command::Transaction { step: Step::Prepare { timestamp, .. }, .. } => timestamp,
                    Command::Transaction { step: Step::Resolve(decision), .. }
                    | Command::Transaction { step: Step::Decide { decision, .. }, .. } => match decision {
                        Decision::Commit(timestamp) => timestamp,
                        Decision::Abort => 0,
                    },
                    Command::Forget(_) => {
                        self.counts.forgotten += 1;
                        0
                    }
                    Command::Lease { .. } => 0,
                };
                (known.index, known.lease, known.last) = (index, lease, known.last.max(last));
            }
            Observation::Acted { group, term } => {
                let known = self.groups.entry(group).or_default();
                known.acted = known.acted.max(term);
            }
            Observation::Read { at, key, .. } => {
                let last = self.reads.entry(key).or_default();
                *last = (*last).max(at);
            }
            Observation::Began(tid) => self.transactions.entry(tid).or_default().floor = self.finished,
            Observation::Asked(tid, participants) => {
                self.transactions.entry(tid).or_default().participants = participants;
            }
            Observation::Finished(tid, timestamp) => {
                self.finished = self.finished.max(timestamp);
                self.commits.insert(tid.client, timestamp);
            }
            Observation::Executed { group, index, has_effect, lease, prepared } => {
                self.results.entry((group, index)).or_insert((has_effect, lease, prepared));
            }
            Observation::Works { group, known, open } => _ = self.work.insert(group, (known, open)),
            Observation::Returned(ending) => self.counts.aborted += u64::from(ending == Ending::Aborted),
            Observation::ReadsAt(_) | Observation::Keeps { .. } => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Finished(tid, at) = seen else { return None };
        Some(format!("learns that {tid} committed at {at}"))
    }

    fn returned(_: &Vec<Op>, ending: &Ending) -> Observation {
        Observation::Returned(ending.clone())
    }

    fn describe(ops: &Vec<Op>, ending: Option<&Ending>) -> String {
        stormglass_base::transactions::spec::describe(ops, ending)
    }
}
