//! Checks a history: splits it by key, decides what it can without search, searches the rest.

use crate::combine::{Workspace, combine};
use crate::direct::{self, Ruling};
use crate::explain::Explainer;
use crate::fault::Fault;
use crate::history::Operation;
use crate::model::Model;
use crate::object::{Modelled, Object};
use crate::partitions::Partitions;
use crate::path::{Path, Paths};
use crate::progress::Progress;
use crate::round_robin::{self, Decision, Partition};
use crate::verdict::{Budget, CheckResult, Verdict, Why};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of operations that take longer to decide without search than a thread takes to start.
const OPERATIONS_PER_THREAD: usize = 2_000;

/// Checks whether a history is linearizable.
///
/// ```
/// use stormglass_checker::{Budget, Operation, check, models::register::{Input, Output, Register}};
///
/// let history = [
///     Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 10),
///     Operation::completed(1, Input::read("x"), 20, Output::Value(None), 30),
/// ];
/// let verdict = check(&Register, &history, Budget::default());
/// assert!(verdict.counterexample().unwrap().sentence.starts_with(
///     "c1 read x = null, although c0's write x = 1 had been acknowledged 10 ns before the read began"
/// ));
/// ```
pub fn check<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>], budget: Budget) -> Verdict {
    let verdict = check_detailed(model, history, budget).verdict;
    crate::format::export::note_operations(model, history, verdict.is_violation());
    verdict
}

/// Returns whether a history is linearizable; `None` if the budget ran out first. Cheaper than [`check`] for
/// a violation, since it does not explain it.
pub fn holds<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
) -> Option<bool> {
    holds_by(model, history, budget, Paths::All)
}

/// Like [`holds`], with the given algorithms, for benchmarks.
#[doc(hidden)]
pub fn holds_by<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    paths: Paths,
) -> Option<bool> {
    holds_in(&Modelled::new(model, history), budget, paths)
}

fn holds_in(object: &dyn Object, budget: Budget, paths: Paths) -> Option<bool> {
    let mut workspace = Workspace::default();
    object.split(&mut workspace.parts, Fault::None).ok()?;
    let mut open = Vec::new();
    for place in 0..workspace.parts.len() {
        match workspace.rule(place, object, paths).1 {
            Ruling::Holds(order) => workspace.direct.take_back(order),
            Ruling::Wrong(_) => return Some(false),
            Ruling::Unsure => open.push(Partition::of(object, &workspace.parts, place)),
        }
    }
    workspace.shrink();
    holds_by_search(object, &open, budget, Fault::None)
}

fn holds_by_search(
    object: &dyn Object,
    parts: &[Partition<'_>],
    budget: Budget,
    fault: Fault,
) -> Option<bool> {
    match round_robin::decide(object, parts, budget, fault) {
        Decision::Linearizable(_) => Some(true),
        Decision::Refuted { .. } => Some(false),
        Decision::Undecided { .. } => None,
    }
}

/// Like [`check`], but also returns which algorithm decided.
pub fn check_detailed<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
) -> CheckResult {
    check_by(model, history, budget, Paths::All)
}

/// Like [`check_detailed`], with the given algorithms, for benchmarks.
#[doc(hidden)]
pub fn check_by<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    paths: Paths,
) -> CheckResult {
    let mut result = CheckResult::nothing();
    check_in(&mut Workspace::default(), &mut result, &Modelled::new(model, history), budget, paths);
    with_sentence(model, history, &mut result);
    result
}

/// Like [`check_detailed`], with the keys spread over `cores` threads. The result does not depend on their
/// number. Not for use inside a simulated world, which has one thread.
pub fn check_parallel<M>(
    cores: usize,
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
) -> CheckResult
where
    M: Model<Input: Sync, Output: Sync> + Sync,
{
    check_announcing(cores, model, history, budget, &|_| {})
}

