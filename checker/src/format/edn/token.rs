//! Tokens without quotes: numbers, keywords, symbols, characters; and the escapes of strings.

use super::Value;

/// Returns the value of a token; an error says what was expected instead.
pub(super) fn word(text: &str) -> Result<Value, String> {
    Ok(match text {
        "nil" | "null" => Value::Nil,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ if text.trim_start_matches(['+', '-']).starts_with(|c: char| c.is_ascii_digit()) => number(text)?,
        _ => Value::Symbol(text.to_owned()),
    })
}

fn number(text: &str) -> Result<Value, String> {
    let whole = text.strip_suffix('N').unwrap_or(text);
    if let Ok(value) = whole.parse() {
        return Ok(Value::Int(value));
    }
    if let Some(value) = radix(whole) {
        return Ok(Value::Int(value));
    }
    // Leading zeros and a plus sign do not make another number.
    let digits = whole.trim_start_matches(['+', '-']);
    if digits.bytes().all(|byte| byte.is_ascii_digit()) && whole.len() <= digits.len() + 1 {
        let sign = if whole.starts_with('-') { "-" } else { "" };
        return Ok(Value::Number(format!("{sign}{}", digits.trim_start_matches('0'))));
    }
    let decimal = text.strip_suffix(['M', 'N']).unwrap_or(text);
    let fraction =
        |(over, under): (&str, &str)| over.parse::<i128>().is_ok() && under.parse::<u128>().is_ok();
    if decimal.parse::<f64>().is_ok() || text.split_once('/').is_some_and(fraction) {
        return Ok(Value::Number(text.to_owned()));
    }
    Err(format!("a number; it is {text:.40}"))
}

/// Returns an integer in another base, as Clojure writes it: `0x1f`, `2r101`.
fn radix(text: &str) -> Option<i64> {
    let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
    let hexadecimal = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X"));
    let (base, digits) = match hexadecimal {
        Some(digits) => (16, digits),
        None => digits.split_once('r').and_then(|(base, digits)| Some((base.parse().ok()?, digits)))?,
    };
    let is_valid = (2..=36).contains(&base) && digits.starts_with(|c: char| c.is_digit(base));
    is_valid.then(|| i64::from_str_radix(&format!("{sign}{digits}"), base).ok())?
}

/// Returns the whole number that a token of another form spells exactly: `15.0`, `1.5e1`, `3M`, many digits.
pub(super) fn whole(text: &str) -> Option<i128> {
    /// Up to here every whole number is a floating-point number.
    const EXACT: f64 = 9_007_199_254_740_992.0;
    let text = text.strip_suffix(['M', 'N']).unwrap_or(text);
    if let Ok(whole) = text.parse() {
        return Some(whole);
    }
    // Floating point would round a long fraction away.
    if !text.contains(['e', 'E']) && !text.trim_end_matches('0').ends_with('.') {
        return None;
    }
    let number: f64 = text.parse().ok()?;
    (number.fract() == 0.0 && number.abs() < EXACT).then_some(number as i128)
}

/// Returns the character after a backslash outside a string: `\a`, `\newline`, `\u0041`.
pub(super) fn character(text: &str) -> Result<Value, String> {
    let mut chars = text.chars();
    let c = match (chars.next(), chars.as_str()) {
        (Some(c), "") => c,
        _ => match text {
            "newline" => '\n',
            "space" => ' ',
            "tab" => '\t',
            "return" => '\r',
            "backspace" => '\u{8}',
            "formfeed" => '\u{c}',
            _ => text
                .strip_prefix('u')
                .and_then(|hex| u32::from_str_radix(hex, 16).ok())
                .and_then(char::from_u32)
                .ok_or_else(|| format!("a character; it is \\{text:.40}"))?,
        },
    };
    Ok(Value::Text(c.to_string()))
}

/// Returns the character of an escape in a string; `None` for `u` and for what is no escape.
pub(super) fn escape(byte: u8) -> Option<char> {
    Some(match byte {
        b'"' | b'\\' | b'/' | b'\'' => char::from(byte),
        b'n' => '\n',
        b't' => '\t',
        b'r' => '\r',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        _ => return None,
    })
}
