//! Isolation levels by their definitions, decided by brute force that shares no code with the checker.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use stormglass_checker::transactions::{Initial, Level, Op, Saw, Scalar, Status, Transaction};

/// By key, the elements of a list, or the value of a register.
type State = BTreeMap<Scalar, Vec<Scalar>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    ReadCommitted,
    Snapshot,
    Serial,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    Free,
    Session,
    Real,
}

fn kind(level: Level) -> (Kind, Order) {
    match level {
        Level::ReadCommitted => (Kind::ReadCommitted, Order::Free),
        Level::SnapshotIsolation => (Kind::Snapshot, Order::Free),
        Level::StrongSessionSnapshotIsolation => (Kind::Snapshot, Order::Session),
        Level::StrongSnapshotIsolation => (Kind::Snapshot, Order::Real),
        Level::Serializable => (Kind::Serial, Order::Free),
        Level::StrongSessionSerializable => (Kind::Serial, Order::Session),
        Level::StrictSerializable => (Kind::Serial, Order::Real),
    }
}

/// Returns whether a history satisfies a level with any order, and any choice of committed ones among the
/// transactions of unknown outcome.
pub(crate) fn explains(initial: &Initial, history: &[Transaction], level: Level) -> bool {
    let unknown: Vec<usize> =
        (0..history.len()).filter(|at| history[*at].status == Status::Unknown).collect();
    (0..1_usize << unknown.len()).any(|chosen| {
        let absent = |at: usize| {
            unknown.iter().position(|other| *other == at).is_some_and(|bit| chosen >> bit & 1 == 0)
        };
        let present: Vec<bool> =
            (0..history.len()).map(|at| history[at].status != Status::Fail && !absent(at)).collect();
        Run::new(initial, history, level, present).go_on(&mut BTreeSet::new())
    })
}

/// Returns whether a serial execution in this order explains the history.
pub(crate) fn is_serial_order(
    initial: &Initial,
    history: &[Transaction],
    level: Level,
    order: &[usize],
) -> bool {
    let present: Vec<bool> = (0..history.len()).map(|at| order.contains(&at)).collect();
    let all_ok = (0..history.len()).all(|at| match history[at].status {
        Status::Ok => present[at],
        Status::Fail => !present[at],
        Status::Unknown => true,
    });
    let mut run = Run::new(initial, history, level, present);
    all_ok
        && order
            .iter()
            .all(|txn| run.phase[*txn] == Phase::Waiting && run.may_start(*txn) && run.serially(*txn))
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Waiting,
    Running,
    Done,
}

/// All that the rest of a run depends on: the phases, and the states that can be read.
type Situation = (Vec<Phase>, BTreeSet<Rc<State>>);

#[derive(Clone)]
struct Run<'a> {
    history: &'a [Transaction],
    level: Level,
    present: Vec<bool>,
    phase: Vec<Phase>,
    /// The state after each commit.
    states: Vec<Rc<State>>,
    /// By transaction, the number of commits in its snapshot.
    snapshot: Vec<usize>,
    commits: Vec<usize>,
}

impl<'a> Run<'a> {
    fn new(initial: &Initial, history: &'a [Transaction], level: Level, present: Vec<bool>) -> Self {
        let (phase, snapshot) = (vec![Phase::Waiting; history.len()], vec![0; history.len()]);
        let state = initial.iter().map(|(key, value)| (key.clone(), vec![value.clone()])).collect();
        Self { history, level, present, phase, states: vec![Rc::new(state)], snapshot, commits: Vec::new() }
    }

