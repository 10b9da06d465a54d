//! Replaces the values of the user's environment variables by their names in results, traces and logs.
//!
//! A program may print its token, or get it as an argument. So the front ends declare the variables that they pass on,
//! and everything that leaves a worker is masked.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{MutexGuard, PoisonError};

use stormglass_checker::Sort;

/// The words that mark the name of a variable or a file as that of a secret.
const WORDS: [&str; 14] = [
    "auth", "cred", "dsn", "key", "netrc", "npmrc", "pass", "pin", "private", "pw", "pypirc", "secret",
    "token", "url",
];

/// The length of the shortest beginning of a value that is masked where a text was cut.
const PIECE: usize = 8;

/// The length from which any part of a value is masked. Shorter ones, such as `postgres://`, occur elsewhere too.
const LONG_PART: usize = 24;

struct Secrets {
    /// The name of each value.
    names: BTreeMap<String, String>,
    /// The texts that define the stories. What they spell out is no secret, such as the password `postgres`.
    public: BTreeSet<String>,
}

fn secrets() -> MutexGuard<'static, Secrets> {
    #[expect(
        clippy::disallowed_types,
        reason = "stories are loaded and results are sent outside every world"
    )]
    static SECRETS: std::sync::Mutex<Secrets> =
        std::sync::Mutex::new(Secrets { names: BTreeMap::new(), public: BTreeSet::new() });
    SECRETS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a part of a name, such as `DB_PASSWORD` or `credentials.json`, suggests a secret.
pub(crate) fn has_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut parts = name.split(|c: char| !c.is_ascii_alphabetic());
    // Short words must be whole, or `ping` would count.
    let is_in =
        |part: &str, word: &str| if word.len() > 3 { part.contains(word) } else { part.ends_with(word) };
    parts.any(|part| WORDS.iter().any(|word| is_in(part, word)))
}

/// Returns whether the name of a file, such as `credentials.json` or `.env`, suggests a secret.
pub fn is_secret_file(name: &str) -> bool {
    has_secret_name(name) || name.split('.').any(|part| part == "env")
}

/// Returns whether a value can be told from ordinary text. Masking `debug` or `/usr/bin` would garble every report.
fn is_distinctive(name: &str, value: &str) -> bool {
    let is_word = value.chars().all(|c| c.is_ascii_lowercase() || c == '-' || c == '_');
    // `MAX_TOKENS=1000` is no secret, unlike a PIN.
    let is_number = value.chars().all(|c| c.is_ascii_digit());
    let is_amount = is_number
        && value.len() < 8
        && !["PIN", "PASS", "PW"].iter().any(|it| name.to_uppercase().contains(it));
    if has_secret_name(name) && !is_amount {
        value.len() >= if is_word { 12 } else { 4 }
    } else {
        value.len() >= 8 && !is_word && !value.starts_with('/')
    }
}

/// Declares a variable whose value the user has given.
pub fn add(name: &str, value: &str) {
    // A value of several lines, such as a key, is printed line by line.
    for line in value.lines().filter(|line| is_distinctive(name, line)) {
        secrets().names.entry(line.to_owned()).or_insert_with(|| name.to_owned());
    }
}

/// Declares a text that is shared anyway, such as a story file or a command line.
pub fn add_public(text: &str) {
    secrets().public.insert(text.to_owned());
}

/// Returns the values that are masked with their names, the longest first, since one may contain another.
fn masked_values() -> Vec<(String, String)> {
    let Secrets { names, public } = &*secrets();
    let hidden = names.iter().filter(|(value, _)| !public.iter().any(|text| text.contains(*value)));
    let mut hidden = Vec::from_iter(hidden.map(|(value, name)| (value.clone(), format!("${{{name}}}"))));
    hidden.order_by_key(|(value, _)| std::cmp::Reverse(value.len()));
    hidden
}

/// Returns the ranges of a text that show a value: all of it, a long part, or a beginning that was cut off. A short
/// value must stand alone, or it would be found in digests and other numbers.
fn occurrences(text: &str, value: &str) -> Vec<Range<usize>> {
    let (all, secret) = (text.as_bytes(), value.as_bytes());
    let mut found: Vec<Range<usize>> = Vec::new();
    for (offset, piece) in pieces(value) {
        for (at, _) in text.match_indices(piece) {
            let before =
                all[..at].iter().rev().zip(secret[..offset].iter().rev()).take_while(|(a, b)| a == b).count();
            let after = all[at..].iter().zip(&secret[offset..]).take_while(|(a, b)| a == b).count();
            let range = boundary_before(text, at - before)..boundary_before(text, at + after);
            let (left, right) = (&text[..range.start], &text[range.end..]);
            let stands_alone =
                !left.ends_with(char::is_alphanumeric) && !right.starts_with(char::is_alphanumeric);
            let is_whole = range.len() == value.len() && (value.len() >= PIECE || stands_alone);
            let is_cut = before == offset
                && ["…", "..."].iter().any(|it| right.trim_start_matches('"').starts_with(it));
            if is_whole || is_cut || range.len() >= LONG_PART {
                found.push(range);
            }
        }
    }
    found.order_by_key(|range| range.start);
    found
}

