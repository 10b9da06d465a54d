//! A participant: executes steps under locks, votes, and waits for the decision.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use super::Locks;
use crate::bugs::{Bug, Bugs};
use crate::message::{Decision, Exec, Executed, Op, Prepare, Tid, Vote};

/// A record of a participant's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParticipantRecord {
    /// The list of a key.
    List {
        /// The key.
        key: String,
        /// Its numbers.
        values: Vec<i64>,
    },
    /// The promise to commit.
    Prepared {
        /// The transaction.
        tid: Tid,
        /// The numbers that it appends, by key.
        appends: Vec<(String, i64)>,
    },
    /// The end of a prepared transaction.
    Ended {
        /// The transaction.
        tid: Tid,
        /// The decision of its coordinator.
        decision: Decision,
    },
}

/// What the participant does after a message.
#[derive(Debug, Default, PartialEq, Eq)]
#[must_use = "coordinators wait for the replies"]
pub struct Effects {
    /// The transactions that have ended here, for the observer.
    pub ended: Vec<(Tid, Decision)>,
    /// The steps that were executed, for the observer.
    pub executed: Vec<(Tid, Op)>,
    /// The record of a decision.
    pub record: Option<ParticipantRecord>,
    /// Replies to steps, which are named by transaction and index. Some waited for a lock.
    pub replies: Vec<((Tid, u32), Executed)>,
}

/// The answer to [`Prepare`].
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the coordinator waits for the vote"]
pub struct Promise {
    /// The record that must be durable before the vote leaves. If it is `None` and the vote is yes, an earlier one must
    /// be.
    pub record: Option<ParticipantRecord>,
    /// The vote.
    pub vote: Vote,
    /// What else happens, because locks became free.
    pub effects: Effects,
}

/// The lists and the transactions of one participant.
#[derive(Debug, Default)]
pub struct Participant {
    boot: u64,
    lists: BTreeMap<String, Vec<i64>>,
    locks: Locks,
    open: BTreeMap<Tid, Work>,
    /// The votes of transactions that have ended here, so that late copies of their messages change nothing.
    ended: BTreeMap<Tid, Vote>,
    /// For each coordinator, its epoch and the start of its oldest transaction.
    oldest: BTreeMap<u32, (u64, u64)>,
    bugs: Bugs,
}

/// A transaction that has not ended here.
#[derive(Debug, Default)]
struct Work {
    is_prepared: bool,
    /// Whether it was open at the last call of [`Participant::unresolved`].
    is_old: bool,
    appends: Vec<(String, i64)>,
    /// The last executed step, and what it found.
    last: Option<(u32, Vec<i64>)>,
    /// The step that waits for a lock.
    waiting: Option<(u32, Op)>,
}

impl Participant {
    /// Creates a participant without data. `boot` differs from that of every earlier start.
    pub fn new(boot: u64, bugs: Bugs) -> Participant {
        Participant { boot, locks: Locks::new(bugs), bugs, ..Participant::default() }
    }

    /// Executes a step, or lets it wait for its lock.
    pub fn exec(&mut self, exec: Exec) -> Effects {
        let Exec { tid, step, op, oldest } = exec;
        let mut effects = Effects::default();
        let horizon = self.oldest.entry(tid.coordinator).or_default();
        *horizon = (*horizon).max((tid.epoch, oldest));
        let is_late = (tid.epoch, tid.begun) < *horizon;
        self.forget_ended();
        if is_late || self.has_ended(tid) {
            effects.replies.push(((tid, step), Executed::Refused));
            return effects;
        }
        let work = self.open.entry(tid).or_default();
        match &work.last {
            Some((last, found)) if step <= *last && !self.bugs.has(Bug::ExecutesResends) => {
                let is_resend = step == *last && !work.is_prepared;
                let done = Executed::Done { boot: self.boot, found: found.clone() };
                effects.replies.push(((tid, step), if is_resend { done } else { Executed::Refused }));
            }
            _ if work.is_prepared => effects.replies.push(((tid, step), Executed::Refused)),
            _ => {
                work.waiting = Some((step, op));
                self.execute_waiting(&mut effects);
            }
        }
        effects
    }

