//! Levels below linearizability: sequential consistency, session guarantees, and what a server that lies cannot hide.

use super::{Conclusion, Decider, Decision, NAMED, count, with_line};
use crate::consistency::{self, Forks, Guarantee, Sessions, SessionsOpen};
use crate::history::Operation;
use crate::model::Model;
use crate::role::Role;
use crate::sort::Sort;
use crate::verdict::Why;
use std::collections::BTreeMap;

impl Decider<'_> {
    pub(super) fn sequential<M: Model>(
        &self,
        model: &M,
        history: &[Operation<M::Input, M::Output>],
    ) -> Decision {
        // Sequential consistency implies the session guarantees. They need no search, and explain more exactly.
        let of_sessions = || {
            let is_of_register = |it: &Operation<M::Input, M::Output>| {
                matches!(model.role(&it.input, it.output()), Role::Read(_) | Role::Write(_) | Role::Look)
            };
            let decision =
                history.iter().all(is_of_register).then(|| self.sessions(model, history, &Guarantee::ALL));
            decision.filter(|it| it.conclusion == Conclusion::Violated)
        };
        let (explained, waiting) = match consistency::sequential(model, history, self.budget) {
            consistency::Verdict::Holds { order } => return Decision::holds(order),
            consistency::Verdict::Undecided { explored, why } => {
                return of_sessions().unwrap_or_else(|| self.stopped(why, explored));
            }
            consistency::Verdict::Violated { explained, waiting } => (explained, waiting),
        };
        (self.on_violation)();
        let explainer = self.explainer(model, history);
        let next = waiting.iter().take(3).map(|index| with_line(explainer.name(*index), self.line(*index)));
        let next = Vec::from_iter(next).join(" or ");
        let more = match waiting.len().saturating_sub(3) {
            0 => String::new(),
            more => format!(" or {more} more"),
        };
        let general = "no order explains all operations and keeps the order of each client";
        let mut decision = of_sessions().unwrap_or_else(|| Decision::violated(general.to_owned()));
        let length = count("operation", explained.len(), 0);
        *decision.sentence.get_or_insert_default() +=
            &format!("\nLongest consistent prefix: {length}. It cannot continue with {next}{more}.");
        Decision { order: explained, focus: waiting, ..decision }
    }

    pub(super) fn sessions<M: Model>(
        &self,
        model: &M,
        history: &[Operation<M::Input, M::Output>],
        guarantees: &[Guarantee],
    ) -> Decision {
        match consistency::sessions(model, history, guarantees) {
            Sessions::Hold => Decision::default(),
            Sessions::Violated(found) => {
                let explainer = self.explainer(model, history);
                let mut sentence = found.describe(|index| explainer.name(index));
                sentence.extend(
                    found.operations.last().map(|read| explainer.difference(*read, &found.operations)),
                );
                self.contradiction(sentence, found.operations)
            }
            Sessions::Undecided(why) => self.open_sessions(&why),
        }
    }

    fn open_sessions(&self, why: &SessionsOpen) -> Decision {
        Decision::undecided(match *why {
            SessionsOpen::Malformed { operation } => return self.stopped(Why::Malformed { operation }, 0),
            SessionsOpen::Overlapping { operations } => {
                return self.stopped(Why::Overlapping { operations }, 0);
            }
            SessionsOpen::NotAReadOrWrite { operation } => {
                let place = self.place(operation);
                format!("{place} is neither a read nor a write; sessions are checked by these alone")
            }
            SessionsOpen::Repeated { operations } => {
                format!("{} write the same value; each must be new", self.places(operations))
            }
            SessionsOpen::TooMany { .. } => why.to_string(),
        })
    }

    /// Checks that a server that showed its clients different histories never joined them again.
    pub(super) fn forks<M: Model>(&self, model: &M, history: &[Operation<M::Input, M::Output>]) -> Decision {
        match consistency::fork_linearizable(model, history, self.budget) {
            Forks::Hold { views } if !views.values().all(|view| keeps_client_order(history, view)) => {
                Decision::undecided(
                    "times are equal, and the views that were found exchange operations of one client; record finer times",
                )
            }
            Forks::Hold { views } => of_views(views.into_values().collect()),
            Forks::Violated { operations, minimal } => {
                (self.on_violation)();
                let explainer = self.explainer(model, history);
                let names =
                    operations.iter().map(|index| with_line(explainer.name(*index), self.line(*index)));
                let unnamed = operations.len().saturating_sub(NAMED);
                let earlier = (unnamed > 0).then(|| count("earlier operation", unnamed, 0));
                let names = Vec::from_iter(earlier.into_iter().chain(names.skip(unnamed))).join(", ");
                let smallest = if minimal { "" } else { "\nThis counterexample may not be minimal." };
                let sentence = format!(
                    "these operations contradict each other, even if the server has forked its clients: {names}{smallest}"
                );
                self.contradiction(sentence, operations)
            }
            Forks::Undecided { explored, why } => self.stopped(why, explored),
            Forks::TooManyClients { clients } => {
                Decision::undecided(format!("{clients} clients; at most 64 can be checked"))
            }
        }
    }
}

/// Returns the pass of a history whose clients have these views.
fn of_views(mut views: Vec<Vec<usize>>) -> Decision {
    views.order();
    // A client that was shown less may have the beginning of another client's view.
    views.dedup_by(|later, earlier| {
        later.starts_with(earlier) && {
            std::mem::swap(later, earlier);
            true
        }
    });
    let detail = match views.len() {
        0 | 1 => ", no fork".to_owned(),
        several => format!(", forked into {several} views"),
    };
    let order = if let [only] = &mut views[..] { std::mem::take(only) } else { Vec::new() };
    Decision { detail, keeps_client_order: true, ..Decision::holds(order) }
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
