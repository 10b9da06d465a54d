//! Levels below linearizability: session guarantees, and what a server that lies cannot hide.

use std::collections::BTreeMap;

use stormglass_checker::consistency::{self, Forks, Sessions, SessionsOpen};
use stormglass_checker::format::fields::Lines;
use stormglass_checker::{Budget, Explainer, Operation, Sort, Why};

use super::Level;
use super::objects::{File, NAMED};
use super::result::{FileResult, count};
use super::source::{NO_LINE, with_line};

/// Checks the guarantees of a session.
pub(super) fn check<M: Lines>(model: &M, file: &str, level: Level, imported: &File<M>) -> FileResult {
    let explainer = Explainer::new(model, &imported.history.operations).clients(imported.clients.clone());
    match consistency::sessions(model, &imported.history.operations, level.guarantees()) {
        Sessions::Hold => FileResult::holds(file, level, Vec::new()),
        Sessions::Violated(found) => {
            let mut sentence = found.describe(|index| explainer.name(index));
            sentence
                .extend(found.operations.last().map(|read| explainer.difference(*read, &found.operations)));
            contradicts(FileResult::violated(file, level, sentence), imported, found.operations)
        }
        Sessions::Undecided(why) => FileResult::undecided(file, level, undecided(&why, imported)),
    }
}

/// Returns the reason of an undecided check, with the lines of the file.
fn undecided<M: Lines>(why: &SessionsOpen, imported: &File<M>) -> String {
    let line = |index: usize| imported.history.lines[index];
    match *why {
        _ if line(0) == NO_LINE => why.to_string(),
        SessionsOpen::Malformed { operation } => malformed(line(operation)),
        SessionsOpen::Overlapping { operations } => overlapping(operations.map(line)),
        SessionsOpen::NotAReadOrWrite { operation } => {
            format!(
                "line {} is neither a read nor a write; sessions are checked by these alone",
                line(operation)
            )
        }
        SessionsOpen::Repeated { operations: [one, other] } => {
            format!("lines {} and {} write the same value; each must be new", line(one), line(other))
        }
        SessionsOpen::TooMany { .. } => why.to_string(),
    }
}

/// Explains why a level that depends on the order of a client's operations is undecided.
pub(super) fn overlapping([one, other]: [u64; 2]) -> String {
    format!("lines {one} and {other} are of one client and overlap, so their order is unknown")
}

fn malformed(line: u64) -> String {
    format!("line {line} returned before it was called; all times must come from one clock")
}

/// Checks that a server that showed its clients different histories never joined them again.
pub(super) fn forks<M: Lines>(model: &M, file: &str, imported: &File<M>, budget: Budget) -> FileResult {
    let (history, level) = (&imported.history.operations, Level::ForkLinearizable);
    match consistency::fork_linearizable(model, history, budget) {
        Forks::Hold { views } if !views.values().all(|view| keeps_client_order(history, view)) => {
            let why = "times are equal, and the views that were found exchange operations of one client; record finer times";
            FileResult::undecided(file, level, why.to_owned())
        }
        Forks::Hold { views } => {
            let mut views: Vec<Vec<usize>> = views.into_values().collect();
            views.order();
            // A client that was shown less may have the beginning of another client's view.
            views.dedup_by(|later, earlier| {
                later.starts_with(earlier) && {
                    std::mem::swap(later, earlier);
                    true
                }
            });
            let remark = match views.len() {
                0 | 1 => ", no fork".to_owned(),
                several => format!(", forked into {several} views"),
            };
            let order = if let [only] = &mut views[..] { std::mem::take(only) } else { Vec::new() };
            FileResult { remark, keeps_client_order: true, ..FileResult::holds(file, level, order) }
        }
        Forks::Violated { operations, minimal } => {
            let explainer = Explainer::new(model, history).clients(imported.clients.clone());
            let line = |index: usize| imported.history.lines[index];
            let names = operations.iter().map(|index| with_line(explainer.name(*index), line(*index)));
            let unnamed = operations.len().saturating_sub(NAMED);
            let earlier = (unnamed > 0).then(|| count("earlier operation", unnamed, 0));
            let names: Vec<String> = earlier.into_iter().chain(names.skip(unnamed)).collect();
            let smallest = if minimal { "" } else { "\nThis counterexample may not be minimal." };
            let sentence = format!(
                "these operations contradict each other, even if the server has forked its clients: {}{smallest}",
                names.join(", ")
            );
            contradicts(FileResult::violated(file, level, sentence), imported, operations)
        }
        Forks::Undecided { why: Why::Malformed { operation }, .. } => {
            FileResult::undecided(file, level, malformed(imported.history.lines[operation]))
        }
        Forks::Undecided { explored, why } => FileResult::stopped(file, level, why, explored),
        Forks::TooManyClients { clients } => {
            FileResult::undecided(file, level, format!("{clients} clients; at most 64 can be checked"))
        }
    }
}

/// Returns whether no operation stands after one that its client called when it had returned.
fn keeps_client_order<I, O>(history: &[Operation<I, O>], view: &[usize]) -> bool {
    let mut latest_calls = BTreeMap::new();
    view.iter().map(|index| &history[*index]).all(|operation| {
        let latest = latest_calls.entry(operation.client).or_insert(operation.call);
        *latest = operation.call.max(*latest);
        *latest == operation.call || operation.returned_at().is_none_or(|at| *latest < at)
    })
}

pub(super) fn contradicts<M: Lines>(
    result: FileResult,
    imported: &File<M>,
    operations: Vec<usize>,
) -> FileResult {
    let lines = operations.iter().map(|index| imported.history.lines[*index]).collect();
    FileResult { lines, contradiction: operations, ..result }
}