    /// Promises to commit a transaction, unless it was aborted here or its steps are lost.
    pub fn prepare(&mut self, prepare: Prepare) -> Promise {
        let Prepare { tid, boot } = prepare;
        let (mut record, mut effects) = (None, Effects::default());
        let is_known = boot == self.boot;
        let vote = match self.open.get_mut(&tid) {
            Some(work) if work.is_prepared => Vote::Yes,
            Some(work) if is_known && work.waiting.is_none() => {
                if work.appends.is_empty() && !self.bugs.has(Bug::PreparesReaders) {
                    self.end(tid, Vote::ReadOnly);
                    Vote::ReadOnly
                } else {
                    work.is_prepared = true;
                    record = Some(ParticipantRecord::Prepared { tid, appends: work.appends.clone() });
                    // All steps are done, at all participants: the second phase of two-phase locking may begin.
                    self.locks.release_reads(tid);
                    Vote::Yes
                }
            }
            _ if self.bugs.has(Bug::VotesForTheUnknown) => Vote::Yes,
            _ => self.ended.get(&tid).copied().unwrap_or(Vote::No),
        };
        self.execute_waiting(&mut effects);
        Promise { record, vote, effects }
    }

    /// Ends a transaction as its coordinator decided.
    pub fn decide(&mut self, tid: Tid, decision: Decision) -> Effects {
        let mut effects = Effects::default();
        let Some(work) = self.open.get(&tid) else { return effects };
        if work.is_prepared {
            effects.record = Some(ParticipantRecord::Ended { tid, decision });
        }
        // An unprepared one that was committed is the late copy of a step.
        let decision = if work.is_prepared { decision } else { Decision::Abort };
        self.finish(tid, decision, &mut effects);
        self.execute_waiting(&mut effects);
        effects
    }

    /// Aborts a transaction whose coordinator is silent, unless it is prepared. A prepared one must wait: its coordinator
    /// may have decided either way.
    pub fn give_up(&mut self, tid: Tid) -> Effects {
        let is_prepared = self.open.get(&tid).is_none_or(|work| work.is_prepared);
        if is_prepared && !self.bugs.has(Bug::DecidesAlone) {
            return Effects::default();
        }
        self.decide(tid, Decision::Abort)
    }

    /// Returns the transactions that were open at the last call already. Their coordinators should be asked.
    pub fn unresolved(&mut self) -> Vec<Tid> {
        let old = self.open.iter().filter(|(_, work)| work.is_old).map(|(tid, _)| *tid).collect();
        self.open.values_mut().for_each(|work| work.is_old = true);
        old
    }

    /// Returns the lists, without what open transactions append.
    pub fn lists(&self) -> &BTreeMap<String, Vec<i64>> {
        &self.lists
    }

    /// Returns the prepared transactions.
    pub fn in_doubt(&self) -> impl Iterator<Item = Tid> {
        self.open.iter().filter(|(_, work)| work.is_prepared).map(|(tid, _)| *tid)
    }

    /// Executes all waiting steps whose locks are free, those of the oldest transaction first.
    fn execute_waiting(&mut self, effects: &mut Effects) {
        let waiting: Vec<Tid> =
            self.open.iter().filter(|(_, work)| work.waiting.is_some()).map(|(tid, _)| *tid).collect();
        waiting.into_iter().for_each(|tid| self.try_execute(tid, effects));
    }

