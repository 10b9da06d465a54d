//! Stacks by name. A stack starts empty; a pop from an empty stack answers `None` and does not wait.

use super::{Chain, Text, container, shown, shown_list};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;

pub use super::container::Output;

/// A request to a stack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Puts `value` on top. Answered by [`Output::Done`].
    Push {
        /// The name of the stack.
        key: Text,
        /// The element.
        value: Text,
    },
    /// Takes the element on top. Answered by [`Output::Taken`].
    Pop {
        /// The name of the stack.
        key: Text,
    },
}

/// Any number of independent stacks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stack;

impl Model for Stack {
    /// The elements, the top last.
    type State = Chain;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("stack", None))
    }

    fn init(&self) -> Self::State {
        Chain::default()
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Push { value, .. }, None | Some(Output::Done)) => Next::One(state.push(value.clone())),
            (Input::Pop { .. }, None | Some(Output::Taken(_))) => {
                let (taken, rest) = match state.pop() {
                    Some((taken, rest)) => (Some(taken), rest),
                    None => (None, state),
                };
                let fits = match output {
                    Some(Output::Taken(seen)) => seen.as_ref() == taken,
                    _ => true,
                };
                Next::when(fits, || rest.clone())
            }
            _ => Next::Nowhere,
        }
    }

    fn weight(&self, _: &Self::State) -> usize {
        Chain::WEIGHT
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
            (Input::Push { value, .. }, None | Some(Output::Done)) => Role::Push(value),
            (Input::Pop { .. }, None) => Role::Pop(None),
            (Input::Pop { .. }, Some(Output::Taken(taken))) => Role::Pop(Some(taken.as_deref())),
            _ => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Input::Push { key, value } => {
                let rest = format!("{} to {}", shown(Some(value)), shown(Some(key)));
                Phrase { verb: "push", past: "pushed", rest }
            }
            Input::Pop { key } => container::removal("pop", "popped", key, output),
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        format!("{} = {}", shown(key.or(Some("stack"))), shown_list(&state.to_vec()))
    }
}
