//! First-in, first-out queues by name. A queue starts empty; a dequeue from an empty queue answers `None` and
//! does not wait.

use super::{Chain, Fifo, Text, container, shown, shown_list};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;

pub use super::container::Output;

/// A request to a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Adds `value` at the back. Answered by [`Output::Done`].
    Enqueue {
        /// The name of the queue.
        key: Text,
        /// The element.
        value: Text,
    },
    /// Takes the element at the front. Answered by [`Output::Taken`].
    Dequeue {
        /// The name of the queue.
        key: Text,
    },
}

/// Any number of independent queues.
#[derive(Clone, Copy, Debug, Default)]
pub struct Queue;

impl Model for Queue {
    type State = Fifo;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("queue", None))
    }

    fn init(&self) -> Self::State {
        Fifo::default()
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Enqueue { value, .. }, None | Some(Output::Done)) => Next::One(state.push(value.clone())),
            (Input::Dequeue { .. }, None | Some(Output::Taken(_))) => {
                let fits = match output {
                    Some(Output::Taken(seen)) => seen.as_ref() == state.first(),
                    _ => true,
                };
                Next::when(fits, || state.pop().map_or_else(|| state.clone(), |(_, rest)| rest))
            }
            _ => Next::Nowhere,
        }
    }

    fn weight(&self, _: &Self::State) -> usize {
        Chain::WEIGHT
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        let (Input::Enqueue { key, .. } | Input::Dequeue { key }) = input;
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
            Input::Enqueue { value, .. } => Some(value),
            Input::Dequeue { .. } => None,
        });
        container::needed(inserted, others.iter().map(|(_, output)| *output))
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Enqueue { value, .. }, None | Some(Output::Done)) => Role::Enqueue(value),
            (Input::Dequeue { .. }, None) => Role::Dequeue(None),
            (Input::Dequeue { .. }, Some(Output::Taken(taken))) => Role::Dequeue(Some(taken.as_deref())),
            _ => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Input::Enqueue { key, value } => {
                let rest = format!("{} to {}", shown(Some(value)), shown(Some(key)));
                Phrase { verb: "enqueue", past: "enqueued", rest }
            }
            Input::Dequeue { key } => container::removal("dequeue", "dequeued", key, output),
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        format!("{} = {}", shown(key.or(Some("queue"))), shown_list(&state.to_vec()))
    }
}
