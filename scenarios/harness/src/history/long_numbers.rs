//! Keeps every digit of the numbers in a line of JSON.
//!
//! `serde_json` rounds what fits neither a 64-bit integer nor a float, so that two numbers could seem equal. Its feature
//! against that would also change the crates of users. So such a number is read as a marked string.

use serde_json::{Map, Value};
use stormglass_checker::format::edn::Value as Edn;

use crate::support::from_bytes;

/// The beginning of a string that stands for a number. Unicode reserves this character for internal use.
pub const LONG_NUMBER: char = '\u{fdd0}';

/// Parses a JSON object. Only [`to_edn`] gives its long numbers their type back.
pub fn read_fields(line: &[u8]) -> serde_json::Result<Map<String, Value>> {
    let (mut marked, mut copied, mut at) = (Vec::new(), 0, 0);
    while let Some(first) = line.get(at) {
        let rest = &line[at..];
        let length = match first {
            b'"' => string_length(rest),
            b'-' | b'0'..=b'9' => rest.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count(),
            _ => 1,
        };
        if *first != b'"' && is_long(&rest[..length]) {
            marked.extend_from_slice(&line[copied..at]);
            marked.extend(format!("\"{LONG_NUMBER}{}\"", rest[..length].escape_ascii()).bytes());
            copied = at + length;
        }
        at += length;
    }
    if marked.is_empty() {
        return from_bytes(line);
    }
    marked.extend_from_slice(&line[copied..]);
    // An error must name a column of the line as it was printed.
    from_bytes(&marked).or_else(|_| from_bytes(line))
}

/// Converts a value from [`read_fields`].
pub fn to_edn(value: &Value) -> Edn {
    match value {
        Value::String(text) if text.starts_with(LONG_NUMBER) => Edn::Number(text.replace(LONG_NUMBER, "")),
        Value::Array(items) => Edn::List(items.iter().map(to_edn).collect()),
        Value::Object(fields) => {
            Edn::Map(fields.iter().map(|(name, value)| (Edn::Text(name.clone()), to_edn(value))).collect())
        }
        other => other.into(),
    }
}

/// Returns whether a number has more digits than `serde_json` keeps.
fn is_long(number: &[u8]) -> bool {
    const EXACT_DIGITS: usize = f64::DIGITS as usize;
    if number.len() <= EXACT_DIGITS {
        return false;
    }
    let text = String::from_utf8_lossy(number);
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default().trim_start_matches(['-', '0', '.']);
    let digits = if text.contains('.') { mantissa.trim_end_matches('0') } else { mantissa };
    digits.bytes().filter(u8::is_ascii_digit).count() > EXACT_DIGITS
        && text.parse::<i64>().is_err()
        && text.parse::<u64>().is_err()
        && text.parse::<f64>().is_ok()
}

/// Returns the length of the string with which some JSON begins, with its quotes.
fn string_length(json: &[u8]) -> usize {
    let mut is_escaped = true;
    let is_end = |byte: &u8| {
        let is_end = *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_end
    };
    json.iter().position(is_end).map_or(json.len(), |at| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_keeps_its_digits_and_its_types() {
        let line = concat!(
            r#"{"a":"\"\\","b":"340282366920938463463374607431768211455","#,
            r#""c":[340282366920938463463374607431768211455,{"d":-9223372036854775809}],"#,
            r#""e":1.000000000000000001,"f":18446744073709551615,"g":100000000000000000000,"h":1.5}"#
        );
        let fields = read_fields(line.as_bytes()).unwrap();
        assert_eq!(fields["f"], u64::MAX);
        assert_eq!(to_edn(&Value::Object(fields)).to_json(), line);
    }
}
