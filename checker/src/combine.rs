//! The result of a check, combined from the results of the partitions.

use crate::direct::{self, Ruling};
use crate::fault::Fault;
use crate::object::{Entry, Object, View};
use crate::partitions::{Partitions, merge};
use crate::path::{Path, Paths};
use crate::progress::Progress;
use crate::round_robin::{self, Decision, Partition};
use crate::shrink::{self, Core};
use crate::verdict::{Budget, CheckResult, Counterexample, Verdict};
use crate::wing_gong::{DeadEnd, Status, plain_search};

/// Buffers that are reused from check to check.
#[derive(Default)]
pub(crate) struct Workspace {
    pub(crate) parts: Partitions,
    /// Always empty: its memory is reused.
    entries: Vec<Entry<'static>>,
    pub(crate) direct: direct::Room,
    /// The linearizations of the partitions, one after the other, and the end of each.
    orders: Vec<u32>,
    ends: Vec<usize>,
    counts: Vec<u32>,
}

impl Workspace {
    /// Decides a partition without search, if possible.
    pub(crate) fn rule(&mut self, place: usize, object: &dyn Object, paths: Paths) -> (Path, Ruling) {
        if paths == Paths::SearchOnly {
            return (Path::Search, Ruling::Unsure);
        }
        let mut entries = emptied(std::mem::take(&mut self.entries));
        object.add_entries(self.parts.members(place), &mut entries);
        let ruling = direct::decide(&entries, Fault::None, &mut self.direct);
        self.entries = emptied(entries);
        ruling
    }

    /// Frees the buffers that a search does not need, which are larger than the history.
    pub(crate) fn shrink(&mut self) {
        (self.entries, self.direct) = Default::default();
    }

    /// Adds the linearization of a partition that was found without search.
    fn add(&mut self, place: usize, order: Vec<usize>) {
        let members = self.parts.members(place);
        self.orders.extend(order.iter().map(|at| members[*at]));
        self.ends.push(self.orders.len());
        self.direct.take_back(order);
    }

    /// Merges the linearizations with those that the search found.
    fn merge(&mut self, object: &dyn Object, searched: Vec<Vec<usize>>, merged: &mut Vec<usize>) {
        for order in searched {
            self.orders.extend(order.iter().map(|index| *index as u32));
            self.ends.push(self.orders.len());
        }
        let call = |index: usize| object.view(index).call;
        let is_unsorted = self.ends.len() > 1 && !self.parts.is_sorted;
        let unsorted_calls = is_unsorted.then_some(&call as &dyn Fn(usize) -> u64);
        merge((&self.orders, &self.ends), self.parts.operations(), unsorted_calls, &mut self.counts, merged);
    }
}

/// Returns an empty vector that reuses this one's allocation, by collecting in place.
fn emptied<'b>(mut entries: Vec<Entry<'_>>) -> Vec<Entry<'b>> {
    entries.clear();
    entries.into_iter().map(|_| -> Entry<'b> { unreachable!("the vector is empty") }).collect()
}

/// Returns a linearization of a history; `None` if there is none, or if the budget ran out.
pub(crate) fn linearization(object: &dyn Object, budget: Budget) -> Option<Vec<usize>> {
    let mut workspace = Workspace::default();
    object.split(&mut workspace.parts, Fault::None).ok()?;
    let mut open = Vec::new();
    for place in 0..workspace.parts.len() {
        match workspace.rule(place, object, Paths::All).1 {
            Ruling::Holds(order) => workspace.add(place, order),
            Ruling::Wrong(_) => return None,
            Ruling::Unsure => open.push(Partition::of(object, &workspace.parts, place)),
        }
    }
    workspace.shrink();
    let Decision::Linearizable(found) = round_robin::decide(object, &open, budget, Fault::None) else {
        return None;
    };
    let mut merged = Vec::new();
    workspace.merge(object, found, &mut merged);
    Some(merged)
}

