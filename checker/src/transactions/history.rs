//! Transactions as their clients saw them.

use crate::models::Text;
use std::fmt::{Display, Formatter};

/// A key, or a value that is written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scalar {
    /// A whole number.
    Number(i64),
    /// A text.
    Text(Text),
}

impl From<i64> for Scalar {
    fn from(number: i64) -> Self {
        Scalar::Number(number)
    }
}

impl From<&str> for Scalar {
    fn from(text: &str) -> Self {
        Scalar::Text(text.into())
    }
}

/// Writes a text without quotes where it cannot be mistaken for anything else.
impl Display for Scalar {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Scalar::Number(number) => write!(f, "{number}"),
            Scalar::Text(text) if is_plain(text) => write!(f, "{text}"),
            Scalar::Text(text) => write!(f, "{:?}", &**text),
        }
    }
}

/// Whether a text is a word, or a keyword with its colon, and neither a number nor `null`.
fn is_plain(text: &str) -> bool {
    let word = text.strip_prefix(':').unwrap_or(text);
    let mistaken = text == "null" || text.bytes().all(|byte| byte.is_ascii_digit());
    !word.is_empty() && !mistaken && word.chars().all(char::is_alphanumeric)
}

/// The value that a read saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Saw {
    /// A register that was never written, or an empty list.
    Null,
    /// The value of a register.
    Value(Scalar),
    /// The elements of a list, oldest first.
    List(Vec<Scalar>),
}

impl Saw {
    /// Returns the value as a list; `Null` is the empty one.
    pub(super) fn elements(&self) -> &[Scalar] {
        match self {
            Saw::Null => &[],
            Saw::Value(value) => std::slice::from_ref(value),
            Saw::List(elements) => elements,
        }
    }
}

/// One micro-operation. A key is a list or a register throughout a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Appends `value` to a list.
    Append {
        /// The list.
        key: Scalar,
        /// The new last element.
        value: Scalar,
    },
    /// Writes `value` to a register.
    Write {
        /// The register.
        key: Scalar,
        /// Its new value.
        value: Scalar,
    },
    /// Reads a list or a register.
    Read {
        /// The list or the register.
        key: Scalar,
        /// The value that it saw; `None` if that is unknown.
        saw: Option<Saw>,
    },
}

impl Op {
    /// Creates an append.
    pub fn append(key: impl Into<Scalar>, value: impl Into<Scalar>) -> Self {
        Op::Append { key: key.into(), value: value.into() }
    }

    /// Creates a write.
    pub fn write(key: impl Into<Scalar>, value: impl Into<Scalar>) -> Self {
        Op::Write { key: key.into(), value: value.into() }
    }

    /// Creates a read of a register that saw `value`.
    pub fn read(key: impl Into<Scalar>, value: impl Into<Scalar>) -> Self {
        Op::Read { key: key.into(), saw: Some(Saw::Value(value.into())) }
    }

    /// Creates a read of a list that saw `elements`.
    pub fn list<V: Into<Scalar>>(key: impl Into<Scalar>, elements: impl IntoIterator<Item = V>) -> Self {
        let elements = elements.into_iter().map(Into::into).collect();
        Op::Read { key: key.into(), saw: Some(Saw::List(elements)) }
    }

    /// Creates a read of a register that was never written, or of an empty list.
    pub fn null(key: impl Into<Scalar>) -> Self {
        Op::Read { key: key.into(), saw: Some(Saw::Null) }
    }

    /// Returns the key.
    pub fn key(&self) -> &Scalar {
        match self {
            Op::Append { key, .. } | Op::Write { key, .. } | Op::Read { key, .. } => key,
        }
    }

    /// Returns the value that it appends or writes.
    pub fn written(&self) -> Option<&Scalar> {
        match self {
            Op::Append { value, .. } | Op::Write { value, .. } => Some(value),
            Op::Read { .. } => None,
        }
    }
}

/// Writes a micro-operation in words: "appended 3 to x".
impl Display for Op {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(&super::describe::what(self))
    }
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// It committed.
    Ok,
    /// It aborted: it had no effect.
    Fail,
    /// Unknown. It may have committed at any time after its call; its reads are not checked.
    Unknown,
}

/// One transaction of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The client. It runs one transaction at a time.
    pub client: u64,
    /// Its micro-operations, in order.
    pub ops: Vec<Op>,
    /// Its outcome.
    pub status: Status,
    /// Time of the call in nanoseconds.
    pub call: u64,
    /// Time at which the client received the outcome, in nanoseconds. Intervals are closed, as everywhere in
    /// this crate.
    pub returned: Option<u64>,
}

impl Transaction {
    /// Creates a committed transaction.
    pub fn ok(client: u64, call: u64, returned: u64, ops: Vec<Op>) -> Self {
        Self { client, ops, status: Status::Ok, call, returned: Some(returned) }
    }

    /// Creates an aborted transaction.
    pub fn failed(client: u64, call: u64, returned: u64, ops: Vec<Op>) -> Self {
        Self { client, ops, status: Status::Fail, call, returned: Some(returned) }
    }

    /// Creates a transaction of unknown outcome.
    pub fn unknown(client: u64, call: u64, ops: Vec<Op>) -> Self {
        Self { client, ops, status: Status::Unknown, call, returned: None }
    }

    /// Returns the time at which its client knew that it had committed; `None` if it never did.
    pub(super) fn end(&self) -> Option<u64> {
        self.returned.filter(|_| self.status == Status::Ok)
    }
}
