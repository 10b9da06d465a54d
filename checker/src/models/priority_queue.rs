//! Priority queues by name: the element with the least priority number comes out first, with ties in any
//! order. A queue starts empty; a pop from an empty queue answers `None` and does not wait.

use super::{Text, container, shown};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;

pub use super::container::Output;

/// A request to a priority queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Adds `value`. Answered by [`Output::Done`].
    Push {
        /// The name of the queue.
        key: Text,
        /// The element.
        value: Text,
        /// The least number is taken first.
        priority: i64,
    },
    /// Takes out an element of the least priority. Answered by [`Output::Taken`].
    Pop {
        /// The name of the queue.
        key: Text,
    },
}

/// Any number of independent priority queues.
#[derive(Clone, Copy, Debug, Default)]
pub struct PriorityQueue;

impl Model for PriorityQueue {
    /// The elements by priority, sorted, so that equal contents are equal states.
    type State = Vec<(i64, Text)>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("priority-queue", None))
    }

    fn init(&self) -> Self::State {
        Vec::new()
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        let least = || state.iter().take_while(|element| element.0 == state[0].0);
        let without = |at: usize| [&state[..at], &state[at + 1..]].concat();
        match (input, output) {
            (Input::Push { value, priority, .. }, None | Some(Output::Done)) => {
                let element = (*priority, value.clone());
                let (before, after) = state.split_at(state.partition_point(|other| *other < element));
                Next::One([before, &[element], after].concat())
            }
            (Input::Pop { .. }, None) if state.is_empty() => Next::One(Vec::new()),
            (Input::Pop { .. }, None) => Next::Any((0..least().count()).map(without).collect()),
            (Input::Pop { .. }, Some(Output::Taken(None))) => Next::when(state.is_empty(), Vec::new),
            (Input::Pop { .. }, Some(Output::Taken(Some(taken)))) => least()
                .position(|(_, value)| value == taken)
                .map_or(Next::Nowhere, |at| Next::One(without(at))),
            _ => Next::Nowhere,
        }
    }

    fn weight(&self, state: &Self::State) -> usize {
        size_of_val(&state[..])
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        let (Input::Push { key, .. } | Input::Pop { key }) = input;
        Some(key)
    }

    fn read_only(&self, _: &Input, output: Option<&Output>) -> bool {
        output == Some(&Output::Taken(None))
    }

    fn settles(&self, _: &Input, output: &Output) -> bool {
        *output == Output::Taken(None)
    }

    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let inserted = unknown.iter().map(|input| match input {
            Input::Push { value, .. } => Some(value),
            Input::Pop { .. } => None,
        });
        container::needed(inserted, others.iter().map(|(_, output)| *output))
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Push { value, priority, .. }, None | Some(Output::Done)) => {
                Role::Insert { value, priority: *priority }
            }
            (Input::Pop { .. }, None) => Role::TakeLeast(None),
            (Input::Pop { .. }, Some(Output::Taken(taken))) => Role::TakeLeast(Some(taken.as_deref())),
            _ => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Input::Push { key, value, priority } => {
                let rest = format!("{} to {} at {priority}", shown(Some(value)), shown(Some(key)));
                Phrase { verb: "push", past: "pushed", rest }
            }
            Input::Pop { key } => container::removal("pop", "popped", key, output),
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        let elements = state.iter().map(|(priority, value)| format!("{} at {priority}", shown(Some(value))));
        format!("{} = [{}]", shown(key.or(Some("queue"))), elements.collect::<Vec<_>>().join(", "))
    }
}
