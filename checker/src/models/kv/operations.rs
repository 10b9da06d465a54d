//! Requests to the map and its answers.

use crate::model::Phrase;
use crate::models::{Text, shown, shown_key};

/// A request to the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Sets the value of the key. Answered by [`Output::Done`].
    Put {
        /// The key.
        key: Text,
        /// The new value.
        value: Text,
    },
    /// Returns the value. Answered by [`Output::Value`].
    Get {
        /// The key.
        key: Text,
    },
    /// Adds `value` to the end of the key's value. Answered by [`Output::Done`], or by [`Output::Value`] with
    /// the previous value.
    Append {
        /// The key.
        key: Text,
        /// The text to add.
        value: Text,
    },
    /// Sets the value of the key if it is `from`. Answered by [`Output::Swapped`].
    Cas {
        /// The key.
        key: Text,
        /// The expected value; `None`: the key must be missing.
        from: Option<Text>,
        /// The new value.
        value: Text,
    },
    /// Removes the key, if it is there. Answered by [`Output::Done`].
    Delete {
        /// The key.
        key: Text,
    },
}

impl Input {
    /// Creates a put.
    pub fn put(key: &str, value: &str) -> Self {
        Input::Put { key: key.into(), value: value.into() }
    }

    /// Creates a get.
    pub fn get(key: &str) -> Self {
        Input::Get { key: key.into() }
    }

    /// Creates an append.
    pub fn append(key: &str, value: &str) -> Self {
        Input::Append { key: key.into(), value: value.into() }
    }

    /// Creates a compare-and-set.
    pub fn cas(key: &str, from: Option<&str>, value: &str) -> Self {
        Input::Cas { key: key.into(), from: from.map(Text::from), value: value.into() }
    }

    /// Creates a deletion.
    pub fn delete(key: &str) -> Self {
        Input::Delete { key: key.into() }
    }

    /// Returns the key.
    pub fn key(&self) -> &Text {
        match self {
            Input::Put { key, .. }
            | Input::Get { key }
            | Input::Append { key, .. }
            | Input::Cas { key, .. }
            | Input::Delete { key } => key,
        }
    }
}

/// The answer of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The operation took effect.
    Done,
    /// The value; for an append, the previous one. `None`: the key is missing.
    Value(Option<Text>),
    /// Whether the value was the expected one and was replaced.
    Swapped(bool),
}

impl Output {
    /// Creates the answer to a get; `None` for a missing key.
    pub fn value(value: Option<&str>) -> Self {
        Output::Value(value.map(Text::from))
    }
}

/// Describes an operation; see [`Model::describe`](crate::Model::describe).
pub(super) fn describe(input: &Input, output: Option<&Output>) -> Phrase {
    let seen = match output {
        Some(Output::Value(value)) => Some(shown(value.as_ref())),
        _ => None,
    };
    let key = shown_key(input.key());
    match input {
        Input::Put { value, .. } => {
            Phrase { verb: "put", past: "put", rest: format!("{key} = {}", shown(Some(value))) }
        }
        Input::Get { .. } => {
            let seen = seen.map_or_else(String::new, |seen| format!(" = {seen}"));
            Phrase { verb: "read", past: "read", rest: format!("{key}{seen}") }
        }
        Input::Append { value, .. } => {
            let seen = seen.map_or_else(String::new, |seen| format!(" (was {seen})"));
            Phrase {
                verb: "append",
                past: "appended",
                rest: format!("{key} += {}{seen}", shown(Some(value))),
            }
        }
        Input::Cas { from, value, .. } => {
            let key = shown(Some(input.key()));
            let rest = format!("key {key} from {} to {}", shown(from.as_ref()), shown(Some(value)));
            match output {
                Some(Output::Swapped(false)) => Phrase { verb: "failed swap", past: "failed to swap", rest },
                _ => Phrase { verb: "swap", past: "swapped", rest },
            }
        }
        Input::Delete { .. } => Phrase { verb: "delete", past: "deleted", rest: key },
    }
}
