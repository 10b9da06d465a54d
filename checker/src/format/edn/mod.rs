//! Extensible data notation (EDN), as Clojure's tools write it, and JSON, which is so similar that one reader
//! takes both.

mod convert;
mod reader;
mod token;

pub use reader::{Dialect, Reader};

use crate::sort::Sort;
use std::borrow::Cow;
use std::fmt::{Display, Formatter, Write};

/// One datum.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// `nil`, `null`.
    Nil,
    /// `true`, `false`.
    Bool(bool),
    /// A whole number of 64 bits.
    Int(i64),
    /// Any other number, as it was written: `1.5`, `2/3`, one of more than 64 bits.
    Number(String),
    /// A string, or a character.
    Text(String),
    /// `:name`, without the colon.
    Keyword(String),
    /// A bare word.
    Symbol(String),
    /// A vector, a list or an array.
    List(Vec<Value>),
    /// `#{…}`, in the order written.
    Set(Vec<Value>),
    /// A map or an object, in the order written.
    Map(Vec<(Value, Value)>),
    /// `#tag value`.
    Tagged(String, Box<Value>),
}

impl Value {
    /// Returns the value without its tags: `#jepsen.history.Op{…}` is a map.
    pub fn untagged(&self) -> &Value {
        match self {
            Value::Tagged(_, value) => value.untagged(),
            value => value,
        }
    }

    /// Returns the name that a keyword, a symbol or a string spells.
    pub fn name(&self) -> Option<&str> {
        match self {
            Value::Keyword(name) | Value::Symbol(name) | Value::Text(name) => {
                Some(name.strip_prefix(':').unwrap_or(name))
            }
            _ => None,
        }
    }

    /// Returns a key of a map as text: its name, or the spelling of any other value.
    pub(crate) fn spelled(&self) -> Cow<'_, str> {
        let key = self.untagged();
        key.name().map_or_else(|| Cow::Owned(key.to_string()), Cow::Borrowed)
    }

    /// Returns the value of a map's key `name`, a keyword or a string.
    pub fn get(&self, name: &str) -> Option<&Value> {
        match self.untagged() {
            Value::Map(pairs) => pairs.iter().find(|(key, _)| key.name() == Some(name)).map(|(_, v)| v),
            _ => None,
        }
    }

    /// Returns the items of a list or a set.
    pub fn items(&self) -> Option<&[Value]> {
        match self.untagged() {
            Value::List(items) | Value::Set(items) => Some(items),
            _ => None,
        }
    }

    /// Returns a key or a value of a history as text; `None` for `nil`. `15`, `15.0` and `"15"` are the same.
    pub fn text(&self) -> Option<String> {
        match self.untagged() {
            Value::Nil => None,
            Value::Text(text) => Some(text.clone()),
            value => Some(match (value.whole(), value) {
                (Some(whole), _) => whole.to_string(),
                (None, Value::Number(text)) if text.contains('.') && !text.contains(['e', 'E']) => {
                    text.trim_end_matches(['0', 'M']).to_owned()
                }
                (None, value) => value.to_string(),
            }),
        }
    }

    /// Returns a whole number, also one written as `15.0` or `1.5e1`.
    pub(crate) fn whole(&self) -> Option<i128> {
        match self {
            Value::Int(number) => Some((*number).into()),
            Value::Number(text) => token::whole(text),
            _ => None,
        }
    }

    /// Returns the beginning of the value for a message.
    pub(crate) fn shown(&self) -> String {
        const LONGEST: usize = 40;
        let text = self.to_string();
        match text.char_indices().nth(LONGEST) {
            Some((at, _)) => format!("{}…", &text[..at]),
            None => text,
        }
    }
}

/// Returns a key that a map has twice. `:a` and `"a"` are the same key, and so are `1` and `"1"`.
fn duplicate_key(pairs: &[(Value, Value)]) -> Option<String> {
    // Most maps have a few names, which are quicker to compare than to sort.
    let is_new = |at: usize| {
        pairs[at].0.name().is_some_and(|name| pairs[..at].iter().all(|(key, _)| key.name() != Some(name)))
    };
    if pairs.len() <= 8 && (0..pairs.len()).all(is_new) {
        return None;
    }
    let mut keys: Vec<Cow<'_, str>> = pairs.iter().map(|(key, _)| key.spelled()).collect();
    keys.order();
    keys.windows(2).find(|keys| keys[0] == keys[1]).map(|keys| keys[0].to_string())
}

/// Writes EDN.
impl Display for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Value::Nil => f.write_str("nil"),
            Value::Bool(value) => value.fmt(f),
            Value::Int(value) => value.fmt(f),
            Value::Number(text) | Value::Symbol(text) => f.write_str(text),
            Value::Text(text) => quoted(f, text),
            Value::Keyword(name) => write!(f, ":{name}"),
            Value::List(items) => all(f, "[", items, "]"),
            Value::Set(items) => all(f, "#{", items, "}"),
            Value::Map(pairs) => {
                f.write_char('{')?;
                for (at, (key, value)) in pairs.iter().enumerate() {
                    let gap = if at == 0 { "" } else { ", " };
                    write!(f, "{gap}{key} {value}")?;
                }
                f.write_char('}')
            }
            Value::Tagged(tag, value) => write!(f, "#{tag} {value}"),
        }
    }
}

fn all(f: &mut Formatter<'_>, open: &str, items: &[Value], close: &str) -> std::fmt::Result {
    f.write_str(open)?;
    for (at, item) in items.iter().enumerate() {
        let gap = if at == 0 { "" } else { " " };
        write!(f, "{gap}{item}")?;
    }
    f.write_str(close)
}

fn quoted(f: &mut Formatter<'_>, text: &str) -> std::fmt::Result {
    f.write_char('"')?;
    for c in text.chars() {
        match c {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            '\t' => f.write_str("\\t")?,
            '\r' => f.write_str("\\r")?,
            c => f.write_char(c)?,
        }
    }
    f.write_char('"')
}
