//! The model whose steps a program computes. States are JSON, and answers are cached.

use std::sync::{Arc, MutexGuard, PoisonError};

use rustc_hash::FxHashMap;
use stormglass_checker::format::fields::{Expected, Fields, Lines};
use stormglass_checker::models::Text;
use stormglass_checker::{Model, Next, Phrase, Seen};

use super::process::Process;
use super::protocol::{Declaration, Encoded, StepReply};
use super::wording::{self, LONG, shorten};

#[expect(
    clippy::disallowed_types,
    reason = "the threads of the checker share the program, outside of any world"
)]
type Lock<T> = std::sync::Mutex<T>;

/// The bytes of cached answers at which they are dropped.
const CACHE: usize = 128 << 20;

/// A running program, and what it has said of its model.
#[derive(Clone)]
pub(crate) struct Program {
    declared: Arc<Declaration>,
    dialogue: Arc<Lock<ModelSession>>,
}

struct ModelSession {
    process: Process,
    answers: FxHashMap<Question, Answer>,
    /// The bytes of `answers`, roughly.
    cached: usize,
    /// The number of steps that the program has computed.
    steps: u64,
    failure: Option<String>,
}

#[derive(PartialEq, Eq, Hash)]
struct Question {
    state: Text,
    operation: Encoded,
    is_read: bool,
}

#[derive(Clone)]
struct Answer {
    next: Next<Text>,
    is_permanent: bool,
}

/// The call of an operation.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// See [`Encoded::call`].
    pub(super) encoded: Text,
    pub(super) partition: Option<Text>,
    pub(super) is_read: bool,
}

impl Call {
    fn with(&self, reply: Option<&Text>) -> Encoded {
        Encoded { call: self.encoded.clone(), reply: reply.cloned() }
    }

    fn question(&self, state: &Text, reply: Option<&Text>) -> Question {
        Question { state: state.clone(), operation: self.with(reply), is_read: self.is_read }
    }
}

impl Program {
    pub(super) fn new(process: Process, declared: Declaration) -> Self {
        let dialogue =
            ModelSession { process, answers: FxHashMap::default(), cached: 0, steps: 0, failure: None };
        Self { declared: Arc::new(declared), dialogue: Arc::new(Lock::new(dialogue)) }
    }

    /// Returns why the program's answers so far cannot be trusted, if they cannot.
    pub(crate) fn failure(&self) -> Option<String> {
        self.converse(|dialogue| dialogue.process.expect_no_surplus());
        self.dialogue().failure.clone()
    }

    /// Returns the program's reason for refusing an operation in `state`, if it refuses it and gives one.
    pub(super) fn reason(&self, state: &Text, (call, reply): Seen<'_, Self>) -> Option<String> {
        let step = self.converse(|dialogue| dialogue.process.step(state, &call.with(reply)))?;
        step.reason.filter(|_| step.states.is_empty()).map(|reason| shorten(&reason, LONG))
    }

    fn dialogue(&self) -> MutexGuard<'_, ModelSession> {
        self.dialogue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `exchange` unless the program has failed, and records its failure.
    fn converse<T>(&self, exchange: impl FnOnce(&mut ModelSession) -> Result<T, String>) -> Option<T> {
        let mut dialogue = self.dialogue();
        if dialogue.failure.is_some() {
            return None;
        }
        exchange(&mut dialogue).map_err(|failure| dialogue.failure = Some(failure)).ok()
    }
}

impl ModelSession {
    fn step(&mut self, question: Question) -> Result<Answer, String> {
        if let Some(answer) = self.answers.get(&question) {
            return Ok(answer.clone());
        }
        let step = self.process.step(&question.state, &question.operation)?;
        self.remember(question, step)
    }

