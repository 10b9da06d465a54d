//! Removes the parts of a program's error message that differ from run to run.

/// How much of a message is compared.
#[derive(Clone, Copy)]
pub(super) struct Masking {
    /// How many characters count. It is below the limit at which lines are cut, since that cut moves with their values.
    pub(super) length: usize,
    /// Whether to keep `ALGORITHMS`, and the words within square brackets, curly brackets and temporary paths.
    keeps_constants: bool,
    /// Whether a word in single quotes stays.
    keeps_names: bool,
}

/// The fields in which services put the text of an error.
const MESSAGE_FIELDS: &str = "cause description detail err errmsg error error_description error_message errormessage message msg reason title";

/// Names that contain a digit but are constants, so they need no masking.
const ALGORITHMS: &str = "adler32 base32 base64 blake2 blake3 crc16 crc32 crc32c crc64 ipv4 ipv6 lz4 md5 sha1 sha224 sha256 sha384 sha512 utf-16 utf-8 utf16 utf8 x509 xxh3 xxh64";

/// The words of dates. Their first three letters, such as `Jan`, match too.
const CALENDAR: &str = "AM PM Monday Tuesday Wednesday Thursday Friday Saturday Sunday January February March April May June July August September October November December";

/// Returns a line of a check as ids compare it.
pub fn comparable_line(line: &str) -> String {
    Masking::CHECK.line(line)
}

/// Replaces the variable parts of a message with `#`, and shortens it to a headline.
pub fn without_values(message: &str) -> String {
    Masking::SHORT.values(message)
}

impl Masking {
    /// For the errors of programs, in which brackets enclose lists and records.
    pub(super) const MESSAGE: Self = Self { length: 1000, keeps_constants: false, keeps_names: false };
    /// For lines of an unknown format, such as the last ones of a client.
    pub(super) const OUTPUT: Self = Self { keeps_constants: true, ..Self::MESSAGE };
    /// For the lines of a check, in which a word in single quotes is more often a file's name than a random key.
    pub(super) const CHECK: Self = Self { keeps_names: true, ..Self::OUTPUT };
    /// For messages that are cut off, and for the ids in older files of known failures.
    pub(super) const SHORT: Self = Self { length: 160, ..Self::MESSAGE };

    /// Replaces the variable parts of a message with `#`: words with a digit, temporary paths, quoted
    /// words, and text in square or curly brackets. For example, `db2 lost 3, 4` becomes `# lost #`.
    ///
    /// Released ids depend on the result, so it must not change.
    pub(super) fn values(self, message: &str) -> String {
        let mut masked = String::new();
        let mut rest = message.trim();
        while let Some(first) = rest.chars().next() {
            let value = value_length(rest).filter(|length| !self.keeps(&rest[..*length]));
            let length = value.unwrap_or_else(|| word(rest).len().max(first.len_utf8()));
            let without_separators = masked.trim_end_matches([' ', ',', '.', ':', '-', '/']);
            match value {
                // Values with only separators between them share one `#`.
                Some(_) if without_separators.ends_with('#') => masked.truncate(without_separators.len()),
                Some(_) => masked.push('#'),
                None => masked.push_str(&rest[..length]),
            }
            rest = &rest[length..];
        }
        masked.chars().take(self.length).collect()
    }

    fn keeps(self, value: &str) -> bool {
        let is_algorithm = || ALGORITHMS.split(' ').any(|name| name.eq_ignore_ascii_case(value));
        self.keeps_constants && (value.starts_with(['[', '{', '/']) || is_algorithm())
            || self.keeps_names && value.starts_with('\'')
    }

    /// Like `message`, but also masks the words of dates and the generated names in paths.
    pub(super) fn line(self, line: &str) -> String {
        let has_digit = line.contains(|c: char| c.is_ascii_digit());
        let is_of_date = |word: &str| {
            has_digit && CALENDAR.split(' ').any(|name| name == word || name.get(..3) == Some(word))
        };
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        let mut plain = String::new();
        for field in line.split_inclusive(' ') {
            let is_path = field.contains('/') || field.contains("tmp");
            for piece in field.split_inclusive(is_separator) {
                let word = piece.trim_end_matches(is_separator);
                let is_value = is_of_date(word) || is_path && is_generated(word);
                plain.extend([if is_value { "0" } else { word }, &piece[word.len()..]]);
            }
        }
        self.message(&plain)
    }

    /// Like `values`, but also masks each quoted record, such as a damaged line of a file. Its closing quote may be
    /// missing, because the record ends with a line break.
    fn records(self, message: &str) -> String {
        let mut masked = String::new();
        let mut rest = message;
        while let Some(at) = rest.find(['"', '\'']) {
            let (before, quotation) = rest.split_at(at);
            let (quote, inside) = quotation.split_at(1);
            masked.push_str(before);
            // A quote right after a letter or a digit, as in `can't`, starts no quotation.
            if masked.ends_with(char::is_alphanumeric) && !masked.ends_with(" b") {
                masked.push_str(quote);
                rest = inside;
                continue;
            }
            let (quoted, after) = inside.split_once(quote).unwrap_or((inside, ""));
            let with_quotes = &quotation[..quotation.len() - after.len()];
            masked.push_str(if is_record(quoted) { "\"0\"" } else { with_quotes });
            rest = after;
        }
        self.values(&(masked + rest))
    }

