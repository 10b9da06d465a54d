//! Round-robin search of the partitions, on one thread or on several.
//!
//! All partitions are searched in turns with growing budgets, so that a hard partition does not delay a cheap
//! refutation of another. Turns are assigned in batches. The budget of each is fixed before its batch begins,
//! from counts of states alone: the verdict is the same in every run, with any number of threads.

use crate::fault::Fault;
use crate::object::{Object, View};
use crate::partitions::Partitions;
use crate::progress::Progress;
use crate::sort::Sort;
use crate::verdict::{Budget, Why};
use crate::wing_gong::{DeadEnd, Search, Status, Unfit, search};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

/// A partition: its key and its operations.
pub(crate) struct Partition<'a> {
    pub(crate) key: Option<&'a str>,
    members: Vec<u32>,
}

impl<'a> Partition<'a> {
    /// Returns one of the partitions of an object, in the order of the keys.
    pub(crate) fn of(object: &'a dyn Object, parts: &Partitions, place: usize) -> Self {
        let members = parts.members(place);
        Self { key: object.key(members[0] as usize), members: members.to_vec() }
    }

    /// Returns the operations.
    pub(crate) fn views(&self, object: &dyn Object) -> Vec<View> {
        self.members.iter().map(|at| object.view(*at as usize)).collect()
    }
}

/// The result of searching all partitions.
pub(crate) enum Decision {
    /// A linearization of each partition.
    Linearizable(Vec<Vec<usize>>),
    Refuted {
        part: usize,
        dead_end: DeadEnd,
        explored: u64,
    },
    Undecided {
        explored: u64,
        why: Why,
    },
}

/// The states that a partition may enter in the first round; each round allows twice as many as the one
/// before.
const FIRST_SLICE: u64 = 4096;

/// The turn of a partition, with what it may use in addition to what it has used.
#[derive(Clone, Copy)]
struct Turn {
    part: usize,
    states: u64,
    memo: usize,
    /// Whether `memo` is all the memory that is left.
    last: bool,
}

/// The result of a turn.
struct Report {
    part: usize,
    outcome: Result<Status, Unfit>,
    /// The states that were entered in this turn.
    explored: u64,
    /// The entries in the memo after this turn, and before it.
    entries: usize,
    entries_before: usize,
    order: Vec<usize>,
    dead_end: Option<DeadEnd>,
}

/// The searches of one thread.
struct Worker<'a> {
    object: &'a dyn Object,
    fault: Fault,
    /// The entries that all memos together may have.
    memo: usize,
    /// The interrupted searches by partition.
    paused: BTreeMap<usize, Box<dyn Search + 'a>>,
}

impl<'a> Worker<'a> {
    fn new(object: &'a dyn Object, fault: Fault, memo: usize) -> Self {
        Self { object, fault, memo, paused: BTreeMap::new() }
    }

    fn take(&mut self, turn: Turn, partition: &Partition<'_>) -> Report {
        let mut report = Report {
            part: turn.part,
            outcome: Ok(Status::Paused),
            explored: 0,
            entries: 0,
            entries_before: 0,
            order: Vec::new(),
            dead_end: None,
        };
        let paused = self.paused.remove(&turn.part);
        report.entries_before = paused.as_ref().map_or(0, |search| search.remembered());
        let begin = || search(self.object, &partition.views(self.object), self.fault, self.memo);
        let mut search = match paused.map_or_else(begin, Ok) {
            Ok(search) => search,
            Err(unfit) => return Report { outcome: Err(unfit), ..report },
        };
        let before = search.explored();
        let memo = report.entries_before.saturating_add(turn.memo);
        // If no memory is left, evict the oldest entries.
        let mut status = search.run(turn.states, memo);
        while status == Status::MemoFull && turn.last && search.forget() {
            status = search.run(turn.states.saturating_sub(search.explored() - before), memo);
        }
        let status = match status {
            // The states weigh more than the configurations. The next turn allows twice as much.
            Status::MemoFull if !turn.last => Status::Paused,
            status => status,
        };
        (report.outcome, report.explored) = (Ok(status), search.explored() - before);
        match status {
            Status::Found => report.order = search.witness(),
            Status::Refuted => report.dead_end = Some(search.dead_end(partition.key)),
            Status::MemoFull => {}
            Status::Paused => {
                report.entries = search.remembered();
                self.paused.insert(turn.part, search);
            }
        }
        report
    }
}