    /// Fills the cache with the answers to questions about one state.
    fn batch(&mut self, questions: impl Iterator<Item = Question>) -> Result<(), String> {
        let mut new = Vec::new();
        for question in questions {
            if !self.answers.contains_key(&question) && !new.contains(&question) {
                new.push(question);
            }
        }
        // A single question can wait until it is certain to be needed.
        let [first, _, ..] = &new[..] else { return Ok(()) };
        let steps = self.process.batch(&first.state, new.iter().map(|question| &question.operation))?;
        new.into_iter().zip(steps).try_for_each(|(question, step)| self.remember(question, step).map(drop))
    }

    fn remember(
        &mut self,
        question: Question,
        StepReply { states, is_permanent, .. }: StepReply,
    ) -> Result<Answer, String> {
        const ENTRY: usize = 200;
        if question.is_read && states.iter().any(|next| *next != question.state) {
            return Err(self.process.expected("no other state, since the operation is among its \"reads\""));
        }
        self.steps += 1;
        self.cached += ENTRY + question.state.len() + states.iter().map(Text::len).sum::<usize>();
        if self.cached > CACHE {
            self.answers.clear();
            self.cached = 0;
        }
        let next = match &states[..] {
            [] => Next::Nowhere,
            // Share the memory of an unchanged state.
            [state] if *state == question.state => Next::One(question.state.clone()),
            [state] => Next::One(state.clone()),
            _ => Next::Any(states),
        };
        let answer = Answer { next, is_permanent };
        self.answers.insert(question, answer.clone());
        Ok(answer)
    }
}

impl Model for Program {
    type State = Text;
    type Input = Box<Call>;
    /// See [`Encoded::reply`].
    type Output = Text;

    fn init(&self) -> Text {
        self.declared.initial.clone()
    }

    fn step(&self, state: &Text, input: &Self::Input, output: Option<&Text>) -> Next<Text> {
        self.converse(|dialogue| dialogue.step(input.question(state, output)))
            .map_or(Next::Nowhere, |answer| answer.next)
    }

    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        vec![self.declared.is_monotonic; others.len()]
    }

    fn outgrown(&self, state: &Text, input: &Self::Input, output: &Text) -> bool {
        self.converse(|dialogue| dialogue.step(input.question(state, Some(output))))
            .is_some_and(|answer| answer.is_permanent)
    }

    fn external_steps(&self) -> Option<u64> {
        Some(self.dialogue().steps)
    }

    fn prefetch_steps<'c>(&self, state: &Text, operations: &dyn Fn() -> Vec<Seen<'c, Self>>) {
        if self.declared.batches {
            let questions = operations().into_iter().map(|(call, reply)| call.question(state, reply));
            self.converse(|dialogue| dialogue.batch(questions));
        }
    }

    fn weight(&self, state: &Text) -> usize {
        state.len()
    }

    fn key<'a>(&self, input: &'a Self::Input) -> Option<&'a str> {
        input.partition.as_deref()
    }

    fn read_only(&self, input: &Self::Input, _: Option<&Text>) -> bool {
        input.is_read
    }

    fn describe(&self, input: &Self::Input, output: Option<&Text>) -> Phrase {
        let operation = input.with(output);
        let ask = || self.converse(|dialogue| dialogue.process.describe(&operation)).flatten();
        let rest = match self.declared.describes.then(ask).flatten() {
            Some(description) => shorten(&description, LONG),
            None => wording::describe(
                &operation,
                input.partition.as_deref().filter(|_| !self.declared.classifies),
            ),
        };
        Phrase { verb: Phrase::NO_VERB, past: "ran", rest }
    }

    fn show(&self, key: Option<&str>, state: &Text) -> String {
        format!("{} = {}", shorten(key.unwrap_or("the state"), LONG), shorten(state, LONG))
    }
}

/// Its operations have no fixed fields, so hints that compare values find none.
impl Lines for Program {
    fn decode(_: &Fields) -> Result<(Self::Input, Option<Text>), Expected> {
        Err(Expected("a built-in model".to_owned()))
    }

    fn encode(_: &mut Fields, _: &Self::Input, _: Option<&Text>) {}
}
