//! What the leader of a group knows besides the replicated state: locks, votes, and the timestamps that it has assigned.
//!
//! Functions that return `None` have to be called again after the next change.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::transactions::Locks;

use super::{Group, InDoubt, Interval, nanos};
use crate::bugs::{Bug, Bugs};
use crate::message::{Commit, Decision, Op, Part, Prepare, Prepared, Tid, Timestamp};

/// The volatile state of a leader.
#[derive(Debug)]
pub struct Leader {
    term: u64,
    /// All timestamps that it will assign are later.
    last: Timestamp,
    locks: Locks<Tid>,
    work: BTreeMap<Tid, Work>,
    /// Transactions that their coordinators should abort.
    wounded: Vec<(u32, Tid)>,
    /// Whether locks became free, or votes arrived, since the last call of [`take_changes`](Leader::take_changes).
    has_changed: bool,
    /// In nanoseconds.
    max_age: u64,
    bugs: Bugs,
}

/// A transaction that has not ended here.
#[derive(Debug, Default)]
struct Work {
    is_aborted: bool,
    /// The prepare timestamp, or that of the commit at the coordinator. From then on it cannot be aborted here.
    timestamp: Option<Timestamp>,
    /// What it writes, once it has a timestamp.
    writes: Vec<String>,
    /// At a participant: the group that decides, until that was asked to abort the transaction.
    coordinator: Option<u32>,
    /// At the coordinator: the request of the client, and the latest time at which it may have arrived.
    request: Option<(Commit, Timestamp)>,
    /// At the coordinator: the votes of the participants.
    votes: BTreeMap<u32, Option<Timestamp>>,
    /// At the coordinator: whether a task decides.
    has_task: bool,
}

impl Leader {
    /// Creates the leader that begins with the present lease of the group. Transactions older than `max_age` are aborted,
    /// unless they have a timestamp.
    pub fn new(group: &Group, max_age: Duration, bugs: Bugs) -> Leader {
        let lease = group.lease();
        // Earlier leaders have assigned no timestamp after the ends of their leases, and heard of none.
        let last = if bugs.has(Bug::ForgetsTimestamps) { 0 } else { lease.from };
        let (locks, work, wounded) = (Locks::default(), BTreeMap::new(), Vec::new());
        let max_age = nanos(max_age);
        let mut leader =
            Leader { term: lease.term, last, locks, work, wounded, has_changed: false, max_age, bugs };
        group.prepared().iter().for_each(|(tid, in_doubt)| leader.recover(*tid, in_doubt));
        leader
    }

    /// Locks the keys of a prepared transaction again.
    fn recover(&mut self, tid: Tid, in_doubt: &InDoubt) {
        let InDoubt { timestamp, coordinator, part } = in_doubt;
        if !self.bugs.has(Bug::ForgetsPreparedLocks) {
            part.reads.iter().for_each(|key| self.locks.acquire(tid, &Op::Read { key: key.clone() }));
            appends(part).iter().for_each(|op| self.locks.acquire(tid, op));
        }
        self.promise(tid, *timestamp, Some(*coordinator), part);
    }

    /// Returns the term.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Returns the transactions that their coordinators should abort, with these groups, and whether others that wait should
    /// try again.
    pub fn take_changes(&mut self) -> (Vec<(u32, Tid)>, bool) {
        (std::mem::take(&mut self.wounded), std::mem::take(&mut self.has_changed))
    }

    /// Locks keys for a transaction. Returns whether it has them: it has not if it is aborted. An older transaction takes
    /// locks from younger ones, and a younger one waits (wound-wait).
    pub fn lock(&mut self, now: Interval, tid: Tid, ops: &[Op]) -> Option<bool> {
        if self.is_late(now, tid) || self.work.entry(tid).or_default().is_aborted {
            return Some(false);
        }
        for op in ops {
            for holder in self.locks.conflicts(tid, op) {
                if holder > tid {
                    self.wound(holder);
                }
            }
            if !self.locks.conflicts(tid, op).is_empty() {
                return None;
            }
            self.locks.acquire(tid, op);
        }
        Some(true)
    }