/// Returns the last boundary of a character that is not after `index`.
fn boundary_before(text: &str, index: usize) -> usize {
    (0..=index).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0)
}

/// Splits a value into the pieces that are searched for, each with its offset.
fn pieces(value: &str) -> impl Iterator<Item = (usize, &str)> {
    let starts =
        (0..=value.len().saturating_sub(PIECE)).step_by(PIECE).map(|start| boundary_before(value, start));
    starts.map(|start| (start, &value[start..boundary_before(value, start + PIECE)]))
}

fn replace<'a>(text: &'a str, values: &[(String, String)]) -> Cow<'a, str> {
    let mut text = Cow::Borrowed(text);
    for (value, name) in values {
        let (mut masked, mut end) = (String::new(), 0);
        for range in occurrences(&text, value) {
            if range.start >= end {
                masked.extend([&text[end..range.start], name]);
            }
            end = end.max(range.end);
        }
        if end > 0 {
            text = Cow::Owned(masked + &text[end..]);
        }
    }
    text
}

/// Replaces each secret value in a text by `${NAME}`.
pub fn mask(text: &str) -> Cow<'_, str> {
    replace(text, &masked_values())
}

/// Does the same as [`mask`] within the strings of JSON, which therefore stays valid.
pub(crate) fn mask_json(json: String) -> String {
    let values = masked_values();
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let occurs = |(value, _): &(String, String)| {
        pieces(value).any(|(_, piece)| json.contains(quoted(piece).trim_matches('"')))
    };
    if !values.iter().any(occurs) {
        return json;
    }
    let (mut masked, mut rest) = (String::with_capacity(json.len()), json.as_str());
    while let Some(start) = rest.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&rest[start..]).into_iter::<String>();
        let Some(Ok(text)) = strings.next() else { break };
        masked += &rest[..start];
        masked += &quoted(&replace(&text, &values));
        rest = &rest[start + strings.byte_offset()..];
    }
    masked + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_masked_unless_they_are_public_or_ordinary() {
        add("DB_PIN", "93718");
        add("ACCOUNT", "n7\"quoted\\Q");
        add("CERTIFICATE", "First-Line-77\nSecond-Line-77");
        add("RUST_LOG", "replication");
        add("POSTGRES_PASSWORD", "Example-77");
        add_public("password = 'Example-77'");
        assert_eq!(mask("93718, Second-Line-77"), "${DB_PIN}, ${CERTIFICATE}");
        assert_eq!(mask("replication Example-77"), "replication Example-77");
        let json = r#"{"at":93718,"text":"pin 93718","other":"\n7\"quoted\\Q n7\"quoted\\Q"}"#;
        assert_eq!(
            mask_json(json.to_owned()),
            r#"{"at":93718,"text":"pin ${DB_PIN}","other":"\n7\"quoted\\Q ${ACCOUNT}"}"#
        );
    }

    #[test]
    fn parts_of_long_values_are_masked_and_short_ones_only_as_words() {
        let token = "eyJhbGciOiJSUzI1NiIsImtpZCI6IjE2In0.eyJzdWIiOiJ4In0.Qé7w";
        add("JWT", token);
        add("MAX_TOKENS", "1000");
        add("CARD_PIN", "4711");
        assert_eq!(mask(&format!("got {}", &token[..30])), "got ${JWT}");
        assert_eq!(mask(&format!("{}… and …{}!", &token[..9], &token[20..])), "${JWT}… and …${JWT}!");
        assert_eq!(mask(&token[..12]), &token[..12]);
        assert_eq!(mask("1000 rows, 0xab4711cd, 4711"), "1000 rows, 0xab4711cd, ${CARD_PIN}");
    }

    #[test]
    fn names_of_secrets_are_recognised_by_their_parts() {
        for name in ["PGPASSWORD", "api_key", "APIKEY", "gha-creds-1.json", ".npmrc", "DATABASE_URL"] {
            assert!(has_secret_name(name), "{name}");
        }
        for name in ["ping.py", "keyspace.sh", "RUST_LOG", "server.py"] {
            assert!(!has_secret_name(name), "{name}");
        }
    }
}