    fn go_on(&mut self, tried: &mut BTreeSet<Situation>) -> bool {
        let all = 0..self.history.len();
        if all.clone().all(|txn| !self.present[txn] || self.phase[txn] == Phase::Done) {
            return true;
        }
        let oldest = if kind(self.level).0 == Kind::ReadCommitted { 0 } else { self.commits.len() };
        let is_doomed = |txn: usize| self.phase[txn] == Phase::Running && self.has_conflict(txn);
        if all.clone().any(is_doomed)
            || !tried.insert((self.phase.clone(), self.states[oldest..].iter().cloned().collect()))
        {
            return false;
        }
        for txn in all.filter(|txn| self.present[*txn] && self.phase[*txn] != Phase::Done) {
            let mut next = self.clone();
            let fits = match (self.phase[txn], kind(self.level).0) {
                (Phase::Waiting, Kind::Snapshot) => self.may_start(txn) && next.start(txn),
                (Phase::Waiting, _) => self.may_start(txn) && next.serially(txn),
                _ => next.commit(txn),
            };
            if fits && next.go_on(tried) {
                return true;
            }
        }
        false
    }

    /// Returns whether all transactions that must come before have committed.
    fn may_start(&self, txn: usize) -> bool {
        let me = &self.history[txn];
        (0..self.history.len()).filter(|other| *other != txn && self.present[*other]).all(|other| {
            let before = &self.history[other];
            let ended = before.returned.filter(|_| before.status == Status::Ok);
            let earlier = ended.is_some_and(|returned| returned < me.call);
            let in_session = before.client == me.client
                && ended.is_some_and(|returned| {
                    (before.call, returned, other) < (me.call, me.returned.unwrap_or(me.call), txn)
                });
            let must = match kind(self.level).1 {
                Order::Free => false,
                Order::Session => in_session,
                Order::Real => in_session || earlier,
            };
            !must || self.phase[other] == Phase::Done
        })
    }

    fn start(&mut self, txn: usize) -> bool {
        self.phase[txn] = Phase::Running;
        self.snapshot[txn] = self.commits.len();
        self.reads_fit(txn)
    }

    fn serially(&mut self, txn: usize) -> bool {
        self.start(txn) && self.commit(txn)
    }

    /// Returns whether a transaction that committed since the snapshot wrote the same key.
    fn has_conflict(&self, txn: usize) -> bool {
        let keys = |txn: usize| self.history[txn].ops.iter().filter(|op| op.written().is_some()).map(Op::key);
        let since = &self.commits[self.snapshot[txn]..];
        keys(txn).any(|key| since.iter().any(|other| keys(*other).any(|theirs| theirs == key)))
    }

    /// Commits, unless there is a conflict.
    fn commit(&mut self, txn: usize) -> bool {
        if self.has_conflict(txn) {
            return false;
        }
        let mut state = State::clone(&self.states[self.commits.len()]);
        for op in &self.history[txn].ops {
            match op {
                Op::Append { key, value } => state.entry(key.clone()).or_default().push(value.clone()),
                Op::Write { key, value } => _ = state.insert(key.clone(), vec![value.clone()]),
                Op::Read { .. } => {}
            }
        }
        self.states.push(Rc::new(state));
        self.commits.push(txn);
        self.phase[txn] = Phase::Done;
        true
    }

    fn reads_fit(&self, txn: usize) -> bool {
        let me = &self.history[txn];
        if me.status != Status::Ok {
            return true;
        }
        let now = self.commits.len();
        (0..me.ops.len()).all(|at| {
            let Op::Read { key, saw: Some(saw) } = &me.ops[at] else { return true };
            let own: Vec<&Scalar> =
                me.ops[..at].iter().filter(|op| op.key() == key).filter_map(Op::written).collect();
            // At read committed, a read of others' writes may return any older state.
            let oldest = if kind(self.level).0 == Kind::ReadCommitted && own.is_empty() { 0 } else { now };
            (oldest..=now).any(|state| {
                let before = self.states[state].get(key).into_iter().flatten();
                let all: Vec<Scalar> = before.chain(own.iter().copied()).cloned().collect();
                match saw {
                    Saw::Null => all.is_empty(),
                    Saw::Value(value) => all.last() == Some(value),
                    Saw::List(elements) => all == *elements,
                }
            })
        })
    }
}
