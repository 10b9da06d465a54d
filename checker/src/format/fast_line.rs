//! A fast parser for the lines that most files consist of: flat objects of known fields, strings without
//! escapes, whole numbers that are not negative. Any other line, also one with an error, is left to the
//! general parser, which gives the same result for these.

use super::fields::Fields;
use super::value::Value;

/// Reads a line into `fields`, whose old contents are dropped. `false`: the line needs the general parser,
/// and the contents of `fields` have no meaning.
pub(super) fn read(line: &str, fields: &mut Fields) -> bool {
    let mut op = std::mem::take(&mut fields.op);
    op.clear();
    let spare = [fields.key.take(), text_of(fields.value.take()), text_of(fields.output.take())];
    *fields = Fields { op, ..Fields::default() };
    object(&mut Cursor { text: line, at: 0 }, fields, spare).is_some()
}

fn text_of(value: Option<Value>) -> Option<String> {
    match value? {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

/// Returns `None` at the first thing that needs the general parser. `spare` are strings whose allocations are
/// used again.
fn object(line: &mut Cursor<'_>, fields: &mut Fields, mut spare: [Option<String>; 3]) -> Option<()> {
    let mut owned = |text: &str| {
        let mut string = spare.iter_mut().find_map(Option::take).unwrap_or_default();
        string.clear();
        string.push_str(text);
        string
    };
    line.expect(b'{')?;
    loop {
        let name = line.string()?;
        line.expect(b':')?;
        match name {
            "client" => once(&mut fields.client, line.number()?)?,
            "call" => once(&mut fields.call, line.number()?)?,
            "return" => once(&mut fields.ret, line.number()?)?,
            "version" => once(&mut fields.version, line.number()?)?,
            "value" => once(&mut fields.value, line.value(&mut owned)?)?,
            "output" => once(&mut fields.output, line.value(&mut owned)?)?,
            "from" => once(&mut fields.from, line.value(str::to_owned)?)?,
            "ok" => once(&mut fields.ok, line.boolean()?)?,
            "op" if fields.op.is_empty() => {
                fields.op.push_str(line.string().filter(|op| !op.is_empty())?);
            }
            "key" if fields.key.is_none() => {
                fields.key = Some(owned(line.string()?));
            }
            _ => return None,
        }
        match line.next()? {
            b',' => {}
            b'}' => return line.text[line.at..].trim_ascii().is_empty().then_some(()),
            _ => return None,
        }
    }
}

fn once<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

/// Marks the quote, the backslash and the control characters. A lookup is faster than three comparisons.
static ENDS_PLAIN_TEXT: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < table.len() {
        table[byte] = matches!(byte as u8, b'"' | b'\\' | 0..0x20);
        byte += 1;
    }
    table
};

struct Cursor<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Cursor<'a> {
    fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        while bytes.get(self.at) == Some(&b' ') {
            self.at += 1;
        }
        bytes.get(self.at).copied()
    }

    fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Some(byte)
    }

    fn expect(&mut self, byte: u8) -> Option<()> {
        (self.next()? == byte).then_some(())
    }

    fn string(&mut self) -> Option<&'a str> {
        self.expect(b'"')?;
        let from = self.at;
        let rest = &self.text.as_bytes()[from..];
        let length = rest.iter().position(|byte| ENDS_PLAIN_TEXT[usize::from(*byte)])?;
        self.at += length + 1;
        // A quote is no part of another character, so the slice ends between characters.
        (rest[length] == b'"').then(|| &self.text[from..from + length])
    }

    fn number(&mut self) -> Option<u64> {
        self.peek()?;
        let rest = &self.text.as_bytes()[self.at..];
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        // Leading zeros are no JSON, and 18 digits cannot overflow.
        if !(1..=18).contains(&digits) || rest[0] == b'0' && digits > 1 {
            return None;
        }
        self.at += digits;
        Some(rest[..digits].iter().fold(0, |number, digit| number * 10 + u64::from(digit - b'0')))
    }

    fn word(&mut self, word: &str) -> Option<()> {
        self.text[self.at..].starts_with(word).then(|| self.at += word.len())
    }

    fn boolean(&mut self) -> Option<bool> {
        match self.peek()? {
            b't' => self.word("true").map(|()| true),
            _ => self.word("false").map(|()| false),
        }
    }

    fn value(&mut self, owned: impl FnOnce(&str) -> String) -> Option<Value> {
        match self.peek()? {
            b'"' => self.string().map(|text| Value::Text(owned(text))),
            b'n' => self.word("null").map(|()| Value::Null),
            _ => i64::try_from(self.number()?).ok().map(Value::Number),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::read;
    use crate::format::edn::{Dialect, Reader};
    use crate::format::fields::Fields;
    use crate::format::object;
    use proptest::prelude::*;

    /// Whether the fast parser takes the line. The general one must agree with it.
    fn is_fast(line: &str) -> bool {
        let mut fields =
            Fields { op: "old".into(), key: Some("old".into()), ok: Some(true), ..Fields::default() };
        let is_fast = read(line, &mut fields);
        if is_fast {
            let (_, value) = Reader::of_text(line, Dialect::Json).next().unwrap().unwrap();
            assert_eq!(object::fields(&value, &[]), Ok((fields.clone(), None)), "{line}");
            assert_eq!(serde_json::from_str::<Fields>(line).ok(), Some(fields), "{line}");
        }
        is_fast
    }

    #[test]
    fn usual_lines_are_fast() {
        for line in [
            r#"{"client":0,"op":"put","key":"k","value":"1","call":137646,"return":716629}"#,
            r#"{"client": 1, "op": "get", "key": "ä", "output": null, "call": 0} "#,
            r#"{"client":1,"op":"cas","key":"k","from":3,"value":"","ok":false,"version":7,"call":1}"#,
        ] {
            assert!(is_fast(line), "{line}");
        }
        for line in
            [r#"{"op":"a\n"}"#, r#"{"call":01}"#, r#"{"call":1.5}"#, r#"{"call":1,"call":2}"#, "{}", "{"]
        {
            assert!(!is_fast(line), "{line}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 4000, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn both_parsers_agree(
            parts in prop::collection::vec(0..26usize, 0..14),
            usual in any::<bool>(),
        ) {
            const PARTS: [&str; 26] = [
                "{", "}", ",", ":", " ", "\"", "\"key\"", "\"op\":\"get\"", "\"call\":5", "\"return\":0", "\"value\":",
                "\"output\":null", "\"from\":", "\"ok\":true", "\"client\":", "null", "true", "12", "-1", "0", "é",
                "\\u0041", "[]", "99999999999999999999", "\"x\"", "\"to\":\"y\"",
            ];
            let mut line: String = parts.iter().map(|part| PARTS[*part]).collect();
            if usual {
                let fields: Vec<&str> = parts.iter().map(|part| PARTS[*part]).filter(|part| part.contains(':')).collect();
                line = format!("{{{}}}", fields.join(",").replace("\":,", "\":7,"));
            }
            is_fast(&line);
        }
    }
}
