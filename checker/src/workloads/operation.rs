//! Operations whose meaning a workload gives them: a name, a value, and an answer.

use super::Details;
use crate::explain::escaped;
use crate::format::edn::Value;
use crate::format::events::Refusal;
use std::fmt::{Display, Formatter};

/// One operation of one client.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Operation {
    /// The client. It runs one operation at a time.
    pub client: u64,
    /// The name, such as `add` or `read`.
    pub f: String,
    /// The object, if the history has several.
    pub key: Option<Value>,
    /// The value of the call.
    pub value: Value,
    /// Time of the call in nanoseconds. Intervals are closed, as everywhere in this crate.
    pub call: u64,
    /// How it ended.
    pub outcome: Outcome,
    /// The reason why it did not succeed, if one was recorded.
    pub error: Option<Value>,
    /// Whether it was called after the faults ended and the system had time to recover.
    pub is_final: bool,
    /// The line of the file on which it begins, from 1; 0 if there is no file.
    pub line: u64,
    /// Set if it was read with [`Options::keeps_details`](crate::format::Options::keeps_details).
    pub details: Option<Box<Details>>,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It took effect.
    Ok {
        /// Time of the reply.
        at: u64,
        /// The value of the reply.
        answer: Value,
    },
    /// It did not take place.
    Failed {
        /// Time of the reply.
        at: u64,
    },
    /// It may take effect at any time after its call, or never.
    Unknown,
}

impl Operation {
    /// Creates an operation of unknown outcome.
    pub fn new(client: u64, f: impl Into<String>, value: Value, call: u64) -> Self {
        Self {
            client,
            f: f.into(),
            key: None,
            value,
            call,
            outcome: Outcome::Unknown,
            error: None,
            is_final: false,
            line: 0,
            details: None,
        }
    }

    /// Returns the operation with a reply.
    pub fn ok(self, at: u64, answer: Value) -> Self {
        Self { outcome: Outcome::Ok { at, answer }, ..self }
    }

    /// Returns the operation as one that did not take place.
    pub fn failed(self, at: u64) -> Self {
        Self { outcome: Outcome::Failed { at }, ..self }
    }

    /// Returns the answer, if it took effect.
    pub fn answer(&self) -> Option<&Value> {
        match &self.outcome {
            Outcome::Ok { answer, .. } => Some(answer),
            Outcome::Failed { .. } | Outcome::Unknown => None,
        }
    }

    /// Returns the time of the reply, also of a failure.
    pub fn returned_at(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Ok { at, .. } | Outcome::Failed { at } => Some(at),
            Outcome::Unknown => None,
        }
    }

    /// Returns whether the operation has a key and failed with Maelstrom's error for a missing key.
    pub fn found_no_key(&self) -> bool {
        self.key.is_some() && self.error.as_ref().and_then(Refusal::of) == Some(Refusal::KeyDoesNotExist)
    }

    /// Whether it did not take place.
    pub fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Failed { .. })
    }
}

/// Writes `add 3`, `read = [1 3]`, `add 4, failed`. Long values are cut.
impl Display for Operation {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let mut words = vec![if self.is_final { format!("final {}", self.f) } else { self.f.clone() }];
        words.extend(self.key.as_ref().map(|key| format!("{}:", key.shown())));
        let answer = self.answer().filter(|answer| **answer != self.value || self.f == "read");
        // The answer to micro-operations repeats them.
        let is_repeated =
            answer.is_some() && self.value.items().is_some_and(|items| items.iter().all(is_list));
        words.extend((self.value != Value::Nil && !is_repeated).then(|| brief(&self.value)));
        match answer {
            Some(Value::Nil) if self.value != Value::Nil => {}
            Some(answer) if is_repeated => words.push(brief(answer)),
            Some(answer) => words.push(format!("= {}", brief(answer))),
            None => {}
        }
        write!(f, "{}{}", escaped(&words.join(" ")), if self.has_failed() { ", failed" } else { "" })
    }
}

fn is_list(value: &Value) -> bool {
    value.items().is_some()
}

/// Returns a value without most elements of a long list.
fn brief(value: &Value) -> String {
    const MOST: usize = 10;
    const LONGEST: usize = 120;
    let text = match value.items() {
        Some(items @ [a, b, c, .., y, z]) if items.len() > MOST => {
            format!("[{a} {b} {c} … {y} {z}] ({} elements)", items.len())
        }
        _ => value.to_string(),
    };
    cut(&text, LONGEST)
}

fn cut(text: &str, longest: usize) -> String {
    match text.char_indices().nth(longest) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.to_owned(),
    }
}

/// A value as a key of a table. Values of different types differ.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Element {
    Number(i64),
    /// Any other value, in EDN.
    Other(String),
}

impl Element {
    pub(super) fn of(value: &Value) -> Self {
        match value {
            Value::Int(number) => Element::Number(*number),
            value => Element::Other(value.sorted().to_string()),
        }
    }

    /// Returns all of the value; `Display` cuts a long one.
    pub(super) fn text(&self) -> String {
        match self {
            Element::Number(number) => number.to_string(),
            Element::Other(text) => text.clone(),
        }
    }
}

impl Display for Element {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(&cut(&self.text(), 60))
    }
}
