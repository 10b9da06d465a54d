//! Locks by name. A lock starts free, has one holder at a time and is not reentrant.

use super::{Text, shown};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;
use rustc_hash::FxHashSet;

/// A request to a lock. Answered by [`Output::Done`], or by [`Output::Refused`] if the lock does not wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Makes `owner` the holder of a free lock.
    Acquire {
        /// The name of the lock.
        key: Text,
        /// The new holder; in files, the client.
        owner: u64,
    },
    /// Frees the lock that `owner` holds.
    Release {
        /// The name of the lock.
        key: Text,
        /// The holder; in files, the client.
        owner: u64,
    },
}

/// The answer of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The operation took effect.
    Done,
    /// The operation had no effect: the lock to acquire was held, or the lock to release was not held by the
    /// owner.
    Refused,
}

/// Any number of independent locks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lock;

impl Model for Lock {
    /// The holder.
    type State = Option<u64>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("lock", None))
    }

    fn init(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        let (from, to) = match input {
            Input::Acquire { owner, .. } => (None, Some(*owner)),
            Input::Release { owner, .. } => (Some(*owner), None),
        };
        match output {
            None | Some(Output::Done) => Next::when(*state == from, || to),
            Some(Output::Refused) => Next::when(*state != from, || *state),
        }
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        let (Input::Acquire { key, .. } | Input::Release { key, .. }) = input;
        Some(key)
    }

    fn read_only(&self, _: &Input, output: Option<&Output>) -> bool {
        output == Some(&Output::Refused)
    }

    fn settles(&self, _: &Input, output: &Output) -> bool {
        *output == Output::Done
    }

    /// An acquire and a release of one owner, both of unknown outcome, can be taken out of a legal sequence
    /// as a pair, or the acquire alone if it is the last operation. A hold is visible only through a refused
    /// request or the owner's release.
    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let refused = others.iter().any(|(_, output)| *output == Some(&Output::Refused));
        let (mut acquirers, mut certain) = (FxHashSet::default(), FxHashSet::default());
        let mut releasers = FxHashSet::default();
        for (input, output) in others {
            let done = *output == Some(&Output::Done);
            match input {
                Input::Acquire { owner, .. } => {
                    acquirers.insert(owner);
                    _ = done && certain.insert(owner);
                }
                Input::Release { owner, .. } => _ = done && releasers.insert(owner),
            }
        }
        let needed = |input: &&Input| match input {
            Input::Acquire { owner, .. } => refused || releasers.contains(owner),
            Input::Release { owner, .. } => {
                let perhaps = refused || releasers.contains(owner);
                certain.contains(owner) || perhaps && acquirers.contains(owner)
            }
        };
        unknown.iter().map(needed).collect()
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Acquire { owner, .. }, None | Some(Output::Done)) => Role::Acquire(*owner),
            (Input::Release { owner, .. }, None | Some(Output::Done)) => Role::Release(*owner),
            (Input::Acquire { .. }, Some(Output::Refused)) => Role::NotAcquired,
            (Input::Release { owner, .. }, Some(Output::Refused)) => Role::NotReleased(*owner),
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        let (verb, past, key) = match (input, output) {
            (Input::Acquire { key, .. }, Some(Output::Refused)) => {
                ("failed acquire", "failed to acquire", key)
            }
            (Input::Release { key, .. }, Some(Output::Refused)) => {
                ("failed release", "failed to release", key)
            }
            (Input::Acquire { key, .. }, _) => ("acquire", "acquired", key),
            (Input::Release { key, .. }, _) => ("release", "released", key),
        };
        Phrase { verb, past, rest: shown(Some(key)) }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        show(key, state.map(|owner| format!("c{owner}")))
    }
}

/// Describes a lock, given the name of its holder.
pub(crate) fn show(key: Option<&str>, holder: Option<String>) -> String {
    let key = shown(key.or(Some("lock")));
    match holder {
        Some(holder) => format!("{key} is held by {holder}"),
        None => format!("{key} is free"),
    }
}
