//! Describes the operations of a model program that supplies no descriptions.

use stormglass_checker::format::edn::{Dialect, Reader, Value};

use super::protocol::Encoded;

/// The number of characters up to which a value is shown unchanged.
const SHORT: usize = 80;

/// The maximum number of characters of a value, a description or a reason.
pub(super) const LONG: usize = 300;

/// Returns an operation in words, such as `put "k" 3 = true`. `key` is that of its partition.
pub(super) fn describe(operation: &Encoded, key: Option<&str>) -> String {
    let object = Reader::of_text(&format!("{{{operation}}}"), Dialect::Json).next();
    let Some(Ok((_, object))) = object else { return shorten(&operation.to_string(), LONG) };
    let given = |name| object.get(name).filter(|value| **value != Value::Nil);
    let name = given("op").and_then(Value::name).filter(|name| !name.is_empty());
    let mut words = Vec::from_iter(name.map(|name| shorten(name, SHORT)));
    words.extend(given("key").map(brief).or(key.map(|key| shorten(key, LONG))));
    words.extend(given("value").into_iter().chain(given("fields")).map(brief));
    let says_more =
        |output: &&Value| given("value").is_none_or(|value| **output != Value::Nil && *output != value);
    words.extend(object.get("output").filter(says_more).map(|output| format!("= {}", brief(output))));
    words.extend(given("output_fields").map(brief));
    words.join(" ")
}

/// Returns a value as JSON. Go writes all fields of a struct, so a long value is shown without its null
/// fields, and a very long one without any that have a zero value.
fn brief(value: &Value) -> String {
    let mut json = value.to_json();
    if json.len() > SHORT {
        json = without(value, &|field| *field == Value::Nil).to_json();
    }
    if json.len() > LONG {
        json = without(value, &is_zero).to_json();
    }
    shorten(&json, LONG)
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
        Value::Map(fields) => fields.is_empty(),
        value => matches!(value, Value::Nil | Value::Bool(false) | Value::Int(0)),
    }
}

/// Removes the unused fields at all depths, and shortens long strings so that they hide no other field.
fn without(value: &Value, is_unused: &dyn Fn(&Value) -> bool) -> Value {
    match value {
        Value::Text(text) => Value::Text(shorten(text, SHORT)),
        Value::List(items) => Value::List(items.iter().map(|item| without(item, is_unused)).collect()),
        Value::Map(fields) => {
            let fields = fields.iter().map(|(name, field)| (name.clone(), without(field, is_unused)));
            Value::Map(fields.filter(|(_, field)| !is_unused(field)).collect())
        }
        value => value.clone(),
    }
}

/// Omits the middle of a text of more than `length` characters.
pub(super) fn shorten(text: &str, length: usize) -> String {
    let count = text.chars().count();
    if count <= length {
        return text.to_owned();
    }
    text.chars().take(length / 2).chain(['…']).chain(text.chars().skip(count - length / 2)).collect()
}