    /// Like `records`, but keeps the messages in a JSON object, such as the body of an HTTP error. They follow the rest.
    pub(super) fn message(self, message: &str) -> String {
        let mut masked = self.records(message);
        // The body may be cut off, or printed with escaped or single quotes, so no parser of JSON would accept it.
        let body = message.split_once('{').map_or("", |(_, body)| body).replace('\\', "");
        for (at, quote) in body.match_indices(['"', '\'']) {
            let Some((name, rest)) = body[at + 1..].split_once(quote) else { continue };
            let is_message = MESSAGE_FIELDS.split(' ').any(|field| name.eq_ignore_ascii_case(field));
            let value =
                rest.trim_start().strip_prefix(':').and_then(|it| it.trim_start().strip_prefix(quote));
            if let Some(value) = value.filter(|_| is_message) {
                // A quote within the message is followed by more of it.
                let ends = [format!("{quote},"), format!("{quote}}}"), format!("{quote} }}")];
                let end = ends.iter().filter_map(|end| value.find(end)).min().unwrap_or(value.len());
                let text = self.records(&value[..end]);
                if !masked.contains(&text) {
                    masked.extend([": ", &text]);
                }
            }
        }
        masked
    }

    /// Like `values`, but also masks what a test's assertion has compared: constants such as
    /// `nil`, words in angle brackets, and the bare words in `got alice, want bob`.
    pub(super) fn operands(self, message: &str) -> String {
        const CONSTANTS: [&str; 8] = ["true", "false", "True", "False", "nil", "null", "None", "undefined"];
        let is_comparison = message.contains(" want");
        let mask = |part: &str, previous: &str| {
            let value = part.trim_end_matches([',', ';']);
            let is_operand = CONSTANTS.contains(&value)
                || is_comparison
                    && matches!(previous.trim_end_matches(':'), "got" | "want" | "=")
                    && word(value) == value;
            // Rewrite each operand to a form that `values` masks.
            match value.split_once('<') {
                Some((label, _)) if value.ends_with('>') => format!("{label}0{}", &part[value.len()..]),
                _ if is_operand => format!("0{}", &part[value.len()..]),
                _ => part.to_owned(),
            }
        };
        let previous_parts = std::iter::once("").chain(message.split(' '));
        let parts: Vec<_> =
            message.split(' ').zip(previous_parts).map(|(part, previous)| mask(part, previous)).collect();
        self.values(&parts.join(" "))
    }
}

/// Returns whether a word of a path looks like the work of `mkstemp`, or of Python's `tempfile`.
fn is_generated(word: &str) -> bool {
    word.len() >= 6 && word.chars().skip(1).any(char::is_uppercase) && word.contains(char::is_lowercase)
        || word.len() == "tmp".len() + 8 && word.starts_with("tmp")
}

/// Returns whether a quoted text begins with an identifier or mostly consists of values, and is no nested error.
fn is_record(text: &str) -> bool {
    let has_digit = |field: &str| field.contains(|c: char| c.is_ascii_digit());
    let fields: Vec<_> = text.split(' ').filter(|field| field.contains(char::is_alphanumeric)).collect();
    let values = fields.iter().filter(|field| has_digit(field)).count();
    let is_identifier = |field: &&str| field.len() >= 8 && has_digit(field) && word(field) == *field;
    !text.contains(": ")
        && masked_setting(text).is_none()
        && (fields.first().is_some_and(is_identifier) || values >= 2 && 2 * values > fields.len())
}

/// Masks the numbers at the ends of names in a panic's message, as in `T7-N2` or `node3`. The source code of an
/// assertion, Rust's types, and the labels of invariants (`I4`, or `SAFE2:` at the start) are constants, and stay.
pub(super) fn without_numbered_names(message: &str) -> String {
    if message.starts_with("assertion failed: ") {
        return message.to_owned();
    }
    let mut masked = String::new();
    for part in message.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let name = part.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let (stem, number) = name.split_at(name.trim_end_matches(|c: char| c.is_ascii_digit()).len());
        let is_type = matches!(stem, "u" | "i" | "f") && matches!(number, "8" | "16" | "32" | "64" | "128");
        let is_label = stem == "I"
            || masked.is_empty() && part.ends_with(':') && stem.len() > 1 && stem == stem.to_uppercase();
        let is_hexadecimal = name.len() >= 4 && name.chars().all(|c| c.is_ascii_hexdigit()) && stem.len() > 1;
        let stays = stem.is_empty() || number.is_empty() || is_type || is_label || is_hexadecimal;
        masked.extend([stem, if stays { number } else { "0" }, &part[name.len()..]]);
    }
    masked
}

