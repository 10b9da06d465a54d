//! Explains why a model program refuses the operations at which the longest valid order ends.
//!
//! A counterexample often stays large: to show that a reply is irrelevant, the checker must try its
//! operation in every position, and it knows nothing about the model that would prune that search. The
//! explanation then shows the refused operation, and the one after which its output became impossible.

use stormglass_checker::decide::{NAMED, with_line};
use stormglass_checker::models::Text;
use stormglass_checker::{Counterexample, Explainer, Model, Next, Seen, Sort};

use super::Program;
use crate::any_model::{AnyModel, Member};
use crate::objects::{File, WIDTH};
use crate::result::FileResult;

/// The maximum number of operations whose refusal is explained.
const MAX_REASONS: usize = 3;

/// The maximum number of states of a nondeterministic model that are followed along an order.
const MAX_STATES: usize = 16;

/// The maximum number of earlier states in which a refused operation is tried.
const MAX_LOOKBACK: usize = 1000;

/// The states along an order, within one partition.
struct Replay<'a> {
    program: &'a Program,
    file: &'a File<AnyModel>,
    changes: Vec<Change>,
    /// The states at the end of the order.
    states: Vec<Text>,
}

/// An operation that has changed the state.
struct Change {
    operation: usize,
    before: Vec<Text>,
}

impl<'a> Replay<'a> {
    /// Replays those operations of `order` that are in the partition of the operation `refused`.
    fn new(program: &'a Program, file: &'a File<AnyModel>, order: &[usize], refused: usize) -> Self {
        let mut replay = Replay { program, file, changes: Vec::new(), states: vec![program.init()] };
        for &operation in order {
            if replay.seen(operation).0.partition == replay.seen(refused).0.partition {
                let after = replay.step(&replay.states, operation);
                if after != replay.states {
                    let before = std::mem::replace(&mut replay.states, after);
                    replay.changes.push(Change { operation, before });
                }
            }
        }
        replay
    }

    fn seen(&self, index: usize) -> Seen<'a, Program> {
        let operation = &self.file.history.operations[index];
        (self.program.input(&operation.input), self.program.reply(operation.output()))
    }

    fn step(&self, states: &[Text], operation: usize) -> Vec<Text> {
        let (call, reply) = self.seen(operation);
        let mut after =
            Vec::from_iter(states.iter().flat_map(|state| match self.program.step(state, call, reply) {
                Next::Nowhere => Vec::new(),
                Next::One(state) => vec![state],
                Next::Any(states) => states,
            }));
        after.order();
        after.dedup();
        after.truncate(MAX_STATES);
        after
    }

    /// Returns the operation since which the operation `refused` has been impossible.
    fn turning_point(&self, refused: usize) -> Option<usize> {
        if self.states.is_empty() || !self.step(&self.states, refused).is_empty() {
            return None;
        }
        let mut latest = self.changes.iter().rev().take(MAX_LOOKBACK);
        latest.find(|change| !self.step(&change.before, refused).is_empty()).map(|change| change.operation)
    }
}

impl Program {
    /// Adds the program's reasons to a violation, and narrows the drawing of a large counterexample.
    pub(crate) fn explain(&self, result: &mut FileResult, file: &File<AnyModel>) {
        let FileResult { decision: result, drawing, .. } = result;
        let model = AnyModel::Program(self.clone());
        let explainer = Explainer::new(&model, &file.history.operations).clients(file.clients.clone());
        let name = |index| with_line(explainer.name(index), file.history.lines[index]);
        let found = result.counterexample.as_deref();
        let mut refused = found.map_or(&result.focus, |found| &found.candidates).clone();
        if let Some(found) = found.filter(|found| refused.contains(&found.culprit)) {
            refused = vec![found.culprit];
        }
        let sentence = result.sentence.get_or_insert_default();
        for &operation in refused.iter().take(MAX_REASONS) {
            let replay = Replay::new(self, file, &result.order, operation);
            if let Some(reason) =
                replay.states.first().and_then(|state| self.reason(state, replay.seen(operation)))
            {
                *sentence +=
                    &format!("\nthe model refuses {}: {}", name(operation), reason.replace('\n', "\\n"));
            }
        }
        let Some(found) = found.filter(|found| !found.minimal && found.operations.len() > NAMED) else {
            return;
        };
        let turning_point =
            Replay::new(self, file, &result.order, found.culprit).turning_point(found.culprit);
        if let Some(operation) = turning_point {
            *sentence += &format!(
                "\nin the longest valid order, its output was last possible before {}",
                name(operation)
            );
        }
        result.focus = turning_point.into_iter().chain([found.culprit]).collect();
        let narrowed = Counterexample { operations: result.focus.clone(), ..found.clone() };
        *drawing = Some(explainer.draw(&narrowed, WIDTH));
    }
}