    /// Locks what a transaction writes here. It has lost the locks of its reads if another leader gave them.
    fn lock_part(&mut self, now: Interval, tid: Tid, part: &Part) -> Option<bool> {
        let has_lost = part.term.is_some_and(|term| term != self.term);
        if has_lost && !self.bugs.has(Bug::IgnoresLostLocks) {
            self.abort(tid);
        }
        self.lock(now, tid, &appends(part))
    }

    /// Aborts a transaction for an older one. If it is prepared, its coordinator decides about that.
    fn wound(&mut self, tid: Tid) {
        let Some(work) = self.work.get_mut(&tid) else { return };
        if work.timestamp.is_some() {
            self.wounded.extend(work.coordinator.take().map(|coordinator| (coordinator, tid)));
        } else {
            self.abort(tid);
        }
    }

    /// Aborts a transaction, unless it has a timestamp.
    pub fn abort(&mut self, tid: Tid) {
        let work = self.work.entry(tid).or_default();
        if work.timestamp.is_none() {
            work.is_aborted = true;
            self.locks.release(tid);
            self.has_changed = true;
        }
    }

    /// Participant: locks what the transaction writes, and assigns its prepare timestamp. `Some(None)`: it is aborted.
    pub fn prepare(
        &mut self,
        now: Interval,
        until: Timestamp,
        request: &Prepare,
    ) -> Option<Option<Timestamp>> {
        let Prepare { tid, coordinator, part } = request;
        if self.work.get(tid).is_some_and(|work| work.timestamp.is_some()) {
            // A copy: the first one is being replicated.
            return None;
        }
        if !self.lock_part(now, *tid, part)? {
            return Some(None);
        }
        let timestamp = self.assign(0, until)?;
        if self.bugs.has(Bug::ReleasesReadLocks) {
            self.locks.release_reads(*tid);
        }
        self.promise(*tid, timestamp, Some(*coordinator), part);
        Some(Some(timestamp))
    }

    /// Coordinator: receives the client's request. Returns whether a task has to be started that decides.
    pub fn request(&mut self, now: Interval, request: Commit) -> bool {
        let floor = if self.bugs.has(Bug::CommitsAtEarliest) { now.earliest } else { now.latest };
        let work = self.work.entry(request.tid).or_default();
        work.request.get_or_insert((request, floor));
        self.has_changed = true;
        !std::mem::replace(&mut work.has_task, true)
    }

    /// Coordinator: receives a vote. Returns whether a task has to be started that decides.
    pub fn vote(&mut self, vote: Prepared) -> bool {
        let work = self.work.entry(vote.tid).or_default();
        work.votes.entry(vote.participant).or_insert(vote.timestamp);
        self.has_changed = true;
        !std::mem::replace(&mut work.has_task, true)
    }

    /// Coordinator: decides once it has all locks and votes, or the transaction is aborted. Returns the decision, and what the
    /// transaction appends here.
    pub fn decide(
        &mut self,
        now: Interval,
        until: Timestamp,
        tid: Tid,
    ) -> Option<(Decision, Vec<(String, i64)>)> {
        let aborted = Some((Decision::Abort, Vec::new()));
        let work = self.work.get(&tid).filter(|work| !work.is_aborted && !self.is_late(now, tid));
        let Some(work) = work else { return aborted };
        if work.votes.values().any(Option::is_none) {
            return aborted;
        }
        let (Commit { participants, part, .. }, arrived) = work.request.clone()?;
        if !self.lock_part(now, tid, &part)? {
            return aborted;
        }
        let votes = &self.work.get(&tid)?.votes;
        let votes: Option<Vec<Timestamp>> =
            participants.iter().map(|group| votes.get(group).copied().flatten()).collect();
        let prepared = votes?.into_iter().max().unwrap_or_default();
        let ignores = self.bugs.has(Bug::IgnoresPrepareTimestamps);
        let timestamp = self.assign(if ignores { arrived } else { arrived.max(prepared) }, until)?;
        self.promise(tid, timestamp, None, &part);
        Some((Decision::Commit(timestamp), part.appends))
    }