/// Returns the placeholder with which a text begins, if it is like `${error 2 in messages.json}`. It stands for words
/// from a private file, which may be all that tells two failures apart.
fn masked_setting(text: &str) -> Option<&str> {
    let (label, _) = text.strip_prefix("${")?.split_once('}')?;
    label.contains(" in ").then(|| &text[..label.len() + 3])
}

/// Returns the word with which a text begins. A masked setting counts as one.
fn word(text: &str) -> &str {
    let is_end = |c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-';
    masked_setting(text).or_else(|| text.split(is_end).next()).unwrap_or_default()
}

/// If `text` begins with a value that should be masked, returns that value's length in bytes.
fn value_length(text: &str) -> Option<usize> {
    match text.chars().next()? {
        // Mask quoted text only if it is one word. A sentence is usually a nested error message.
        quote @ ('"' | '\'') => {
            let (quoted, _) = text[1..].split_once(quote)?;
            (!quoted.contains(' ')).then_some(quoted.len() + 2)
        }
        '[' | '{' => {
            let mut depth = 0;
            let end = text.find(|c| {
                depth += i32::from(matches!(c, '[' | '{')) - i32::from(matches!(c, ']' | '}'));
                depth == 0
            });
            let length = end.map_or(text.len(), |end| end + 1);
            // Keep `{ field: value }`, which is how Rust prints the fields of an error.
            (!text.starts_with("{ ")).then_some(length)
        }
        '$' if masked_setting(text).is_some() => None,
        '/' if text.starts_with("/tmp/") => text.split([' ', ':']).next().map(str::len),
        _ => {
            let word = word(text);
            let is_hash = word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit());
            (is_hash || word.contains(|c: char| c.is_ascii_digit())).then_some(word.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operands_of_an_assertion_are_masked() {
        for (message, masked) in [
            ("owner: got alice, want bob", "owner: got #, want #"),
            ("Owner(7) = <nil>, want true", "Owner(#) = #, want #"),
            ("expected:<alice> but was:<bob>", "expected:# but was:#"),
            ("the order got lost", "the order got lost"),
        ] {
            assert_eq!(Masking::MESSAGE.operands(message), masked);
        }
    }

    #[test]
    fn a_quoted_record_is_masked_and_a_quoted_error_stays() {
        for record in
            ["\"07c37dfeb2 myself,master -", "'n1 10.0.0.3:70 spare'", "\"07c37dfeb2\"", "\"07c37dfeb2"]
        {
            assert_eq!(Masking::MESSAGE.records(&format!("can't read {record}")), "can't read #");
        }
        for message in
            ["Io { why: \"log 7 is gone\" }", "\"10.0.0.3:70 10.0.0.4:70: reset\"", "it's '3 of 5 lost'"]
        {
            assert_eq!(Masking::MESSAGE.records(message), without_values(message));
        }
    }

    #[test]
    fn the_messages_in_a_json_body_stay() {
        for (message, masked) in [
            (
                r#"500 {"error":"Internal","message":"part 7 is gone","id":"x"}"#,
                "#: Internal: part # is gone",
            ),
            (r#"OSError("500 b'{\"error\": \"shard \\"a\\" is closed\"}'")"#, ": shard # is closed"),
            ("HTTPError: {'detail': 'no leader', 'value': 'alice and bob'}", "HTTPError: #: no leader"),
            (r#"{"errors":[{"code":5,"reason":"the log is cut of"#, "#: the log is cut of"),
            (r#"lost {"key":"a","value":"some text"}"#, "lost #"),
        ] {
            assert!(
                Masking::MESSAGE.message(message).ends_with(masked),
                "{}",
                Masking::MESSAGE.message(message)
            );
        }
    }

    #[test]
    fn a_check_loses_only_what_is_generated() {
        for (line, masked) in [
            ("/tmp/tmp.qWzxAb/index: KeyError", "/tmp/tmp.#/index: KeyError"),
            ("Wed Jan  1 00:00:07 UTC 2020", "# UTC #"),
            ("sha256 of 'index' at \"apple\" on db2", "sha256 of 'index' at # on #"),
        ] {
            assert_eq!(comparable_line(line), masked);
        }
    }

    #[test]
    fn values_are_masked_and_words_stay() {
        for (message, masked) in [
            ("db2 at 10.0.0.2:80 lost 3, 4, -5", "# at # lost #"),
            ("key \"x\" isn't in ['a', ['b']] any more", "key # isn't in # any more"),
            ("open /tmp/qWzx/log: no space", "open #: no space"),
            ("order 3f2a9c1e-abcd-4d6c at 0xffe0", "order # at #"),
            ("Err value: Io { why: \"log is gone\" }", "Err value: Io { why: \"log is gone\" }"),
            ("${TOKEN}: ${error 2 in v1.json}", "$#: ${error 2 in v1.json}"),
            ("größe 7 ≠ [1, 2", "größe # ≠ #"),
        ] {
            assert_eq!(without_values(message), masked);
        }
    }
}
