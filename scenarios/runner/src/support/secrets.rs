//! Replaces the values of the user's variables and private settings by their names in results, traces and logs.
//!
//! A program may print its token, or get it as an argument. So the front ends declare the variables that they pass on,
//! `run/inputs` declares the values of private files, and everything that leaves a worker is masked.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

use stormglass_checker::Sort;

/// The words that mark the name of a variable or a file as that of a secret.
const WORDS: [&str; 14] = [
    "auth", "cred", "dsn", "key", "netrc", "npmrc", "pass", "pin", "private", "pw", "pypirc", "secret",
    "token", "url",
];

/// The endings of the names whose values are passwords. `AUTH_MODE` or `KEY` only suggest a secret.
const PASSWORDS: &str =
    "accesskey apikey pass passphrase passwd password privatekey pw secret secretkey token";

/// The values that are no secret under any name, also with a port.
const ORDINARY: &str = "0.0.0.0 127.0.0.1 false localhost none null true";

/// The length of the shortest beginning of a value that is masked where a text was cut.
const PIECE: usize = 8;

/// The length from which any part of a value is masked. Shorter ones, such as `postgres://`, occur elsewhere too.
const LONG_PART: usize = 24;

struct Secrets {
    /// The name of each value.
    names: BTreeMap<String, String>,
    /// The texts that define the stories. What they spell out is no secret, such as the password `postgres`.
    public: BTreeSet<String>,
    /// The folders in which the runs take place. A value such as `sqlite:///…` may contain one, and so does every path.
    folders: BTreeSet<String>,
}

fn secrets() -> MutexGuard<'static, Secrets> {
    #[expect(
        clippy::disallowed_types,
        reason = "stories are loaded and results are sent outside every world"
    )]
    static SECRETS: std::sync::Mutex<Secrets> = std::sync::Mutex::new(Secrets {
        names: BTreeMap::new(),
        public: BTreeSet::new(),
        folders: BTreeSet::new(),
    });
    SECRETS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a part of a name, such as `DB_PASSWORD` or `credentials.json`, suggests a secret.
pub(crate) fn has_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut parts = name.split(|c: char| !c.is_ascii_alphabetic());
    // A short word must end its part of the name, perhaps with an `s`. Otherwise `ping` would match `pin`.
    let is_in = |part: &str, word: &str| {
        if word.len() > 3 { part.contains(word) } else { part.trim_end_matches('s').ends_with(word) }
    };
    parts.any(|part| WORDS.iter().any(|word| is_in(part, word)))
}

pub(crate) fn is_password_name(name: &str) -> bool {
    let letters = name.to_ascii_lowercase().replace(|c: char| !c.is_ascii_alphabetic(), "");
    PASSWORDS.split(' ').any(|ending| letters.ends_with(ending))
}

fn is_word(value: &str) -> bool {
    value.chars().all(|c| c.is_ascii_lowercase() || c == '-' || c == '_')
}

/// Returns whether a value is an absolute path. One in 64 values in Base64 also begins with a slash.
fn is_path(value: &str) -> bool {
    let capitals = value.chars().filter(char::is_ascii_uppercase).count();
    let is_base64 = value.len() >= 16
        && value.chars().all(|c| c.is_ascii_alphanumeric() || "+/=".contains(c))
        && (value.contains(['+', '=']) || 5 * capitals >= value.len());
    value.starts_with('/') && !is_base64
}

/// Returns whether a value can be told from ordinary text. Masking `debug` or `/usr/bin` would garble every report.
fn is_distinctive(name: &str, value: &str) -> bool {
    let is_number = |text: &str| text.chars().all(|c| c.is_ascii_digit());
    let host = value.split_once(':').filter(|(_, port)| is_number(port)).map_or(value, |(host, _)| host);
    // `MAX_TOKENS=1000` is no secret, unlike a PIN.
    let is_amount =
        is_number(value) && !["PIN", "PASS", "PW"].iter().any(|it| name.to_uppercase().contains(it));
    let shortest = match (has_secret_name(name), is_word(value)) {
        (true, true) if is_password_name(name) => 8,
        (true, true) => 12,
        (true, false) if !is_amount => 4,
        (false, true) => 16,
        (false, false) if is_path(value) => return false,
        (_, false) => 8,
    };
    value.len() >= shortest && !ORDINARY.split(' ').any(|word| host.eq_ignore_ascii_case(word))
}

/// Returns the ranges of the passwords in the URLs of a text. A long user name without a password is a token.
pub(crate) fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, mark)| {
        let start = at + mark.len();
        let authority = text[start..].split(|c: char| c.is_whitespace() || "/\"'".contains(c)).next()?;
        let user = &authority[..authority.rfind('@')?];
        let offset = user.find(':').map(|colon| colon + 1).or((user.len() >= 16).then_some(0))?;
        // Braces are those of a template, or of a value that is masked already.
        let is_literal = offset < user.len() && !user[offset..].ends_with('}');
        is_literal.then_some(start + offset..start + user.len())
    })
}

/// Decodes the escapes of a part of a URL, such as `%40`.
fn percent_decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// Declares a variable whose value the user has given.
pub fn add(name: &str, value: &str) {
    add_labelled(name, name, value);
}

