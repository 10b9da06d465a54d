//! Messages, as nodes print and read them.

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value, json};
use stormglass_checker::format::edn::Value as Edn;
use stormglass_harness::internal::history::line::{read_fields, to_edn};
use stormglass_harness::internal::printable;
use stormglass_sim::net::rpc;

/// The most characters of a line that an error quotes.
const QUOTED: usize = 400;

/// A message. Its line is passed on as it was printed, so that no number loses digits.
#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: Value,
    pub(super) line: String,
    has_id: bool,
}

impl Message {
    pub(super) fn new(src: &str, dest: &str, body: Value) -> Message {
        let line = format!(r#"{{"src":{},"dest":{},"body":{body}}}"#, json!(src), json!(dest));
        Message { src: src.into(), dest: dest.into(), body, line, has_id: false }
    }

    /// Reads a line. The error says what was expected.
    pub(super) fn parse(line: &[u8]) -> Result<Message, String> {
        let line = str::from_utf8(line).map_err(|_| "expected text in UTF-8".to_owned())?;
        if line.starts_with('\u{feff}') {
            return Err("expected JSON without a byte order mark".into());
        }
        let mut fields: Map<String, Value> = serde_json::from_str(line).map_err(|error| {
            format!("expected one JSON object per line ({error}). Other output belongs on standard error")
        })?;
        let mut name = |key: &str| match fields.remove(key) {
            Some(Value::String(name)) => Ok(name),
            _ => Err(format!("expected \"{key}\" with the name of a node, as a string")),
        };
        let (src, dest) = (name("src")?, name("dest")?);
        let body =
            fields.remove("body").filter(Value::is_object).ok_or("expected \"body\" with an object")?;
        let has_id = fields.remove("id").is_some();
        match fields.keys().next() {
            Some(key) => {
                Err(format!("expected only \"src\", \"dest\" and \"body\"; {key:?} belongs into the body"))
            }
            None => Ok(Message { src, dest, body, line: line.trim().to_owned(), has_id }),
        }
    }

    /// Returns the message with a number, unless its sender has kept that of an earlier one.
    pub(super) fn numbered(self, id: u64) -> Message {
        if self.has_id {
            return self;
        }
        Message { line: format!("{{\"id\":{id},{}", &self.line[1..]), has_id: true, ..self }
    }

    pub(super) fn kind(&self) -> &str {
        self.body["type"].as_str().unwrap_or_default()
    }

    pub(super) fn involves_client(&self) -> bool {
        self.src.starts_with('c') || self.dest.starts_with('c')
    }

    /// Returns a field of the body, with all digits of its numbers.
    pub(super) fn exact_field(&self, name: &str) -> Edn {
        let exact = read_fields(self.line.as_bytes()).ok().and_then(|mut whole| whole.remove("body"));
        to_edn(&exact.as_ref().unwrap_or(&self.body)[name])
    }
}

/// Returns a node's output for an error message: shortened, and without control characters.
pub(super) fn quoted(line: &str) -> String {
    if line.trim().is_empty() {
        return "(an empty line)".into();
    }
    let end = line.char_indices().nth(QUOTED).map(|(at, _)| at);
    printable(&end.map_or_else(|| line.to_owned(), |end| format!("{}…", &line[..end])))
}

/// A message on a simulated link. It is never answered: a reply is a message of its own.
#[derive(Deserialize)]
pub(super) struct Packet(pub(super) String);

impl rpc::Request for Packet {
    type Reply = ();
    const NAME: &'static str = "message";
}

/// Human-readable formats, as used by traces and HTML reports, get only the message body, with its
/// `type` field first. Other formats get the raw line.
impl Serialize for Packet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let message = serializer.is_human_readable().then(|| Message::parse(self.0.as_bytes()));
        let Some(Ok(Message { body: Value::Object(mut body), .. })) = message else {
            return serializer.serialize_newtype_struct("Packet", &self.0);
        };
        let mut map = serializer.serialize_map(None)?;
        for (key, value) in body.remove_entry("type").into_iter().chain(body) {
            map.serialize_entry(&key, &value)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_line_is_told_what_was_expected() {
        let cases: [(&[u8], &str); 7] = [
            (b"starting", "belongs on standard error"),
            (b"[1]", "one JSON object"),
            (b"\xff", "UTF-8"),
            ("\u{feff}{}".as_bytes(), "byte order mark"),
            (br#"{"src":null,"dest":"c1","body":{}}"#, "\"src\""),
            (br#"{"src":"n1","dest":"c1","body":"ok"}"#, "\"body\" with an object"),
            (br#"{"src":"n1","dest":"c1","body":{},"type":"x"}"#, "\"type\" belongs into the body"),
        ];
        for (line, expected) in cases {
            let error = Message::parse(line).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn long_numbers_keep_their_digits() {
        let line = concat!(
            r#" {"src":"n1","dest":"c1","body":{"a":"\"\\","id":[340282366920938463463374607431768211455,1]}}"#,
            "\r"
        );
        let message = Message::parse(line.as_bytes()).unwrap().numbered(7);
        assert!(message.line.starts_with(r#"{"id":7,"src""#) && message.line.ends_with("211455,1]}}"));
        assert_eq!(message.exact_field("id").to_json(), "[340282366920938463463374607431768211455,1]");
    }
}
