//! The history that a story records: the calls of its clients and the answers, in the world's true time.
//!
//! Several calls and answers may happen at one instant. The history gives each a different time, in the order
//! in which they are recorded, because the checker takes equal times as concurrent.
#![expect(
    clippy::disallowed_types,
    reason = "the threads of processes take turns, so the lock is never contended"
)]

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use stormglass_checker::decide::Decider;
use stormglass_checker::{self as checker, Budget, Model, Operation, Role, Verdict as HistoryVerdict};
use stormglass_sim::activity::Phase;
use stormglass_sim::{World, guard};

use crate::history::dispute::Dispute;
use crate::history::{CheckRules, Checked, Level, Producer, Recorder, ServerDisks};
use crate::outcome::verdict::AnswerSummary;
use crate::outcome::{Failure, Verdict, Violation};
use crate::support::{nanos, span};

/// A history that is being recorded. Clones record into the same one, also in processes. Created by
/// [`Stage::history`](crate::Stage::history).
pub struct History<M: Model>(Arc<Mutex<HistoryState<M>>>);

struct HistoryState<M: Model> {
    model: M,
    recorder: Recorder<Operation<M::Input, M::Output>>,
    /// Whether a read was answered after a fault, or after a storm.
    has_read_after_fault: bool,
}

impl<M: Model> HistoryState<M> {
    fn timestamp(&mut self) -> u64 {
        self.recorder.timestamp(World::of_this_thread().now())
    }
}

impl<M: Model> Clone for History<M> {
    fn clone(&self) -> Self {
        History(self.0.clone())
    }
}

/// A call that has not returned.
#[derive(Debug)]
#[must_use = "pass it to `returned` to record the answer"]
pub struct Call(usize);

impl<M: Model> History<M> {
    pub(crate) fn new(model: M) -> Self {
        History(Arc::new(Mutex::new(HistoryState {
            model,
            recorder: Recorder::default(),
            has_read_after_fault: false,
        })))
    }

    /// Calls `f` as code of the simulator, so that a thread is neither preempted nor crashed while it has the lock.
    fn with<R>(&self, f: impl FnOnce(&mut HistoryState<M>) -> R) -> R {
        guard::unguarded(|| f(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }

    /// Records that a client, by the name of its node, calls `input` now.
    pub fn call(&self, client: &str, input: M::Input) -> Call {
        self.with(|state| {
            let number = state.recorder.number(client);
            let description = state.model.describe(&input, None).to_string();
            World::of_this_thread().client_event(number, "call", &description);
            let at = state.timestamp();
            state.recorder.operations.push(Operation::pending(number, input, at));
            Call(state.recorder.operations.len() - 1)
        })
    }

    /// Records the answer. A call without an answer may take effect at any time after the call, or never.
    pub fn returned(&self, call: Call, output: M::Output) {
        self.with(|state| {
            let at = state.timestamp();
            let operation = &mut state.recorder.operations[call.0];
            let description = state.model.describe(&operation.input, Some(&output)).to_string();
            let world = World::of_this_thread();
            world.client_event(operation.client, "return", &description);
            if !state.has_read_after_fault
                && world.activity(|run| run.phase == Phase::Calm || run.has_injected_fault())
            {
                state.has_read_after_fault =
                    !is_blind_write(&state.model.role(&operation.input, Some(&output)));
            }
            operation.returned = Some(checker::Returned { at, output });
        });
    }

    /// Runs an operation and records call and answer. `None` means that the outcome is unknown.
    pub async fn record(
        &self,
        client: &str,
        input: M::Input,
        operation: impl Future<Output = Option<M::Output>>,
    ) where
        M::Output: Clone,
    {
        let call = self.call(client, input);
        if let Some(output) = operation.await {
            self.returned(call, output);
        }
    }

    /// Returns the number of operations that were answered.
    pub fn answered(&self) -> usize {
        self.with(|state| state.recorder.operations.iter().filter(|op| op.returned.is_some()).count())
    }

    /// Summarizes the answered operations as evidence, without distinguishing the phases of the run.
    pub(crate) fn answers(&self) -> AnswerSummary {
        self.with(|HistoryState { model, recorder, .. }| {
            let mut answers = AnswerSummary::default();
            let mut unread = BTreeMap::<Option<&str>, u64>::new();
            for operation in recorder.operations.iter() {
                let input = &operation.input;
                answers.has_called_write |= !model.read_only(input, None);
                let Some(output) = operation.output() else { continue };
                answers.answered += 1;
                if !model.read_only(input, Some(output)) {
                    answers.writes += 1;
                    // `Before` stands for any phase, here and below.
                    answers.first_write = Some(Phase::Before);
                    *unread.entry(model.key(input)).or_default() += 1;
                }
                if !is_blind_write(&model.role(input, Some(output))) {
                    answers.last_read = Some(Phase::Before);
                    unread.remove(&model.key(input));
                }
            }
            AnswerSummary { unread_writes: unread.values().sum(), ..answers }
        })
    }

    /// If no read or no write has been answered since `start`, returns how long the clients kept
    /// trying: the time from `start` to their last call of that kind.
    pub(crate) fn outage_since(&self, start: Duration) -> Option<Duration> {
        let start = nanos(start);
        self.with(|HistoryState { model, recorder, .. }| {
            let outage = |of_reads: bool| {
                let operations =
                    || recorder.operations.iter().filter(|op| model.read_only(&op.input, None) == of_reads);
                if operations().any(|op| op.returned_at() >= Some(start)) {
                    return None;
                }
                let last_call = operations().map(|op| op.call).max()?;
                last_call.checked_sub(start).map(Duration::from_nanos)
            };
            let [of_reads, of_writes] = [true, false].map(outage);
            of_reads.max(of_writes)
        })
    }

    pub(crate) fn has_read_after_fault(&self) -> bool {
        self.with(|state| state.has_read_after_fault)
    }

    /// Checks whether the history is linearizable, and if not, passes the contradicting operations to `keep`. Reads
    /// from the time `final_from` on show the final state.
    pub(crate) fn check(
        &self,
        final_from: Option<u64>,
        disks: &ServerDisks,
        keep: impl FnOnce(Dispute),
    ) -> Vec<Failure> {
        let checked = self.with(|HistoryState { model, recorder, .. }| {
            let decider = Decider::new(&recorder.clients, Budget::default());
            Checked::of(decider.linearizable(model, &mut recorder.operations), model, &recorder.operations)
        });
        if let Some(contradiction) = checked.contradiction() {
            keep(Dispute::new(&checked.entries, contradiction));
        }
        checked.failures(&rules(), final_from, disks)
    }

    /// Describes the operation that `client` is waiting for, if there is one.
    pub(crate) fn describe_wait(&self, client: &str) -> Option<String> {
        self.with(|state| {
            let number = state.recorder.clients.find(client)?;
            let waiting = state.recorder.operations.iter().rfind(|op| op.client == number)?;
            if waiting.returned.is_some() {
                return None;
            }
            let waited = nanos(World::of_this_thread().now()).saturating_sub(waiting.call);
            let operation = state.model.describe(&waiting.input, None);
            Some(format!("{client} has waited {} for its {operation}", span(Duration::from_nanos(waited))))
        })
    }
}

/// Checks whether a history is linearizable. Returns the violation if it is not.
pub fn linearizable<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
) -> Option<(Verdict, Violation)> {
    violation(checker::check(model, history, Budget::default()))
}

/// Returns whether an operation is a write whose response reveals nothing about the stored data.
pub(crate) fn is_blind_write(role: &Role<'_>) -> bool {
    matches!(
        role,
        Role::Write(_)
            | Role::Append { old: None, .. }
            | Role::AppendElement(_)
            | Role::Enqueue(_)
            | Role::Push(_)
            | Role::Increment(_)
            | Role::Add(_)
            | Role::Remove(_)
            | Role::Insert { .. }
    )
}

/// Converts the checker's verdict on a history.
pub fn violation(verdict: HistoryVerdict) -> Option<(Verdict, Violation)> {
    let failure = match verdict {
        HistoryVerdict::Linearizable { .. } => return None,
        HistoryVerdict::NotLinearizable(counterexample) => rules().violated(&counterexample.sentence),
        HistoryVerdict::Undecided { explored, why } => rules().undecided(&why.after(explored)),
    };
    Some((failure.verdict, failure.violation))
}

pub(super) fn rules() -> CheckRules {
    CheckRules::new(Producer::RustTest, None, Level::Linearizable)
}

#[cfg(test)]
mod tests {
    use stormglass_checker::models::register::{Input, Output, Register};
    use stormglass_sim::{Seed, Sim};