    /// Assigns a timestamp that is not below `floor`, and later than all earlier ones. The lease must last as long.
    fn assign(&mut self, floor: Timestamp, until: Timestamp) -> Option<Timestamp> {
        let timestamp = floor.max(self.last + 1);
        (timestamp <= until).then(|| {
            self.last = timestamp;
            timestamp
        })
    }

    /// Notes the timestamp of a transaction.
    fn promise(&mut self, tid: Tid, timestamp: Timestamp, coordinator: Option<u32>, part: &Part) {
        let work = self.work.entry(tid).or_default();
        work.writes = part.appends.iter().map(|(key, _)| key.clone()).collect();
        (work.timestamp, work.coordinator) = (Some(timestamp), coordinator);
    }

    /// Participant: receives the decision. Later timestamps are higher, since they may replace what the transaction has read.
    pub fn resolve(&mut self, decision: Decision) {
        if let Decision::Commit(timestamp) = decision {
            self.last = self.last.max(timestamp);
        }
    }

    /// Releases the locks of a transaction whose end is replicated.
    pub fn end(&mut self, tid: Tid) {
        self.locks.release(tid);
        self.work.remove(&tid);
        self.has_changed = true;
    }

    /// Promises that no transaction will write these keys at this time or before it (`t_safe` at the leader). Waits for those
    /// that may.
    pub fn close(&mut self, keys: &[String], at: Timestamp, limit: Timestamp) -> Option<()> {
        let may_write = |work: &Work| {
            work.timestamp.is_some_and(|timestamp| timestamp <= at)
                && work.writes.iter().any(|key| keys.contains(key))
        };
        if at > limit || self.work.values().any(may_write) {
            return None;
        }
        self.last = self.last.max(at);
        Some(())
    }

    /// Aborts all transactions that are too old. Returns the time after which it will assign all timestamps.
    pub fn tick(&mut self, now: Interval) -> Timestamp {
        let late: Vec<Tid> = self.work.keys().copied().take_while(|tid| self.is_late(now, *tid)).collect();
        late.into_iter().for_each(|tid| self.abort(tid));
        // A clock that is set back must not make a forgotten transaction young again.
        let earliest = now.earliest.saturating_sub(now.latest - now.earliest);
        let max_age = self.max_age;
        self.work.retain(|tid, work| {
            tid.begun.saturating_add(max_age) >= earliest || !work.is_aborted || work.has_task
        });
        self.last = self.last.max(now.latest);
        self.last
    }

    /// Returns how many transactions it knows, and how many of these may still commit.
    pub fn transactions(&self) -> (usize, usize) {
        (self.work.len(), self.work.values().filter(|work| !work.is_aborted).count())
    }

    /// Returns whether this leader has promised that a transaction can commit, and keeps others from what it has locked.
    pub fn keeps(&self, tid: Tid, part: &Part) -> bool {
        // It has no locks.
        let other = Tid { begun: 0, client: 0, number: 0 };
        let is_locked = |op: Op| self.locks.conflicts(other, &op).contains(&tid);
        let mut appends = part.appends.iter();
        self.work.get(&tid).is_some_and(|work| work.timestamp.is_some())
            && part.reads.iter().all(|key| is_locked(Op::Append { key: key.clone(), value: 0 }))
            && appends.all(|(key, _)| is_locked(Op::Read { key: key.clone() }))
    }

    fn is_late(&self, now: Interval, tid: Tid) -> bool {
        tid.begun.saturating_add(self.max_age) < now.earliest
    }
}

/// Returns what a part writes.
fn appends(part: &Part) -> Vec<Op> {
    part.appends.iter().map(|(key, value)| Op::Append { key: key.clone(), value: *value }).collect()
}
