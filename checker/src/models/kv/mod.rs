//! A map from keys to texts: put, get, append, compare-and-set, delete. Keys are independent of each other.
//!
//! - `put` sets the value of a key, `delete` removes the key, `get` returns the value, or `None` if the key
//!   is missing.
//! - `append` to a missing key works as `put`. It may answer the previous value ([`Output::Value`]), as the
//!   KV server of MIT 6.5840 in 2024 does, or nothing ([`Output::Done`]).
//! - `cas` sets the value if the current one is the expected one; `None` stands for a missing key.
//!
//! The labs of MIT 6.5840 read a missing key as `""`: [`Kv::lab`] does not distinguish the two.

mod operations;
mod traces;

pub use operations::{Input, Output};

use super::{Chain, Rope, Text, shown, shown_key};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::Role;
use traces::Traces;

/// The map. [`Default`] distinguishes a missing key from an empty value.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kv {
    missing_is_empty: bool,
}

impl Kv {
    /// Creates the map of the MIT 6.5840 labs: a missing key and an empty value are the same.
    pub fn lab() -> Self {
        Self { missing_is_empty: true }
    }

    /// Returns `None` for an empty value if that is the same as a missing key.
    fn normal<'a>(&self, value: Option<&'a Text>) -> Option<&'a Text> {
        value.filter(|value| !self.missing_is_empty || !value.is_empty())
    }

    fn same(&self, state: &Option<Rope>, seen: &Option<Text>) -> bool {
        match (state, self.normal(seen.as_ref())) {
            (Some(state), Some(seen)) => *state == **seen,
            (state, seen) => state.is_none() && seen.is_none(),
        }
    }
}

impl Model for Kv {
    /// The value of one key; `None` if it is missing.
    type State = Option<Rope>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("kv", self.missing_is_empty.then(|| "--missing-is-empty".to_owned())))
    }

    fn init(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        match (input, output) {
            (Input::Put { value, .. }, None | Some(Output::Done)) => {
                Next::One(self.normal(Some(value)).map(Rope::from))
            }
            (Input::Delete { .. }, None | Some(Output::Done)) => Next::One(None),
            (Input::Get { .. }, None) => Next::One(state.clone()),
            (Input::Get { .. }, Some(Output::Value(seen))) => {
                Next::when(self.same(state, seen), || state.clone())
            }
            (Input::Append { value, .. }, output) => {
                let legal = match output {
                    None | Some(Output::Done) => true,
                    Some(Output::Value(old)) => self.same(state, old),
                    Some(Output::Swapped(_)) => false,
                };
                Next::when(legal, || match state {
                    Some(state) => Some(state.append(value)),
                    None => self.normal(Some(value)).map(Rope::from),
                })
            }
            (Input::Cas { from, value, .. }, None | Some(Output::Swapped(true))) => {
                Next::when(self.same(state, from), || self.normal(Some(value)).map(Rope::from))
            }
            (Input::Cas { from, .. }, Some(Output::Swapped(false))) => {
                Next::when(!self.same(state, from), || state.clone())
            }
            _ => Next::Nowhere,
        }
    }

    fn weight(&self, state: &Self::State) -> usize {
        if matches!(state, Some(Rope::Grown(_))) { Chain::WEIGHT } else { 0 }
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        Some(input.key())
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        matches!(input, Input::Get { .. }) || matches!(output, Some(Output::Swapped(false)))
    }

    fn settles(&self, input: &Input, output: &Output) -> bool {
        match input {
            Input::Put { .. } | Input::Get { .. } | Input::Delete { .. } => true,
            Input::Append { .. } => matches!(output, Output::Value(_)),
            Input::Cas { .. } => *output == Output::Swapped(true),
        }
    }

    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let traces = Traces::of(others);
        unknown.iter().map(|input| traces.may_show(input)).collect()
    }

    /// Operations that left a trace. Others may still be the reason why a compare-and-set failed.
    fn likely(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Option<Vec<bool>> {
        let failed = others.iter().any(|(_, output)| *output == Some(&Output::Swapped(false)));
        let traces = failed.then(|| Traces::of(others))?;
        Some(unknown.iter().map(|input| traces.shows(input)).collect())
    }

    /// The replies that show a value, if all changes are appends and puts. Without appends there is no need
    /// for bounds.
    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        let appends = others.iter().any(|(input, _)| matches!(input, Input::Append { .. }));
        let puts = others.iter().any(|(input, _)| matches!(input, Input::Put { .. }));
        let grows = appends
            && !others.iter().any(|(input, _)| matches!(input, Input::Cas { .. } | Input::Delete { .. }));
        let bounds = |(input, output): &Seen<'_, Self>| match output {
            Some(Output::Value(Some(_))) => grows && (!puts || matches!(input, Input::Get { .. })),
            Some(Output::Value(None)) => grows && !puts,
            _ => false,
        };
        others.iter().map(bounds).collect()
    }

    fn outgrown(&self, state: &Self::State, _: &Input, output: &Output) -> bool {
        let (Some(state), Output::Value(seen)) = (state, output) else { return false };
        !self.normal(seen.as_ref()).is_some_and(|seen| state.begins(seen))
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        let normal = |value: Option<&'a Text>| self.normal(value).map(|value| &**value);
        match (input, output) {
            (Input::Put { value, .. }, None | Some(Output::Done)) => Role::Write(normal(Some(value))),
            (Input::Delete { .. }, None | Some(Output::Done)) => Role::Write(None),
            (Input::Get { .. }, None) => Role::Look,
            (Input::Get { .. }, Some(Output::Value(seen))) => Role::Read(normal(seen.as_ref())),
            (Input::Append { value, .. }, None | Some(Output::Done)) => {
                Role::Append { token: value, old: None }
            }
            (Input::Append { value, .. }, Some(Output::Value(old))) => {
                Role::Append { token: value, old: Some(normal(old.as_ref())) }
            }
            (Input::Cas { from, value, .. }, None | Some(Output::Swapped(true))) => {
                Role::Swap { from: normal(from.as_ref()), to: normal(Some(value)) }
            }
            (Input::Cas { from, .. }, Some(Output::Swapped(false))) => {
                Role::NotSwapped { from: normal(from.as_ref()) }
            }
            _ => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        operations::describe(input, output)
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        format!(
            "{} = {}",
            shown_key(key.unwrap_or("value")),
            shown(state.as_ref().map(|state| Text::from(state.to_string())).as_ref())
        )
    }
}
