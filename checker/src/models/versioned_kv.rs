//! A map with versioned puts: the KV server of MIT 6.5840 since 2025.
//!
//! A put names the version that it replaces: version 0 creates a missing key at version 1, and a put with the
//! current version sets the value and increments the version. A put with another version has no effect; it is
//! answered `NoKey` if the key is missing and `Version` if not. `Maybe` is the answer of a client that sent a
//! put again and was answered `Version`: the first attempt may have taken effect, or not. Unlike the labs'
//! model, this one also checks the version and the error that a get returns, and it accepts `NoKey` from a
//! put to a missing key.

use super::{Text, shown, shown_key};
use crate::model::{LineFormat, Model, Next, Phrase, Seen};
use crate::role::{Answer, Role};

/// A request to the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Replaces version `version` of the key. Answered by any output but [`Output::Value`].
    Put {
        /// The key.
        key: Text,
        /// The new value.
        value: Text,
        /// The version that the key must have; 0 if it must be missing.
        version: u64,
    },
    /// Returns value and version. Answered by [`Output::Value`] or [`Output::NoKey`].
    Get {
        /// The key.
        key: Text,
    },
}

/// The answer of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The put took effect.
    Ok,
    /// The put had no effect: the key has another version.
    Version,
    /// The key is missing; a put had no effect.
    NoKey,
    /// The put may have taken effect.
    Maybe,
    /// The result of a get.
    Value {
        /// The value.
        value: Text,
        /// The version, at least 1.
        version: u64,
    },
}

/// The map. The state of a key is its value and version, or `None` if it is missing.
#[derive(Clone, Copy, Debug, Default)]
pub struct VersionedKv;

impl Model for VersionedKv {
    type State = Option<(Text, u64)>;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("versioned-kv", None))
    }

    fn init(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        let current = state.as_ref().map_or(0, |(_, version)| *version);
        match (input, output) {
            (Input::Put { value, version, .. }, output) => {
                // There is no version after the last.
                let matches = *version == current && current < u64::MAX;
                let installed = || Some((value.clone(), version + 1));
                match output {
                    None | Some(Output::Ok) => Next::when(matches, installed),
                    Some(Output::Version) => Next::when(!matches && current > 0, || state.clone()),
                    Some(Output::NoKey) => Next::when(!matches && current == 0, || state.clone()),
                    Some(Output::Maybe) if matches => Next::Any(vec![state.clone(), installed()]),
                    Some(Output::Maybe) => Next::One(state.clone()),
                    Some(Output::Value { .. }) => Next::Nowhere,
                }
            }
            (Input::Get { .. }, None) => Next::One(state.clone()),
            (Input::Get { .. }, Some(Output::Value { value, version })) => {
                Next::when(state.as_ref().is_some_and(|(v, at)| v == value && at == version), || {
                    state.clone()
                })
            }
            (Input::Get { .. }, Some(Output::NoKey)) => Next::when(state.is_none(), || None),
            (Input::Get { .. }, Some(_)) => Next::Nowhere,
        }
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        let (Input::Put { key, .. } | Input::Get { key }) = input;
        Some(key)
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        matches!(input, Input::Get { .. }) || matches!(output, Some(Output::Version | Output::NoKey))
    }

    fn settles(&self, _: &Input, output: &Output) -> bool {
        !matches!(output, Output::Version | Output::Maybe)
    }

    /// A put is not needed if no reply shows a version as high as the one that it would have made: versions
    /// only grow, so all puts that took effect after it are of unknown outcome as well, and can be taken out
    /// together with it.
    fn needed(&self, unknown: &[&Input], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let highest = others.iter().filter_map(|(input, output)| match (input, output) {
            (_, Some(Output::Value { version, .. })) => Some(*version),
            (Input::Put { version, .. }, Some(Output::Ok)) => Some(*version),
            (Input::Put { .. }, Some(Output::Version)) => Some(u64::MAX),
            _ => None,
        });
        let highest = highest.max().unwrap_or(0);
        let needed = |input: &&Input| matches!(input, Input::Put { version, .. } if *version < highest);
        unknown.iter().map(needed).collect()
    }

    /// Replies that show a version, since versions only grow.
    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        let seen = |output: &Option<&Output>| !matches!(output, None | Some(Output::Version | Output::Maybe));
        others.iter().map(|(_, output)| seen(output)).collect()
    }

    fn outgrown(&self, state: &Self::State, input: &Input, output: &Output) -> bool {
        let current = state.as_ref().map_or(0, |(_, version)| *version);
        match (input, output) {
            (Input::Put { version, .. }, Output::Ok) => current > *version,
            (_, Output::Value { version, .. }) => current > *version,
            (_, Output::NoKey) => current > 0,
            _ => false,
        }
    }

    fn role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match (input, output) {
            (Input::Put { value, version, .. }, output) => {
                let answer = match output {
                    None => Answer::Unknown,
                    Some(Output::Ok) => Answer::Ok,
                    Some(Output::Maybe) => Answer::Maybe,
                    Some(Output::Version) => Answer::Version,
                    Some(Output::NoKey) => Answer::Missing,
                    Some(Output::Value { .. }) => return Role::Other,
                };
                Role::VersionedPut { version: *version, value, answer }
            }
            (Input::Get { .. }, None) => Role::Look,
            (Input::Get { .. }, Some(Output::Value { value, version })) => {
                Role::VersionedRead(Some((value, *version)))
            }
            (Input::Get { .. }, Some(Output::NoKey)) => Role::VersionedRead(None),
            (Input::Get { .. }, Some(_)) => Role::Other,
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Input::Put { key, value, version } => {
                let rest = format!("{} = {} over version {version}", shown_key(key), shown(Some(value)));
                let (verb, past, why) = match output {
                    Some(Output::Version) => ("failed put", "failed to put", " (version)"),
                    Some(Output::NoKey) => ("failed put", "failed to put", " (no key)"),
                    Some(Output::Maybe) => ("possible put", "may have put", ""),
                    _ => ("put", "put", ""),
                };
                Phrase { verb, past, rest: format!("{rest}{why}") }
            }
            Input::Get { key } => {
                let seen = match output {
                    Some(Output::Value { value, version }) => {
                        format!(" = {} at version {version}", shown(Some(value)))
                    }
                    Some(Output::NoKey) => " = no key".to_owned(),
                    _ => String::new(),
                };
                Phrase { verb: "read", past: "read", rest: format!("{}{seen}", shown_key(key)) }
            }
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        let key = shown_key(key.unwrap_or("value"));
        match state {
            Some((value, version)) => format!("{key} = {} at version {version}", shown(Some(value))),
            None => format!("{key} = no key"),
        }
    }
}