/// Like [`check_parallel`], and reports its progress. The search reports only between its turns, whose length
/// doubles in each round.
#[doc(hidden)]
pub fn check_announcing<M>(
    cores: usize,
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    report: &dyn Fn(Progress<'_>),
) -> CheckResult
where
    M: Model<Input: Sync, Output: Sync> + Sync,
{
    let mut result = check_on(cores, &Modelled::new(model, history), budget, report);
    with_sentence(model, history, &mut result);
    result
}

fn check_on(
    cores: usize,
    object: &(dyn Object + Sync),
    budget: Budget,
    report: &dyn Fn(Progress<'_>),
) -> CheckResult {
    let mut result = CheckResult::nothing();
    let mut workspace = Workspace::default();
    if let Err(operation) = object.split(&mut workspace.parts, Fault::None) {
        result.verdict = malformed(operation);
        return result;
    }
    let mut rulings = rulings_on(cores, object, &workspace.parts);
    // The rulings of a thread that panicked are missing; the search decides those keys.
    let mut rule =
        |place: usize, _: &mut Workspace| rulings[place].take().unwrap_or((Path::Search, Ruling::Unsure));
    let search = |parts: &[Partition<'_>]| round_robin::decide_on(cores, object, parts, budget, report);
    combine(&mut workspace, &mut result, object, &mut rule, &search, report);
    result
}

/// Explains the violation in a result, if there is one.
fn with_sentence<M: Model>(model: &M, history: &[Operation<M::Input, M::Output>], result: &mut CheckResult) {
    if let Verdict::NotLinearizable(found) = &mut result.verdict {
        found.sentence =
            Explainer::new(model, history).clients(crate::callers::names(history)).explain(found);
    }
}

/// Checks many histories and reuses its memory. It allocates nothing for a linearizable history that needs no
/// search and is no larger than an earlier one.
///
/// ```
/// use stormglass_checker::{Budget, Checker, Operation, models::register::{Input, Output, Register}};
///
/// let mut checker = Checker::new(Register, Budget::default());
/// for value in ["1", "2"] {
///     let write = Operation::completed(0, Input::write("x", value), 0, Output::Done, 10);
///     assert!(checker.check(&[write]).verdict.is_linearizable());
/// }
/// ```
pub struct Checker<M> {
    model: M,
    budget: Budget,
    workspace: Workspace,
    result: CheckResult,
}

impl<M: Model> Checker<M> {
    /// Creates a checker.
    pub fn new(model: M, budget: Budget) -> Self {
        Self { model, budget, workspace: Workspace::default(), result: CheckResult::nothing() }
    }

    /// Checks a history as [`check_detailed`] does.
    pub fn check(&mut self, history: &[Operation<M::Input, M::Output>]) -> &CheckResult {
        let Self { model, budget, workspace, result } = self;
        check_in(workspace, result, &Modelled::new(model, history), *budget, Paths::All);
        with_sentence(model, history, result);
        &self.result
    }
}

fn check_in(
    workspace: &mut Workspace,
    result: &mut CheckResult,
    object: &dyn Object,
    budget: Budget,
    paths: Paths,
) {
    if let Err(operation) = object.split(&mut workspace.parts, Fault::None) {
        *result = CheckResult { verdict: malformed(operation), ..CheckResult::nothing() };
        return;
    }
    let mut rule = |place: usize, workspace: &mut Workspace| workspace.rule(place, object, paths);
    let search = |parts: &[Partition<'_>]| round_robin::decide(object, parts, budget, Fault::None);
    combine(workspace, result, object, &mut rule, &search, &|_| {});
}

/// Decides the parts that need no search, on several threads.
fn rulings_on(cores: usize, object: &(dyn Object + Sync), parts: &Partitions) -> Vec<Option<(Path, Ruling)>> {
    let next = AtomicUsize::new(0);
    let work = || {
        let (mut entries, mut workspace, mut found) = (Vec::new(), direct::Room::default(), Vec::new());
        loop {
            let place = next.fetch_add(1, Ordering::Relaxed);
            if place >= parts.len() {
                return found;
            }
            entries.clear();
            object.add_entries(parts.members(place), &mut entries);
            found.push((place, direct::decide(&entries, Fault::None, &mut workspace)));
        }
    };
    let mut rulings: Vec<Option<(Path, Ruling)>> = (0..parts.len()).map(|_| None).collect();
    std::thread::scope(|scope| {
        let threads = cores.min(parts.len()).min(parts.operations().div_ceil(OPERATIONS_PER_THREAD));
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        let mut found = work();
        for other in others {
            found.extend(other.join().unwrap_or_default());
        }
        for (place, ruling) in found {
            rulings[place] = Some(ruling);
        }
    });
    rulings
}

fn malformed(operation: usize) -> Verdict {
    Verdict::Undecided { explored: 0, why: Why::Malformed { operation } }
}

/// Returns the answer of the search alone, with a planted fault; `None` if undecided. For the checker's own
/// tests.
#[doc(hidden)]
pub fn decide<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    budget: Budget,
    fault: Fault,
) -> Option<bool> {
    let object = Modelled::new(model, history);
    holds_by_search(&object, &partitions_of(&object, fault)?, budget, fault)
}

/// Returns the answer without any search, with a planted fault; `None` if a key needs the search. For the
/// checker's own tests.
#[doc(hidden)]
pub fn decide_directly<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    fault: Fault,
) -> Option<bool> {
    let object = Modelled::new(model, history);
    let parts = partitions_of(&object, Fault::None)?;
    let rule = |part: &Partition<'_>| {
        direct::rule(&object, &part.views(&object), fault, &mut direct::Room::default()).1
    };
    let rulings: Vec<Ruling> = parts.iter().map(rule).collect();
    if rulings.iter().any(|ruling| matches!(ruling, Ruling::Wrong(_))) {
        return Some(false);
    }
    rulings.iter().all(|ruling| matches!(ruling, Ruling::Holds(_))).then_some(true)
}

/// Splits a history by key, in the order of the keys; `None` if it is malformed.
fn partitions_of(object: &dyn Object, fault: Fault) -> Option<Vec<Partition<'_>>> {
    let mut parts = Partitions::default();
    object.split(&mut parts, fault).ok()?;
    Some((0..parts.len()).map(|place| Partition::of(object, &parts, place)).collect())
}
