//! Keeps values of different types apart, although models know texts only.
//!
//! `4` and `"4"` have one spelling. The type that comes first in the file keeps it, and the other is marked:
//! `4(string)`. So a history that keeps to its types has no marks, and no table of its values is needed.

use crate::format::edn::Value;
use crate::format::value::Value as Field;
use crate::format::{Format, Options};
use crate::sort::CollectByInsert;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    String,
    Number,
    /// A whole number that is written as `4.0`.
    Decimal,
    Keyword,
    Boolean,
    Symbol,
    Collection,
    Tagged,
}

impl Type {
    const NAMES: [&str; 8] =
        ["string", "number", "decimal", "keyword", "boolean", "symbol", "collection", "tagged"];

    fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Returns the type that a string would have without its quotes.
    fn of_spelling(text: &str) -> Self {
        match text.as_bytes() {
            [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..] => Type::Number,
            [b':', ..] => Type::Keyword,
            b"true" | b"false" => Type::Boolean,
            [b'[' | b'{', ..] => Type::Collection,
            _ => Type::Symbol,
        }
    }
}

/// The first value of a spelling.
#[derive(Clone)]
struct First {
    of: Type,
    shown: String,
    line: u64,
}

/// The types of the values, or of the keys, of one file.
pub(crate) struct Types {
    /// `values` or `keys`.
    what: &'static str,
    is_loose: bool,
    /// Whether `4.0` is another value than `4`. JSON has one type of number.
    has_decimals: bool,
    /// By the type of the spelling.
    first: [Option<First>; Type::NAMES.len()],
    /// Names the first two types that have the same spellings.
    remark: Option<String>,
}

impl Types {
    pub(crate) fn new(what: &'static str, format: Format, options: &Options) -> Self {
        let has_decimals = matches!(format, Format::Edn | Format::Log);
        Self { what, is_loose: options.loose_types, has_decimals, first: Default::default(), remark: None }
    }

    /// Makes all types alike.
    pub(crate) fn loose(self) -> Self {
        Self { is_loose: true, ..self }
    }

    pub(crate) fn into_remark(self) -> Option<String> {
        self.remark
    }

    /// Returns the type of a value; `None` for `nil`.
    fn of(&self, value: &Value) -> Option<Type> {
        Some(match value {
            Value::Nil => return None,
            Value::Text(_) => Type::String,
            Value::Number(text) if self.has_decimals && text.contains(['.', 'e', 'E', 'M']) => {
                if value.whole().is_some() { Type::Decimal } else { Type::Number }
            }
            Value::Int(_) | Value::Number(_) => Type::Number,
            Value::Keyword(_) => Type::Keyword,
            Value::Bool(_) => Type::Boolean,
            Value::Symbol(_) => Type::Symbol,
            Value::List(_) | Value::Set(_) | Value::Map(_) => Type::Collection,
            Value::Tagged(_, inner) => match self.of(inner)? {
                Type::Collection => Type::Collection,
                _ => Type::Tagged,
            },
        })
    }

    /// Whether two values of one spelling are the same.
    pub(crate) fn agree(&self, one: &Value, other: &Value) -> bool {
        self.is_loose || self.of(one) == self.of(other)
    }

    /// Returns the name of the type with which a value must be marked, if it must.
    fn mark(&mut self, value: &Value, line: u64) -> Option<&'static str> {
        let of = self.of(value).filter(|_| !self.is_loose)?;
        let spelling = match value.untagged() {
            Value::Text(text) if text.ends_with(')') && is_marked(text) => return Some(of.name()),
            Value::Text(text) => Type::of_spelling(text),
            Value::Number(_) => Type::Number,
            value => self.of(value)?,
        };
        let first = &mut self.first[spelling as usize];
        if first.as_ref().is_some_and(|first| first.of == of) {
            return None;
        }
        // "1st" only begins as a number does.
        let is_numeric = |text: &str| text.bytes().all(|byte| b"0123456789+-./eEM".contains(&byte));
        if spelling == Type::Number && matches!(value.untagged(), Value::Text(text) if !is_numeric(text)) {
            return None;
        }
        let first = first.get_or_insert_with(|| First { of, shown: value.shown(), line });
        if first.of == of {
            return None;
        }
        self.remark.get_or_insert_with(|| {
            format!(
                "{} of two types are different: {} is a {} (line {}), and {} is a {name} (line {line}), shown with \
                 ({name}); --loose-types treats them alike",
                self.what,
                first.shown,
                first.of.name(),
                first.line,
                value.shown(),
                name = of.name(),
            )
        });
        Some(of.name())
    }

    /// Returns a key as text; `None` for `nil`.
    pub(crate) fn text(&mut self, value: &Value, line: u64) -> Option<String> {
        let text = value.text()?;
        Some(match self.mark(value, line) {
            Some(mark) => format!("{text}({mark})"),
            None => text,
        })
    }

    /// Returns a value that is written or read as a whole.
    pub(crate) fn element(&mut self, value: &Value, line: u64) -> Field {
        let field = match value.untagged() {
            Value::Map(entries) => {
                let entry = |(key, value): &(Value, Value)| {
                    (key.text().unwrap_or_else(|| key.to_string()), self.element(value, line))
                };
                Field::Map(entries.iter().map(entry).collect_by_insert())
            }
            Value::List(_) | Value::Set(_) => self.answer(value, line),
            _ => value.into(),
        };
        let Some(mark) = self.mark(value, line) else { return field };
        let text = field.text().or_else(|| serde_json::to_string(&field).ok()).unwrap_or_default();
        Field::Text(format!("{text}({mark})"))
    }

    /// Returns what a read returned: one value, or a list of them.
    pub(crate) fn answer(&mut self, value: &Value, line: u64) -> Field {
        match value.items() {
            Some(items) => Field::List(items.iter().map(|item| self.element(item, line)).collect()),
            None => self.element(value, line),
        }
    }

    /// Marks a key or a value of a micro-operation, or the elements of a list. Transactions keep numbers and
    /// texts apart themselves, so loose types make the string `"4"` a number.
    pub(crate) fn mark_in_place(&mut self, value: &mut Value, line: u64) {
        // Most histories have whole numbers only.
        let has_numbers =
            self.first[Type::Number as usize].as_ref().is_some_and(|first| first.of == Type::Number);
        let is_plain = |value: &Value| has_numbers && matches!(value, Value::Int(_));
        match value {
            value if is_plain(value) => {}
            Value::List(items) => {
                items
                    .iter_mut()
                    .filter(|item| !is_plain(item))
                    .for_each(|item| self.mark_in_place(item, line));
            }
            Value::Set(_) | Value::Map(_) => {}
            value if self.is_loose => value.loosen(),
            value => {
                if let Some(mark) = self.mark(value, line) {
                    *value = Value::Text(format!("{}({mark})", value.text().unwrap_or_default()));
                }
            }
        }
    }
}

/// Whether a string ends as a marked value does. It is marked, too, so that it equals no other value.
fn is_marked(text: &str) -> bool {
    let mark = text.strip_suffix(')').and_then(|text| text.rsplit_once('('));
    mark.is_some_and(|(_, name)| Type::NAMES.contains(&name))
}