/// Combines the result of a check. `rule` decides partitions without search, and `search` the rest.
/// Overwrites the previous result, and reuses its memory. The explanation of a violation is left empty.
/// `report` is called before a counterexample is minimized.
pub(crate) fn combine(
    workspace: &mut Workspace,
    result: &mut CheckResult,
    object: &dyn Object,
    rule: &mut dyn FnMut(usize, &mut Workspace) -> (Path, Ruling),
    search: &dyn Fn(&[Partition<'_>]) -> Decision,
    report: &dyn Fn(Progress<'_>),
) {
    let decided_by = &mut result.decided_by;
    decided_by.values_mut().for_each(|count| *count = 0);
    workspace.orders.clear();
    workspace.ends.clear();
    result.refuted_by = None;
    let mut open = Vec::new();
    for place in 0..workspace.parts.len() {
        let (path, ruling) = rule(place, workspace);
        let part = || Partition::of(object, &workspace.parts, place);
        let ruling = match ruling {
            Ruling::Wrong(replies) => {
                Ruling::Wrong(direct::alone(object, &part().views(object), replies, Fault::None))
            }
            ruling => ruling,
        };
        if cfg!(debug_assertions) {
            direct::confirm(object, &part().views(object), path, &ruling);
        }
        match ruling {
            Ruling::Unsure => open.push(part()),
            Ruling::Holds(order) => {
                *decided_by.entry(path).or_default() += 1;
                workspace.add(place, order);
            }
            Ruling::Wrong(replies) => {
                *decided_by.entry(path).or_default() += 1;
                decided_by.retain(|_, count| *count > 0);
                let part = part();
                report(Progress::Refuted { key: part.key, path });
                let views = part.views(object);
                let core = shrink::shrink_replies(object, &views, &replies);
                let end = core.operations.iter().filter_map(|index| object.view(*index).ret).max();
                let dead_end = direct::dead_end(object, &views, part.key, end.unwrap_or(u64::MAX));
                result.verdict = refuted(part.key, core, dead_end);
                result.refuted_by = Some(path);
                return;
            }
        }
    }
    let found = if open.is_empty() {
        Decision::Linearizable(Vec::new())
    } else {
        workspace.shrink();
        search(&open)
    };
    match &found {
        Decision::Linearizable(found) if !found.is_empty() => {
            _ = decided_by.insert(Path::Search, found.len())
        }
        Decision::Refuted { part, .. } => {
            decided_by.insert(Path::Search, 1);
            report(Progress::Refuted { key: open[*part].key, path: Path::Search });
        }
        _ => {}
    }
    decided_by.retain(|_, count| *count > 0);
    result.refuted_by = matches!(found, Decision::Refuted { .. }).then_some(Path::Search);
    let witness = match &mut result.verdict {
        Verdict::Linearizable { witness } => std::mem::take(witness),
        _ => Vec::new(),
    };
    result.verdict = searched(workspace, object, &open, found, witness);
}

/// Returns the verdict if no partition was refuted without search. `witness` is a buffer.
fn searched(
    workspace: &mut Workspace,
    object: &dyn Object,
    open: &[Partition<'_>],
    found: Decision,
    mut witness: Vec<usize>,
) -> Verdict {
    match found {
        Decision::Linearizable(found) => {
            workspace.merge(object, found, &mut witness);
            Verdict::Linearizable { witness }
        }
        Decision::Undecided { explored, why } => Verdict::Undecided { explored, why },
        Decision::Refuted { part, dead_end, explored } => {
            let part = &open[part];
            let views = part.views(object);
            let core = shrink::shrink(object, &views, &dead_end, explored);
            let dead_end = deepest(object, (part.key, &views), dead_end, explored);
            refuted(part.key, core, dead_end)
        }
    }
}

fn refuted(key: Option<&str>, mut core: Core, dead_end: DeadEnd) -> Verdict {
    // Only in a minimal set is every reply needed. In another, the first one that no order explains is to blame.
    let is_arbitrary = !core.minimal && !dead_end.foreseen;
    // A reply in the longest linearizable prefix is never to blame.
    if (is_arbitrary || dead_end.placed.contains(&core.culprit))
        && core.operations.contains(&dead_end.culprit)
    {
        core.culprit = dead_end.culprit;
    }
    Verdict::NotLinearizable(Box::new(Counterexample {
        key: key.map(str::to_owned),
        operations: core.operations,
        minimal: core.minimal,
        culprit: core.culprit,
        explained: dead_end.placed,
        state: dead_end.state,
        candidates: dead_end.candidates,
        sentence: String::new(),
    }))
}

/// Returns the deepest dead end of a partition whose search was pruned earlier, as far as it can be found quickly.
fn deepest(
    object: &dyn Object,
    (key, views): (Option<&str>, &[View]),
    known: DeadEnd,
    explored: u64,
) -> DeadEnd {
    const LEAST: u64 = 2_000;
    // An external model is pruned only by the operation that returns next, which hides no later culprit.
    if !known.foreseen || object.external_steps().is_some() {
        return known;
    }
    let allowance = (explored / 8).saturating_add(LEAST);
    let Ok(mut search) = plain_search(object, views) else { return known };
    match search.run(allowance, usize::MAX) {
        Status::Refuted => search.dead_end(key),
        _ => direct::dead_end(object, views, key, known.end),
    }
}
