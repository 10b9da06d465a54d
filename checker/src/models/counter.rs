//! Counters by name. A counter starts at 0; an increment may be negative.

use super::{Text, shown_key};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;

/// A request to a counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Adds `by`. Answered by [`Output::Done`].
    Inc {
        /// The name of the counter.
        key: Text,
        /// The difference.
        by: i64,
    },
    /// Returns the sum of all increments. Answered by [`Output::Value`].
    Read {
        /// The name of the counter.
        key: Text,
    },
}

/// The answer of a counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The increment took effect.
    Done,
    /// The sum.
    Value(i64),
}

/// Any number of independent counters.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

impl Model for Counter {
    /// The sum; wide enough for any history that fits in memory.
    type State = i128;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("counter", None))
    }

    fn init(&self) -> Self::State {
        0
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Inc { by, .. }, None | Some(Output::Done)) => Next::One(state + i128::from(*by)),
            (Input::Read { .. }, None) => Next::One(*state),
            (Input::Read { .. }, Some(Output::Value(seen))) => {
                Next::when(i128::from(*seen) == *state, || *state)
            }
            _ => Next::Nowhere,
        }
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        let (Input::Inc { key, .. } | Input::Read { key }) = input;
        Some(key)
    }

    fn read_only(&self, input: &Input, _: Option<&Output>) -> bool {
        matches!(input, Input::Read { .. } | Input::Inc { by: 0, .. })
    }

    fn settles(&self, input: &Input, _: &Output) -> bool {
        matches!(input, Input::Read { .. })
    }

    /// Every increment changes what later reads return; without a read none is needed.
    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let read = others.iter().any(|(_, output)| matches!(output, Some(Output::Value(_))));
        unknown.iter().map(|input| read && matches!(input, Input::Inc { .. })).collect()
    }

    /// The reads, unless an increment is negative.
    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        let grows = others.iter().all(|(input, _)| !matches!(input, Input::Inc { by: ..0, .. }));
        others.iter().map(|(input, _)| grows && matches!(input, Input::Read { .. })).collect()
    }

    fn outgrown(&self, state: &i128, _: &Input, output: &Output) -> bool {
        matches!(output, Output::Value(seen) if *state > i128::from(*seen))
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Inc { by, .. }, None | Some(Output::Done)) => Role::Increment(*by),
            (Input::Read { .. }, None) => Role::Look,
            (Input::Read { .. }, Some(Output::Value(seen))) => Role::Count(*seen),
            _ => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match (input, output) {
            (Input::Inc { key, by }, _) => {
                Phrase { verb: "increment", past: "incremented", rest: format!("{} by {by}", shown_key(key)) }
            }
            (Input::Read { key }, Some(Output::Value(seen))) => {
                Phrase { verb: "read", past: "read", rest: format!("{} = {seen}", shown_key(key)) }
            }
            (Input::Read { key }, _) => Phrase { verb: "read", past: "read", rest: shown_key(key) },
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        format!("{} = {state}", shown_key(key.unwrap_or("counter")))
    }
}