/// Like [`add`], but the value is shown as `${label}`.
pub(crate) fn add_labelled(name: &str, label: &str, value: &str) {
    let declare = |name: &str, label: &str, value: &str| {
        if is_distinctive(name, value) {
            secrets().names.entry(value.to_owned()).or_insert_with(|| label.to_owned());
        }
    };
    // A program may take a value apart, and print only the password in it.
    let inner = format!("{name}:password");
    // A value of several lines, such as a key, is printed line by line.
    for line in value.lines() {
        declare(name, label, line);
        if has_secret_name(name) {
            for item in line.split(',') {
                declare(name, label, item.trim());
            }
        }
        for password in url_passwords(line).map(|range| &line[range]) {
            declare(&inner, &inner, password);
            declare(&inner, &inner, &percent_decoded(password).unwrap_or_default());
        }
        let mut follows_name = false;
        for word in line.split(|c: char| c.is_whitespace() || "=;&?".contains(c)).filter(|it| !it.is_empty())
        {
            if follows_name {
                declare(&inner, &inner, word.trim_end_matches(','));
            }
            follows_name =
                is_password_name(word) || ["basic", "bearer"].contains(&&*word.to_ascii_lowercase());
        }
    }
}

/// Declares a text that is shared anyway, such as a story file or a command line.
pub fn add_public(text: &str) {
    secrets().public.insert(text.to_owned());
}

/// Declares the folder of the runs, whose path is no secret even as a part of a value.
pub(crate) fn add_folder(folder: &Path) {
    if folder.parent().is_some() {
        secrets().folders.insert(folder.display().to_string());
    }
}

/// Returns whether a part of a value is long even without the path of a declared folder.
fn is_long_part(part: &str) -> bool {
    let is_long_without = |folder: &String| {
        !folder.contains(part.trim_matches('/')) && part.replace(folder, "").len() >= LONG_PART
    };
    part.len() >= LONG_PART && secrets().folders.iter().all(is_long_without)
}

/// Returns the values that are masked in a text with their names, the longest first, since one may contain another.
fn masked_values(text: &str) -> Vec<(String, String)> {
    let Secrets { names, public, folders } = &*secrets();
    let is_hidden = |value: &str| !public.iter().chain(folders).any(|text| text.contains(value));
    let mut hidden = Vec::new();
    for (value, name) in names.iter().filter(|(value, _)| is_hidden(value)) {
        hidden.push((value.clone(), format!("${{{name}}}")));
    }
    // A story in Rust declares nothing. It also runs without a worker, and its failures must be the same there.
    if !names.is_empty() || !public.is_empty() {
        // With its delimiters, even a password that is an ordinary word can be masked.
        let passwords =
            BTreeSet::from_iter(url_passwords(text).map(|range| &text[range.start - 1..=range.end]));
        for password in passwords.into_iter().filter(|password| is_hidden(password)) {
            hidden.push((password.to_owned(), format!("{}${{password}}@", &password[..1])));
        }
    }
    hidden.order_by_key(|(value, _)| std::cmp::Reverse(value.len()));
    hidden
}

/// Returns the ranges of a text that show a value: all of it, a long part, or a beginning that was cut off. A short
/// value or a word must stand alone, or it would be found in digests, other numbers and longer words.
fn occurrences(text: &str, value: &str) -> Vec<Range<usize>> {
    let (all, secret) = (text.as_bytes(), value.as_bytes());
    let is_unmistakable = value.len() >= PIECE && !is_word(value) || value.ends_with('@');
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
            let is_whole = range.len() == value.len() && (is_unmistakable || stands_alone);
            let is_cut = before == offset
                && ["…", "..."].iter().any(|it| right.trim_start_matches('"').starts_with(it));
            if is_whole || is_cut || text.get(range.clone()).is_some_and(is_long_part) {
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
    replace(text, &masked_values(text))
}

/// Does the same as [`mask`] within the strings of JSON, which therefore stays valid.
pub fn mask_json(json: String) -> String {
    let mut values = masked_values(&json);
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let occurs = |(value, _): &(String, String)| {
        pieces(value).any(|(_, piece)| json.contains(quoted(piece).trim_matches('"')))
    };
    values.retain(occurs);
    if values.is_empty() {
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
    fn passwords_are_masked_within_values_and_in_urls() {
        add("SHOP", "postgres://app:Dummy%40Pw1@db/shop");
        add("BILLING", "host=db password=Dummy-Pw2 user=app");
        add("ADMIN_PASSWORD", "swordfish");
        add("USES_AUTH", "True");
        add("LISTEN", "127.0.0.1:80");
        add_public("url = 'amqp://guest:guest@mq'");
        assert_eq!(
            mask("Dummy%40Pw1 Dummy@Pw1 Dummy-Pw2 swordfish"),
            "${SHOP:password} ${SHOP:password} ${BILLING:password} ${ADMIN_PASSWORD}"
        );
        assert_eq!(mask("redis://:cat@db has a cat"), "redis://:${password}@db has a cat");
        assert_eq!(mask_json(r#"["a://u:cat@db"]"#.to_owned()), r#"["a://u:${password}@db"]"#);
        let ordinary = "True 127.0.0.1:80 amqp://guest:guest@mq ssh://git@host:22/a@b db://{user}:{word}@db";
        assert_eq!(mask(ordinary), ordinary);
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
