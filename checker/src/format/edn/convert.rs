//! Values in other forms: one spelling for equal values, and JSON.

use super::Value;
use std::borrow::Cow;
use std::fmt::Write;

impl Value {
    /// Returns the value with its maps and sets in order, so that equal values are spelled alike.
    pub(crate) fn sorted(&self) -> Value {
        match self {
            Value::List(items) => Value::List(items.iter().map(Value::sorted).collect()),
            Value::Set(items) => {
                let mut items: Vec<Value> = items.iter().map(Value::sorted).collect();
                items.sort_by_cached_key(Value::to_string);
                Value::Set(items)
            }
            Value::Map(entries) => {
                let mut entries: Vec<_> =
                    entries.iter().map(|(key, value)| (key.sorted(), value.sorted())).collect();
                entries.sort_by_cached_key(|(key, _)| key.to_string());
                Value::Map(entries)
            }
            Value::Tagged(tag, value) => Value::Tagged(tag.clone(), Box::new(value.sorted())),
            value => value.clone(),
        }
    }

    /// Replaces each value that is no collection.
    fn replace(&mut self, with: &impl Fn(&Value) -> Option<Value>) {
        match self {
            Value::List(items) | Value::Set(items) => items.iter_mut().for_each(|item| item.replace(with)),
            Value::Map(entries) => entries.iter_mut().for_each(|(_, value)| value.replace(with)),
            value => {
                if let Some(other) = with(value) {
                    *value = other;
                }
            }
        }
    }

    /// Gives all values of one spelling one type: `"4"` and `4.0` become `4`, and `true` becomes `"true"`.
    pub(crate) fn loosen(&mut self) {
        self.replace(&|value| match value.untagged() {
            Value::List(_) | Value::Set(_) | Value::Map(_) => None,
            _ if matches!(value, Value::Int(_)) => None,
            _ => value.text().map(|text| match text.parse::<i64>() {
                Ok(number) if number.to_string() == text => Value::Int(number),
                _ => Value::Text(text),
            }),
        });
    }

    /// Makes `4.0` the number `4`, which it is in JSON.
    pub(crate) fn unify_numbers(&mut self) {
        self.replace(&|value| value.whole().and_then(|whole| whole.try_into().ok()).map(Value::Int));
    }

    /// Returns the value as one line of JSON, the same for equal values. Keywords become strings without their
    /// colon, sets become arrays, and tags are left out.
    pub fn to_json(&self) -> String {
        let mut text = String::with_capacity(64);
        self.write_json(&mut text);
        text
    }

    fn write_json(&self, to: &mut String) {
        match self {
            Value::Nil => to.push_str("null"),
            Value::Bool(flag) => _ = write!(to, "{flag}"),
            Value::Int(number) => _ = write!(to, "{number}"),
            Value::Number(text) => {
                let digits = text.trim_end_matches(['M', 'N']);
                let is_json = serde_json::from_str::<serde_json::Number>(digits).is_ok();
                if is_json { to.push_str(digits) } else { write_string(text, to) }
            }
            Value::Text(text) | Value::Keyword(text) | Value::Symbol(text) => write_string(text, to),
            Value::Set(_) => Value::List(self.sorted().items().unwrap_or_default().to_vec()).write_json(to),
            Value::List(items) => {
                to.push('[');
                for (at, item) in items.iter().enumerate() {
                    to.push_str(if at == 0 { "" } else { "," });
                    item.write_json(to);
                }
                to.push(']');
            }
            Value::Map(entries) => {
                let mut entries = Vec::from_iter(entries.iter().map(|(key, value)| match key.name() {
                    Some(name) => (Cow::Borrowed(name), value),
                    None => (Cow::Owned(key.sorted().spelled().into_owned()), value),
                }));
                entries.sort_unstable_by(|one, other| one.0.cmp(&other.0));
                to.push('{');
                for (at, (key, value)) in entries.iter().enumerate() {
                    to.push_str(if at == 0 { "" } else { "," });
                    write_string(key, to);
                    to.push(':');
                    value.write_json(to);
                }
                to.push('}');
            }
            Value::Tagged(_, value) => value.write_json(to),
        }
    }
}

fn write_string(text: &str, to: &mut String) {
    if text.bytes().any(|byte| matches!(byte, ..b' ' | b'"' | b'\\')) {
        _ = write!(to, "{}", serde_json::Value::from(text));
    } else {
        to.extend(["\"", text, "\""]);
    }
}

impl From<&serde_json::Value> for Value {
    fn from(json: &serde_json::Value) -> Self {
        use serde_json::Value as Json;
        match json {
            Json::Null => Value::Nil,
            Json::Bool(value) => Value::Bool(*value),
            Json::Number(number) => {
                number.as_i64().map_or_else(|| Value::Number(number.to_string()), Value::Int)
            }
            Json::String(text) => Value::Text(text.clone()),
            Json::Array(items) => Value::List(items.iter().map(Value::from).collect()),
            Json::Object(entries) => Value::Map(
                entries.iter().map(|(key, value)| (Value::Text(key.clone()), value.into())).collect(),
            ),
        }
    }
}