    use super::*;

    #[test]
    fn a_witness_names_the_clients() {
        let witness = |names: [&'static str; 2]| {
            let outcome = Sim::new(Seed(1)).run(move |_| async move {
                let history = History::new(Register);
                let [writer, reader] = names;
                history.record(writer, Input::write("x", "1"), async { Some(Output::Done) }).await;
                history.record(reader, Input::read("x"), async { Some(Output::Value(None)) }).await;
                history.check(None, &ServerDisks::default(), |_| {}).pop()
            });
            outcome.unwrap().expect("it reads an overwritten value").violation.witness
        };
        let [own, others, mixed] = [["c7", "c3"], ["gate", "clerk"], ["gate", "c0"]].map(witness);
        assert!(own.starts_with("c3 read x") && own.contains("c7's write") && !own.contains(" is "), "{own}");
        assert!(others.starts_with("clerk read x") && others.contains("gate's write"), "{others}");
        assert!(mixed.starts_with("c0 read x") && mixed.contains("gate's write"), "{mixed}");
    }

    #[test]
    fn writes_are_lost_only_if_no_later_read_has_them() {
        use stormglass_checker::models::set::{Input, Output, Set};
        let add = |value: &str| {
            Operation::completed(0, Input::Add { key: "x".into(), value: value.into() }, 0, Output::Done, 1)
        };
        let read = |seen: &str, at| {
            let elements = Output::Elements([seen.into()].into());
            Operation::completed(1, Input::Read { key: "x".into() }, at, elements, at)
        };
        let history = [add("a"), add("b"), add("c"), read("a", 2), read("b", 3)];
        assert_eq!([4, 5].map(|length| checker::lost_writes(&Set, &history[..length], 3)), [2, 1]);
    }

    /// A client reads a value that it has overwritten, all at one instant.
    #[test]
    fn operations_at_one_instant_keep_their_order() {
        let verdict = |seen: &'static str| {
            let outcome = Sim::new(Seed(1)).run(|_| async move {
                let history = History::new(Register);
                let done = || async { Some(Output::Done) };
                history.record("c0", Input::write("x", "1"), done()).await;
                history.record("c0", Input::write("x", "2"), done()).await;
                history
                    .record("c0", Input::read("x"), async { Some(Output::Value(Some(seen.into()))) })
                    .await;
                history.check(None, &ServerDisks::default(), |_| {}).pop()
            });
            outcome.unwrap().map(|failure| failure.verdict)
        };
        assert_eq!([verdict("2"), verdict("1")], [None, Some(Verdict::Safety)]);
    }
}
