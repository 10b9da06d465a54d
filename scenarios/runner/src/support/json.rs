//! Helpers for JSON and the fields of stored files.

use serde::Serialize;
use serde::de::{DeserializeOwned, Error};

const INDENT: &str = "  ";

/// Parses JSON from bytes. Use it instead of `serde_json::from_slice` to save build time: serde_json compiles one
/// parser per type for strings and another for bytes, and this function needs only the first.
pub fn from_bytes<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    serde_json::from_str(str::from_utf8(json).map_err(serde_json::Error::custom)?)
}

/// Serializes a value as indented JSON with a final line break.
///
/// It indents the compact text to save build time. `serde_json::to_string_pretty` gives the same layout, but
/// instantiates every `Serialize` implementation a second time.
pub fn pretty(value: &impl Serialize) -> serde_json::Result<String> {
    serde_json::to_string(value).map(|compact| indented(&compact))
}

/// Adds line breaks and indentation to JSON that has none.
pub(super) fn indented(compact: &str) -> String {
    let mut text = String::with_capacity(2 * compact.len());
    let mut line_break = "\n".to_owned();
    let mut is_in_string = false;
    let mut chars = compact.chars().peekable();
    while let Some(c) = chars.next() {
        if !is_in_string && matches!(c, '}' | ']') {
            line_break.truncate(line_break.len() - INDENT.len());
            text += &line_break;
        }
        text.push(c);
        match c {
            '"' => is_in_string = !is_in_string,
            '\\' => text.extend(chars.next()),
            _ if is_in_string => {}
            '{' | '[' if matches!(chars.peek(), Some('}' | ']')) => text.extend(chars.next()),
            '{' | '[' => {
                line_break += INDENT;
                text += &line_break;
            }
            ',' => text += &line_break,
            ':' => text.push(' '),
            _ => {}
        }
    }
    text + "\n"
}

/// Returns whether a field can be left out.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Stores a duration as a number of nanoseconds.
pub(crate) mod nanos {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(duration: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(duration.as_nanos() as u64)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_nanos)
    }
}

/// Stores 64 bits as a hexadecimal string: many JSON tools round numbers above 2^53.
pub(crate) mod bits {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bits: &u64, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&format_args!("{bits:x}"))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        u64::from_str_radix(&String::deserialize(from)?, 16).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn pretty_text_is_that_of_serde_json() {
        let nested = json!({"a:{": [[], {}, [{"b": null}], 0.1, u64::MAX], "\\": "\"],\n\\", "é": ""});
        for value in [nested, json!([]), json!("}"), json!(1)] {
            assert_eq!(super::pretty(&value).unwrap(), format!("{value:#}\n"));
        }
    }
}
