//! Registers with reads and writes, by name. A register starts as `null`.

use super::{Text, shown, shown_key};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;
use rustc_hash::FxHashSet;

/// A request to a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Sets the value. Answered by [`Output::Done`].
    Write {
        /// The name of the register.
        register: Text,
        /// The new value.
        value: Text,
    },
    /// Returns the value. Answered by [`Output::Value`].
    Read {
        /// The name of the register.
        register: Text,
    },
}

impl Input {
    /// Creates a write.
    pub fn write(register: &str, value: &str) -> Self {
        Input::Write { register: register.into(), value: value.into() }
    }

    /// Creates a read.
    pub fn read(register: &str) -> Self {
        Input::Read { register: register.into() }
    }
}

/// The answer of a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The write took effect.
    Done,
    /// The value; `None` if nothing was written.
    Value(Option<Text>),
}

/// Any number of independent registers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Register;

impl Model for Register {
    type State = Option<Text>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("register", None))
    }

    fn init(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Write { value, .. }, None | Some(Output::Done)) => Next::One(Some(value.clone())),
            (Input::Read { .. }, None) => Next::One(state.clone()),
            (Input::Read { .. }, Some(Output::Value(seen))) => Next::when(seen == state, || state.clone()),
            _ => Next::Nowhere,
        }
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        let (Input::Write { register, .. } | Input::Read { register }) = input;
        Some(register)
    }

    fn read_only(&self, input: &Input, _: Option<&Output>) -> bool {
        matches!(input, Input::Read { .. })
    }

    fn settles(&self, _: &Input, _: &Output) -> bool {
        true
    }

    /// A write of unknown outcome is needed only if a reply shows its value. If none does, no read can stand between it
    /// and the next write.
    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let read: FxHashSet<&Text> = others
            .iter()
            .filter_map(|(_, output)| match output {
                Some(Output::Value(value)) => value.as_ref(),
                _ => None,
            })
            .collect();
        let needed = |input: &&Input| matches!(input, Input::Write { value, .. } if read.contains(value));
        unknown.iter().map(needed).collect()
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Write { value, .. }, None | Some(Output::Done)) => Role::Write(Some(value)),
            (Input::Read { .. }, None) => Role::Look,
            (Input::Read { .. }, Some(Output::Value(seen))) => Role::Read(seen.as_deref()),
            _ => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Input::Write { register, value } => {
                let rest = format!("{} = {}", shown_key(register), shown(Some(value)));
                Phrase { verb: "write", past: "wrote", rest }
            }
            Input::Read { register } => {
                let seen = match output {
                    Some(Output::Value(value)) => format!(" = {}", shown(value.as_ref())),
                    _ => String::new(),
                };
                Phrase { verb: "read", past: "read", rest: format!("{}{seen}", shown_key(register)) }
            }
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        format!("{} = {}", shown_key(key.unwrap_or("register")), shown(state.as_ref()))
    }
}
