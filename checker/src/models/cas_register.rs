//! Registers with compare-and-set, by name. A register starts as `null`. A compare-and-set that finds another
//! value than the expected one fails and changes nothing.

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
    /// Sets the value if it is `from`. Answered by [`Output::Swapped`].
    Cas {
        /// The name of the register.
        register: Text,
        /// The expected value; `None`: never written.
        from: Option<Text>,
        /// The new value.
        value: Text,
    },
}

impl Input {
    /// Returns the name of the register.
    pub fn register(&self) -> &Text {
        match self {
            Input::Write { register, .. } | Input::Read { register } | Input::Cas { register, .. } => {
                register
            }
        }
    }
}

/// The answer of a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The write took effect.
    Done,
    /// The value; `None` if nothing was written.
    Value(Option<Text>),
    /// Whether the value was the expected one and was replaced.
    Swapped(bool),
}

/// Any number of independent registers.
#[derive(Clone, Copy, Debug, Default)]
pub struct CasRegister;

impl Model for CasRegister {
    type State = Option<Text>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("cas-register", None))
    }

    fn init(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Write { value, .. }, None | Some(Output::Done)) => Next::One(Some(value.clone())),
            (Input::Read { .. }, None) => Next::One(state.clone()),
            (Input::Read { .. }, Some(Output::Value(seen))) => Next::when(seen == state, || state.clone()),
            (Input::Cas { from, value, .. }, None | Some(Output::Swapped(true))) => {
                Next::when(from == state, || Some(value.clone()))
            }
            (Input::Cas { from, .. }, Some(Output::Swapped(false))) => {
                Next::when(from != state, || state.clone())
            }
            _ => Next::Nowhere,
        }
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        Some(input.register())
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        matches!(input, Input::Read { .. }) || matches!(output, Some(Output::Swapped(false)))
    }

    fn settles(&self, _: &Input, output: &Output) -> bool {
        !matches!(output, Output::Swapped(false))
    }

    /// An operation whose value no reply shows is not needed, unless a compare-and-set failed: that shows
    /// that the value differed, and any write may be the reason.
    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let (failed, found) = (failed(others), found(others));
        let needed = |input: &&Input| match input {
            Input::Write { value, .. } | Input::Cas { value, .. } => failed || found.contains(value),
            Input::Read { .. } => false,
        };
        unknown.iter().map(needed).collect()
    }

    /// Operations whose value some reply shows. Others may still be the reason why a compare-and-set failed.
    fn likely(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Option<Vec<bool>> {
        let found = failed(others).then(|| found(others))?;
        let likely = |input: &&Input| match input {
            Input::Write { value, .. } | Input::Cas { value, .. } => found.contains(value),
            Input::Read { .. } => false,
        };
        Some(unknown.iter().map(likely).collect())
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Write { value, .. }, None | Some(Output::Done)) => Role::Write(Some(value)),
            (Input::Read { .. }, None) => Role::Look,
            (Input::Read { .. }, Some(Output::Value(seen))) => Role::Read(seen.as_deref()),
            (Input::Cas { from, value, .. }, None | Some(Output::Swapped(true))) => {
                Role::Swap { from: from.as_deref(), to: Some(value) }
            }
            (Input::Cas { from, .. }, Some(Output::Swapped(false))) => {
                Role::NotSwapped { from: from.as_deref() }
            }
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
            Input::Cas { register, from, value } => {
                let register = shown(Some(register));
                let swap = format!("key {register} from {} to {}", shown(from.as_ref()), shown(Some(value)));
                match output {
                    Some(Output::Swapped(false)) => {
                        Phrase { verb: "failed swap", past: "failed to swap", rest: swap }
                    }
                    _ => Phrase { verb: "swap", past: "swapped", rest: swap },
                }
            }
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        format!("{} = {}", shown_key(key.unwrap_or("register")), shown(state.as_ref()))
    }
}

/// Returns whether a compare-and-set failed.
fn failed(others: &[Seen<'_, CasRegister>]) -> bool {
    others.iter().any(|(_, output)| *output == Some(&Output::Swapped(false)))
}

/// Returns the values that were read, or expected by a compare-and-set.
fn found<'a>(others: &[Seen<'a, CasRegister>]) -> FxHashSet<&'a Text> {
    let found = others.iter().filter_map(|(input, output)| match (input, output) {
        (_, Some(Output::Value(seen))) => seen.as_ref(),
        (Input::Cas { from, .. }, _) => from.as_ref(),
        _ => None,
    });
    found.collect()
}