/// Searches all partitions on this thread.
pub(crate) fn decide(object: &dyn Object, parts: &[Partition<'_>], budget: Budget, fault: Fault) -> Decision {
    decide_here(object, parts, budget, fault, &|_| {})
}

fn decide_here(
    object: &dyn Object,
    parts: &[Partition<'_>],
    budget: Budget,
    fault: Fault,
    progress: &dyn Fn(Progress<'_>),
) -> Decision {
    let mut worker = Worker::new(object, fault, budget.memo);
    assign(parts, budget, progress, &mut |batch| {
        let mut reports = Vec::new();
        for turn in batch {
            let report = worker.take(*turn, &parts[turn.part]);
            let refuted = report.dead_end.is_some();
            reports.push(report);
            if refuted {
                break;
            }
        }
        reports
    })
}

/// Searches all partitions on several threads. Each partition stays on one of them.
pub(crate) fn decide_on(
    cores: usize,
    object: &(dyn Object + Sync),
    parts: &[Partition<'_>],
    budget: Budget,
    progress: &dyn Fn(Progress<'_>),
) -> Decision {
    if cores <= 1 || parts.len() <= 1 {
        return decide_here(object, parts, budget, Fault::None, progress);
    }
    // Turns after the first refutation of a batch do not count: a single thread would not have taken them.
    let refuted = AtomicUsize::new(usize::MAX);
    std::thread::scope(|scope| {
        let (answer, answers) = mpsc::channel();
        let workers: Vec<mpsc::Sender<Turn>> = (0..cores.min(parts.len()))
            .map(|_| {
                let (hand, turns) = mpsc::channel::<Turn>();
                let (answer, refuted) = (answer.clone(), &refuted);
                scope.spawn(move || {
                    let mut worker = Worker::new(object, Fault::None, budget.memo);
                    for turn in turns {
                        let due = turn.part < refuted.load(Ordering::Relaxed);
                        // If a model panics, the other threads must not wait for its report.
                        let taken = catch_unwind(AssertUnwindSafe(|| {
                            due.then(|| worker.take(turn, &parts[turn.part]))
                        }));
                        if let Ok(Some(Report { dead_end: Some(_), .. })) = &taken {
                            refuted.fetch_min(turn.part, Ordering::Relaxed);
                        }
                        if answer.send((turn.part, taken)).is_err() {
                            return;
                        }
                    }
                });
                hand
            })
            .collect();
        drop(answer);
        assign(parts, budget, progress, &mut |batch| {
            let handed = batch.iter().filter(|turn| workers[turn.part % workers.len()].send(**turn).is_ok());
            let mut answers: Vec<_> = answers.iter().take(handed.count()).collect();
            answers.order_by_key(|(part, _)| *part);
            let mut reports: Vec<Report> = Vec::new();
            for (_, taken) in answers {
                reports.extend(taken.unwrap_or_else(|panic| resume_unwind(panic)));
                if reports.last().is_some_and(|report| report.dead_end.is_some()) {
                    break;
                }
            }
            reports
        })
    })
}

/// Assigns turns until all partitions are decided. `run` runs a batch and returns the reports in the order of
/// the partitions, either all of them or those up to a refutation.
fn assign(
    parts: &[Partition<'_>],
    budget: Budget,
    progress: &dyn Fn(Progress<'_>),
    run: &mut dyn FnMut(&[Turn]) -> Vec<Report>,
) -> Decision {
    let mut orders: Vec<Vec<usize>> = vec![Vec::new(); parts.len()];
    let mut waiting: Vec<usize> = (0..parts.len()).collect();
    let (mut explored, mut remembered) = (0_u64, 0_usize);
    let mut undecided = None;
    // The partitions whose search has ended without a verdict.
    let mut abandoned = Vec::new();
    let report_open = |part: usize, others: usize| {
        progress(Progress::Open { key: parts[part].key, operations: parts[part].members.len(), others });
    };
    let mut slice = FIRST_SLICE;
    while !waiting.is_empty() {
        let mut still = Vec::new();
        let mut next = 0;
        while next < waiting.len() {
            let longest = still.first().unwrap_or(&waiting[next]);
            report_open(*longest, abandoned.len() + still.len() + waiting.len() - next - 1);
            if explored >= budget.states {
                return Decision::Undecided { explored, why: Why::States };
            }
            let memo = budget.memo.saturating_sub(remembered);
            let batch = batch(&waiting[next..], slice, budget.states - explored, memo);
            next += batch.len();
            for report in run(&batch) {
                // A search may exceed its budget by one configuration, which may count for several.
                explored = explored.saturating_add(report.explored).min(budget.states);
                remembered = (remembered - report.entries_before).saturating_add(report.entries);
                match report.outcome {
                    Ok(Status::Found) => orders[report.part] = report.order,
                    Ok(Status::Paused) => still.push(report.part),
                    Ok(Status::MemoFull) | Err(Unfit::TooMuch) => {
                        undecided.get_or_insert(Why::Memo);
                        abandoned.push(report.part);
                    }
                    Err(Unfit::TooWide(operations)) => {
                        undecided.get_or_insert(Why::TooWide { operations });
                        abandoned.push(report.part);
                    }
                    Ok(Status::Refuted) => {}
                }
                if let Some(dead_end) = report.dead_end {
                    return Decision::Refuted { part: report.part, dead_end, explored };
                }
            }
        }
        waiting = still;
        slice = slice.saturating_mul(2);
    }
    let Some(why) = undecided else { return Decision::Linearizable(orders) };
    report_open(abandoned[0], abandoned.len() - 1);
    Decision::Undecided { explored, why }
}

/// Returns as many turns as the rest of the budget covers in the worst case, and at least one.
fn batch(waiting: &[usize], slice: u64, mut states: u64, mut memo: usize) -> Vec<Turn> {
    let mut batch = Vec::new();
    // Each configuration that is entered adds one entry at most, not counting the weight of its state.
    let most = usize::try_from(slice).unwrap_or(usize::MAX).saturating_add(1);
    for part in waiting {
        // The first turn may use all memory that is left; those after it depend on what the others leave.
        let last = memo <= most && batch.is_empty();
        let turn = Turn { part: *part, states: slice.min(states), memo: most.min(memo), last };
        if !batch.is_empty() && (turn.states, turn.memo) != (slice, most) {
            break;
        }
        states -= turn.states;
        memo -= turn.memo;
        batch.push(turn);
    }
    batch
}
