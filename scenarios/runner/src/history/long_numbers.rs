//! Keeps every digit of the numbers in a line of JSON.
//!
//! `serde_json` rounds a number that fits neither a 64-bit integer nor a float, so two could seem equal. Its feature
//! `arbitrary_precision` would also affect the crates of users. So such a number is read as a marked string.

use serde_json::{Map, Number, Value};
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
        if matches!(first, b'-' | b'0'..=b'9')
            && let Some(number) = str::from_utf8(&rest[..length]).ok().and_then(respelled)
        {
            marked.extend_from_slice(&line[copied..at]);
            let json = if fits_64_bits(&number) { number } else { format!("\"{LONG_NUMBER}{number}\"") };
            marked.extend(json.bytes());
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

fn fits_64_bits(number: &str) -> bool {
    number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok()
}

/// Returns the canonical text of a number, or `None` if `serde_json` already yields it. This is needed because the
/// checker compares most numbers as text, and programs print the same float in many ways.
fn respelled(number: &str) -> Option<String> {
    /// The most significant digits that a program needs to print a float.
    const FLOAT_DIGITS: usize = 17;
    /// From this magnitude on, the checker does not treat a float as equal to the integer with the same value.
    const LARGE: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    if fits_64_bits(number) {
        return None;
    }
    let float: f64 = number.parse().ok()?;
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole.trim_start_matches('-'), fraction].concat();
    let digits = all.trim_matches('0');
    if digits.len() > FLOAT_DIGITS || !number.contains(['.', 'e', 'E']) {
        let zeros = all.len() - all.trim_end_matches('0').len();
        let exponent = isize::from(exponent.parse::<i16>().ok()?) + zeros as isize - fraction.len() as isize;
        let sign = if number.starts_with('-') { "-" } else { "" };
        return Some(format!("{sign}{}", without_exponent(digits, exponent)));
    }
    let nearest = Number::from_f64(float)?;
    if float.abs() >= LARGE {
        return Some(float.to_string());
    }
    // `serde_json` may miss the nearest float by one bit, depending on the spelling.
    (number.parse::<Number>().ok()? != nearest).then(|| nearest.to_string())
}

/// Writes `digits` times ten to the power of `exponent` as a decimal number.
fn without_exponent(digits: &str, exponent: isize) -> String {
    let places = exponent.unsigned_abs();
    if exponent >= 0 {
        return format!("{digits}{}", "0".repeat(places));
    }
    let padded = "0".repeat((places + 1).saturating_sub(digits.len())) + digits;
    let (whole, fraction) = padded.split_at(padded.len() - places);
    format!("{whole}.{fraction}")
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
    fn a_number_has_one_spelling() {
        let read =
            |number: &str| to_edn(&read_fields(format!(r#"{{"a":{number}}}"#).as_bytes()).unwrap()["a"]);
        for (one, other) in [
            ("1.2345678901234567e-05", "0.000012345678901234567"),
            ("0.1", "0.10000000000000001"),
            ("1e21", "1000000000000000000000"),
            ("-1.0000000000000000010", "-10.00000000000000001E-1"),
        ] {
            assert_eq!(read(one), read(other));
        }
        assert_ne!(read("0.3"), read("0.30000000000000004"));
    }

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