    /// Executes the waiting step of a transaction if its lock is free. An older transaction takes the lock from younger
    /// ones, and a younger one waits (wound-wait), so there is no circle of transactions that wait for each other.
    fn try_execute(&mut self, tid: Tid, effects: &mut Effects) {
        // An older transaction may have aborted this one meanwhile.
        let Some((step, op)) = self.open.get(&tid).and_then(|work| work.waiting.clone()) else { return };
        for holder in self.locks.conflicts(tid, &op) {
            let can_abort = self.open.get(&holder).is_some_and(|work| !work.is_prepared);
            if holder > tid && can_abort {
                self.finish(holder, Decision::Abort, effects);
            }
        }
        if !self.locks.conflicts(tid, &op).is_empty() {
            return;
        }
        self.locks.acquire(tid, &op);
        if self.bugs.has(Bug::ReleasesReadLocks) {
            self.locks.release_reads(tid);
        }
        let Some(work) = self.open.get_mut(&tid) else { return };
        let found = match &op {
            Op::Append { key, value } => {
                work.appends.push((key.clone(), *value));
                Vec::new()
            }
            Op::Read { key } => {
                let own = work.appends.iter().filter(|(to, _)| to == key).map(|(_, value)| *value);
                self.lists.get(key).into_iter().flatten().copied().chain(own).collect()
            }
        };
        (work.waiting, work.last) = (None, Some((step, found.clone())));
        effects.executed.push((tid, op));
        effects.replies.push(((tid, step), Executed::Done { boot: self.boot, found }));
    }

    /// Applies or drops what a transaction appends, and releases its locks.
    fn finish(&mut self, tid: Tid, decision: Decision, effects: &mut Effects) {
        let work = self.end(tid, if decision == Decision::Commit { Vote::Yes } else { Vote::No });
        if decision == Decision::Commit {
            for (key, value) in work.appends {
                self.lists.entry(key).or_default().push(value);
            }
        }
        if let Some((step, _)) = work.waiting {
            effects.replies.push(((tid, step), Executed::Refused));
        }
        effects.ended.push((tid, decision));
    }

    fn end(&mut self, tid: Tid, vote: Vote) -> Work {
        self.locks.release(tid);
        self.ended.insert(tid, vote);
        self.open.remove(&tid).unwrap_or_default()
    }

    fn has_ended(&self, tid: Tid) -> bool {
        // A transaction that was aborted here for an older one.
        let is_wounded = self.ended.get(&tid) == Some(&Vote::No);
        self.ended.contains_key(&tid) && !(is_wounded && self.bugs.has(Bug::ContinuesAborted))
    }

    /// Forgets the votes of transactions that are older than all that their coordinators execute.
    fn forget_ended(&mut self) {
        let oldest = &self.oldest;
        self.ended.retain(|tid, _| {
            oldest.get(&tid.coordinator).is_none_or(|oldest| (tid.epoch, tid.begun) >= *oldest)
        });
    }
}

impl Logged for Participant {
    type Record = ParticipantRecord;

    fn replay(&mut self, record: ParticipantRecord) {
        match record {
            ParticipantRecord::List { key, values } => _ = self.lists.insert(key, values),
            ParticipantRecord::Prepared { tid, appends } => {
                for (key, value) in appends.iter().filter(|_| !self.bugs.has(Bug::ForgetsLocksInDoubt)) {
                    self.locks.acquire(tid, &Op::Append { key: key.clone(), value: *value });
                }
                let work = Work { is_prepared: true, is_old: true, appends, ..Work::default() };
                self.open.insert(tid, work);
            }
            ParticipantRecord::Ended { tid, decision } => self.finish(tid, decision, &mut Effects::default()),
        }
    }

    fn snapshot(&self) -> Vec<ParticipantRecord> {
        let list = |(key, values): (&String, &Vec<i64>)| ParticipantRecord::List {
            key: key.clone(),
            values: values.clone(),
        };
        let prepared = self.open.iter().filter(|(_, work)| work.is_prepared);
        let prepared = prepared
            .map(|(tid, work)| ParticipantRecord::Prepared { tid: *tid, appends: work.appends.clone() });
        self.lists.iter().map(list).chain(prepared).collect()
    }
}
