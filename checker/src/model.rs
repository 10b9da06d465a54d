//! Sequential objects that histories are checked against.

use crate::role::Role;
use std::any::{Any, TypeId};
use std::fmt::{Debug, Display, Formatter};
use std::hash::Hash;

/// An operation as a model sees it: the request, and the reply if there was one.
pub type Seen<'a, M> = (&'a <M as Model>::Input, Option<&'a <M as Model>::Output>);

/// A sequential object: its states, and the effect of each operation in each state.
///
/// Only [`init`](Model::init) and [`step`](Model::step) are required. The other methods make the search
/// faster or its result easier to read. Some answers are marked as promises: if one is broken, verdicts are
/// wrong.
pub trait Model {
    /// The state of the object, or of one partition if [`key`](Model::key) splits it. It is cloned and hashed
    /// often.
    type State: Clone + Eq + Hash + Debug;
    /// A request.
    type Input: Debug;
    /// A reply.
    type Output: Debug;

    /// Returns the state before the first operation.
    fn init(&self) -> Self::State;

    /// Returns every state that may follow when the operation takes effect in `state` and returns `output`;
    /// [`Next::Nowhere`] if it cannot return that. If the reply is unknown, `output` is `None`, and the
    /// result has the states that may follow with any output. They need not include the case that the
    /// operation had no effect, which the search handles.
    fn step(
        &self,
        state: &Self::State,
        input: &Self::Input,
        output: Option<&Self::Output>,
    ) -> Next<Self::State>;

    /// Returns roughly how many bytes a state takes on the heap and shares with no other state. A memory
    /// budget counts them; that matters for states without a bound, such as those of a bank.
    fn weight(&self, state: &Self::State) -> usize {
        let _ = state;
        0
    }

    /// Returns the partition of an operation. Partitions are checked independently (Herlihy & Wing 1990,
    /// theorem 1: linearizability is local; Horn & Kroening 2015: P-compositionality). Promise: operations of
    /// different keys share no state, and `init` is the initial state of each partition.
    fn key<'a>(&self, input: &'a Self::Input) -> Option<&'a str> {
        let _ = input;
        None
    }

    /// Returns whether the operation is read-only. Answering `true` is a promise: with this output (if
    /// `None`, with any) `step` returns nothing but the state that it was given, whichever that is. Changing
    /// nothing in only some states is not enough.
    fn read_only(&self, input: &Self::Input, output: Option<&Self::Output>) -> bool {
        let _ = (input, output);
        false
    }

    /// Returns whether the operation determines the state. Answering `true` is a promise: in all states in
    /// which the operation can return this output, the same state follows. A put and a read of the whole
    /// state determine it, an append does not.
    fn settles(&self, input: &Self::Input, output: &Self::Output) -> bool {
        let _ = (input, output);
        false
    }

    /// Returns for each of `unknown`, operations of unknown outcome, whether it may be needed to explain the
    /// replies to others. Answering `false` is a promise: a legal sequence stays legal without these
    /// operations, perhaps after removing others of unknown outcome, even if more replies become unknown.
    /// `others` are all operations of the partition, `unknown` among them.
    fn needed(&self, unknown: &[&Self::Input], others: &[Seen<'_, Self>]) -> Vec<bool>
    where
        Self: Sized,
    {
        let _ = others;
        vec![true; unknown.len()]
    }

    /// Returns for each of `unknown`, as in [`needed`](Model::needed), whether it is likely to be needed.
    /// This is no promise: the search leaves the unlikely operations out at first, and tries them if it finds
    /// no order. `None`: all are likely.
    fn likely(&self, unknown: &[&Self::Input], others: &[Seen<'_, Self>]) -> Option<Vec<bool>>
    where
        Self: Sized,
    {
        let _ = (unknown, others);
        None
    }

    /// Returns for each of `others`, all operations of a partition, whether it is a bound: an operation for
    /// which the search asks [`outgrown`](Model::outgrown) and [`is_reachable`](Model::is_reachable). That is
    /// useful where states only grow, as lists, counters without negative increments and versions do, and
    /// where a reply shows the whole state.
    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool>
    where
        Self: Sized,
    {
        vec![false; others.len()]
    }

    /// Returns whether the state has grown past a bound. Answering `true` is a promise: the operation cannot
    /// return this output in `state`, nor in any state that follows from it, except after a [`Role::Write`]
    /// of a prefix of the text that it read. For example, once a list is `[b]`, no read returns `[a, b]`.
    fn outgrown(&self, state: &Self::State, input: &Self::Input, output: &Self::Output) -> bool {
        let _ = (state, input, output);
        false
    }

    /// Returns whether a bound can still return its output. `changes` are the operations left that may take
    /// effect before it: first those that must, then those that may. Answering `false` is a promise: after no
    /// sequence of all of the first and some of the second, in any order, does the operation return this
    /// output. That is useful where a reply shows the sum of all changes, as the balances of a bank do.
    fn is_reachable<'c>(
        &self,
        state: &Self::State,
        (input, output): (&Self::Input, &Self::Output),
        changes: &dyn Fn() -> [Vec<Seen<'c, Self>>; 2],
    ) -> bool
    where
        Self: Sized,
    {
        let _ = (state, input, output, changes);
        true
    }

    /// Returns the effect of the operation in terms that the special algorithms know. Any answer but
    /// [`Role::Other`] is a promise: `step` does what the role says and nothing else, and the initial value
    /// is `None`.
    fn role<'a>(&self, input: &'a Self::Input, output: Option<&'a Self::Output>) -> Role<'a> {
        let _ = (input, output);
        Role::Other
    }

    /// Returns a part of the effect of an operation that has no [`role`](Model::role), such as its effect on the
    /// total of a bank. Any answer but [`Role::Other`] is a promise: every legal sequence is legal for these
    /// roles, too. So they can show a violation, and never a pass.
    #[doc(hidden)]
    fn coarse_role<'a>(&self, input: &'a Self::Input, output: Option<&'a Self::Output>) -> Role<'a> {
        let _ = (input, output);
        Role::Other
    }

    /// Returns the number of steps that another process has computed for this model so far, or `None` if
    /// the model computes its own. External steps are slow, so they limit the effort for a counterexample.
    #[doc(hidden)]
    fn external_steps(&self) -> Option<u64> {
        None
    }

    /// Returns how `stormglass check` reads the operations, if the model is built in.
    #[doc(hidden)]
    fn line_format(&self) -> Option<LineFormat<Self>>
    where
        Self: Sized,
    {
        None
    }

    /// Tells a model with external steps that these operations are about to be tried in `state`.
    #[doc(hidden)]
    fn prefetch_steps<'c>(&self, state: &Self::State, operations: &dyn Fn() -> Vec<Seen<'c, Self>>)
    where
        Self: Sized,
    {
        let _ = (state, operations);
    }

    /// Describes the operation for explanations.
    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> Phrase {
        let rest = match output {
            Some(output) => format!("{input:?} -> {output:?}"),
            None => format!("{input:?}"),
        };
        Phrase { verb: Phrase::NO_VERB, past: "did", rest }
    }

    /// Describes a state. `key` is that of the partition.
    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        match key {
            Some(key) => format!("{key} = {state:?}"),
            None => format!("{state:?}"),
        }
    }
}

/// The states that may follow a step. Deterministic models need only the first two variants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next<S> {
    /// None: the operation is not legal in this state.
    Nowhere,
    /// One.
    One(S),
    /// Any of these.
    Any(Vec<S>),
}

impl<S> Next<S> {
    /// Returns `state` if the operation is legal.
    pub fn when(legal: bool, state: impl FnOnce() -> S) -> Self {
        if legal { Next::One(state()) } else { Next::Nowhere }
    }
}

/// The description of an operation, such as `write`, `wrote`, `x = 2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phrase {
    /// The verb as a noun, for "c1's write …" and "before the write began".
    pub verb: &'static str,
    /// The verb in the past tense, for "c1 wrote …".
    pub past: &'static str,
    /// The object and the outcome.
    pub rest: String,
}

impl Phrase {
    /// The `verb` of a phrase whose `rest` describes the whole operation. Explanations leave it out.
    pub const NO_VERB: &'static str = "operation";

    pub(crate) fn has_verb(&self) -> bool {
        self.verb != Phrase::NO_VERB
    }
}

impl Display for Phrase {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.verb, self.rest)
    }
}

/// Identifies a built-in model to code that is generic over all models, so that it can write the operations as lines.
pub struct LineFormat<M: Model> {
    /// The arguments of `stormglass check` that select the model.
    pub(crate) arguments: Vec<String>,
    pub(crate) model: TypeId,
    pub(crate) input: fn(&M::Input) -> &dyn Any,
    pub(crate) output: fn(&M::Output) -> &dyn Any,
}

impl<M: Model + 'static> LineFormat<M> {
    pub(crate) fn new(name: &str, option: Option<String>) -> Self {
        let arguments = ["--model".to_owned(), name.to_owned()].into_iter().chain(option).collect();
        Self { arguments, model: TypeId::of::<M>(), input: |it| it, output: |it| it }
    }
}
