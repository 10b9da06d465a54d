//! Shortens the values in a text for readers: `Debug` output loses its punctuation, long lists and strings are cut, and
//! long numbers get short names. Traces and JSON keep the whole text.

use std::time::Duration;

use stormglass_sim::{Config, text};

pub(crate) use super::terminal::cut;

/// The number of characters that a value may take.
const ROOM: usize = 110;

/// The maximum nesting depth that is parsed. Deeper brackets count as plain text.
const DEEPEST: usize = 24;

/// The most characters of a string, the most items of a list, and the longest run of one character.
const STRING: usize = 60;
const ITEMS: usize = 7;
const RUN: usize = 24;

#[derive(PartialEq)]
enum TextPart<'a> {
    Text(&'a str),
    /// A string, including its quotes.
    Quoted(&'a str),
    Group(BracketGroup<'a>),
}

/// A value in brackets, such as `Row { a: 1, b: 2 }`, with its type name and its comma-separated items.
#[derive(PartialEq)]
struct BracketGroup<'a> {
    name: &'a str,
    open: char,
    items: Vec<Vec<TextPart<'a>>>,
}

/// Shortens the values in a sentence. If a large value has a *rival*, a different value of the same type in that
/// sentence, only the parts in which they differ are kept. Otherwise its inner levels are omitted until it fits.
pub(crate) fn sentence(text: &str) -> String {
    let parts = parts(&mut &*text, None, 0);
    let groups: Vec<&BracketGroup<'_>> = parts.iter().filter_map(TextPart::group).collect();
    let shown = |part: &TextPart<'_>| {
        let Some(group) = part.group() else { return ValueStyle::WHOLE.part(part, None, 0) };
        let is_rival = |other: &&&BracketGroup<'_>| {
            **other != group && (other.name, other.open) == (group.name, group.open)
        };
        let rival = groups.iter().find(is_rival).copied();
        let shown = |depth, rival| ValueStyle { depth, form: ValueForm::Debug }.group(group, rival, 0);
        let fitting = |text: &String| text.chars().count() <= ROOM;
        match rival {
            Some(_) => Some(shown(DEEPEST, None))
                .filter(fitting)
                .unwrap_or_else(|| cut(&shown(DEEPEST, rival), ROOM)),
            None => {
                let mut texts = [DEEPEST, 3, 2].into_iter().map(|depth| shown(depth, None));
                texts
                    .find(fitting)
                    .unwrap_or_else(|| cut(&shown(1 + usize::from(group.open == '['), None), ROOM))
            }
        }
    };
    parts.iter().map(shown).collect()
}

/// Shortens the payload of a call to about `most` characters.
pub(crate) fn payload(text: &str, most: usize) -> String {
    let parts = parts(&mut &*text, None, 0);
    let shown = |(depth, form)| {
        parts.iter().map(|part| ValueStyle { depth, form }.part(part, None, 0)).collect::<String>()
    };
    let styles =
        [(DEEPEST, ValueForm::Payload), (DEEPEST, ValueForm::BarePayload), (4, ValueForm::BarePayload)];
    let fitting = styles.into_iter().map(shown).find(|text| text.chars().count() <= most);
    fitting.unwrap_or_else(|| first_fields(&shown((3, ValueForm::BarePayload)), most))
}

/// Shortens a value to the whole fields that fit into about `most` characters, and closes its brackets.
fn first_fields(text: &str, most: usize) -> String {
    let mut shorter = None;
    let mut closers = String::new();
    let mut is_quoted = false;
    for (count, (at, c)) in text.char_indices().enumerate() {
        match c {
            _ if count == most => return shorter.unwrap_or_else(|| cut(text, most)),
            '"' if !text[..at].ends_with('\\') => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' | '[' | '{' => closers.insert(0, closing(c)),
            ')' | ']' | '}' if !closers.is_empty() => _ = closers.remove(0),
            ',' => shorter = Some(format!("{}, …{closers}", &text[..at])),
            _ => {}
        }
    }
    text.to_owned()
}

/// Shortens a text to `most` characters. Its end stays, since a nested error ends with its cause.
pub(crate) fn without_middle(text: &str, most: usize) -> String {
    let characters = Vec::from_iter(text.chars());
    if characters.len() <= most {
        return text.to_owned();
    }
    let end = &characters[characters.len() - most.saturating_sub(1) / 2..];
    characters[..most / 2].iter().chain(&['…']).chain(end).collect()
}

/// Replaces each long run of one character by its beginning and its length.
pub(crate) fn without_runs(text: &str) -> String {
    let (mut shorter, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next() {
        let (run, more) = rest.split_at(rest.len() - rest.trim_start_matches(first).len());
        match run.len() / first.len_utf8() {
            count if count > RUN && !first.is_whitespace() => {
                shorter.push_str(&format!("{first}…({count} × {first})"))
            }
            _ => shorter.push_str(run),
        }
        rest = more;
    }
    shorter
}

/// Parses up to the next comma or the bracket `close`, which stays in `rest`. If `close` is `None`, parses all of
/// `rest`.
fn parts<'a>(rest: &mut &'a str, close: Option<char>, depth: usize) -> Vec<TextPart<'a>> {
    let mut parts = Vec::new();
    let ends = |c: char| close.is_some_and(|close| c == close || c == ',');
    while let Some(at) = rest.find(|c| c == '"' || ends(c) || depth < DEEPEST && "([{".contains(c)) {
        let (before, from) = rest.split_at(at);
        let mark = char::from(from.as_bytes()[0]);
        let name = if "({".contains(mark) { type_name(before, mark) } else { "" };
        parts.extend(
            Some(&before[..before.len() - name.len()]).filter(|text| !text.is_empty()).map(TextPart::Text),
        );
        if ends(mark) {
            *rest = from;
            return parts;
        }
        if mark == '"' {
            // Starting as escaped skips the opening quote.
            let mut is_escaped = true;
            let is_end = |c: char| {
                let was_escaped = std::mem::replace(&mut is_escaped, false);
                is_escaped = c == '\\' && !was_escaped;
                c == '"' && !was_escaped
            };
            let end = from.find(is_end).map_or(from.len(), |end| end + 1);
            parts.push(TextPart::Quoted(&from[..end]));
            *rest = &from[end..];
            continue;
        }
        *rest = &from[1..];
        parts.push(group(rest, name.trim_end(), mark, depth));
    }
    parts.extend(Some(std::mem::take(rest)).filter(|text| !text.is_empty()).map(TextPart::Text));
    parts
}

/// Reads the items of a group and its closing bracket.
fn group<'a>(rest: &mut &'a str, name: &'a str, open: char, depth: usize) -> TextPart<'a> {
    let mut items = Vec::new();
    loop {
        *rest = rest.trim_start();
        items.extend(Some(parts(rest, Some(closing(open)), depth + 1)).filter(|item| !item.is_empty()));
        let has_more = rest.starts_with(',');
        *rest = rest.get(1..).unwrap_or_default();
        if !has_more {
            break;
        }
    }
    let group = BracketGroup { name, open, items };
    match &group.items[..] {
        [item] if name == "Some" && matches!(item[..], [TextPart::Group(_)]) => {
            group.items.into_iter().flatten().next().expect("it has one part")
        }
        _ => TextPart::Group(group),
    }
}

fn closing(open: char) -> char {
    match open {
        '(' => ')',
        '[' => ']',
        _ => '}',
    }
}

/// Returns the name of the type at the end of a text, with the space before a brace.
fn type_name(text: &str, open: char) -> &str {
    let end = if open == '{' { text.strip_suffix(' ').unwrap_or(text) } else { text };
    let name = &text[end.trim_end_matches(|c: char| c.is_ascii_alphanumeric()).len()..];
    if name.starts_with(|c: char| c.is_ascii_uppercase()) { name } else { "" }
}

impl TextPart<'_> {
    fn group(&self) -> Option<&BracketGroup<'_>> {
        if let TextPart::Group(group) = self { Some(group) } else { None }
    }
}

#[derive(Clone, Copy)]
struct ValueStyle {
    /// The number of levels of brackets that are shown.
    depth: usize,
    form: ValueForm,
}

#[derive(Clone, Copy, PartialEq)]
enum ValueForm {
    Debug,
    /// The format of calls in a trace, `key "x", owner {number 7}`. A long list of small numbers is read as bytes.
    Payload,
    /// A shorter [`Payload`](Self::Payload): nested strings, ids and structs are shown without their field names.
    BarePayload,
}

impl ValueStyle {
    const WHOLE: Self = Self { depth: DEEPEST, form: ValueForm::Debug };

    fn part(self, part: &TextPart<'_>, rival: Option<&TextPart<'_>>, level: usize) -> String {
        match part {
            TextPart::Text(text) => words(&without_runs(text)),
            TextPart::Quoted(text) => without_middle(&without_runs(text), STRING + 1),
            TextPart::Group(group) => self.group(group, rival.and_then(TextPart::group), level),
        }
    }

    fn group(self, group: &BracketGroup<'_>, rival: Option<&BracketGroup<'_>>, level: usize) -> String {
        let BracketGroup { name, open, items } = group;
        if let Some(bytes) = self.bytes(group) {
            return cut(&without_runs(&text::preview(&bytes)), STRING);
        }
        if let Some(duration) = duration(group) {
            return text::span(duration);
        }
        let is_record = *open == '{' && !name.is_empty();
        // A wrapper around one item, such as `Some(1)`, is shown as that item.
        let is_transparent = items.len() == 1
            && (*name == "Some" || self.form != ValueForm::Debug && *open == '{' && name.is_empty());
        let below = level + usize::from(!is_transparent);
        let item = |(index, item): (usize, &Vec<TextPart<'_>>)| {
            let other = rival.and_then(|rival| rival.items.get(index));
            if below > self.depth && !is_small(group) || other == Some(item) {
                return "…".to_owned();
            }
            let part = |(index, part)| self.part(part, other.and_then(|other| other.get(index)), below);
            let text: String = item.iter().enumerate().map(part).collect();
            if self.form == ValueForm::BarePayload && *open == '{' && name.is_empty() {
                return bare(&text).to_owned();
            }
            if is_record { text.trim_end().replacen(": ", " ", 1) } else { text.trim_end().to_owned() }
        };
        let mut shown: Vec<String> = items.iter().enumerate().map(item).collect();
        shown.dedup_by(|one, other| one == other && one == "…");
        let is_long = shown.len() > ITEMS && shown.iter().map(String::len).sum::<usize>() > STRING / 2;
        // A long list, set or map keeps its first two and last three items. Tuples and structs stay whole.
        if *open != '(' && !is_record && is_long && (*open == '[' || self.form == ValueForm::Debug) {
            let left_out = shown.len() - 5;
            shown.splice(2..2 + left_out, [format!("… {left_out} more")]);
        }
        let shown = shown.join(", ");
        match () {
            () if is_transparent => shown,
            // The name of the field says enough.
            () if is_record && level > 0 && self.form == ValueForm::Debug => format!("({shown})"),
            () if is_record => format!("{name} ({shown})"),
            () => format!("{name}{open}{shown}{}", closing(*open)),
        }
    }

    fn bytes(self, group: &BracketGroup<'_>) -> Option<Vec<u8>> {
        if self.form == ValueForm::Debug || group.items.len() <= 12 {
            return None;
        }
        // The last item may be cut off.
        let (_, items) = group.items.split_last()?;
        let byte = |item: &Vec<TextPart<'_>>| {
            if let [TextPart::Text(text)] = item[..] { text.parse::<u8>().ok() } else { None }
        };
        let mut bytes: Vec<u8> = items.iter().map(byte).collect::<Option<_>>()?;
        bytes.extend(group.items.last().and_then(byte));
        // Text and encoded data nearly always repeat a byte, whereas a set of numbers never does.
        let has_repeat = bytes.iter().enumerate().any(|(index, byte)| bytes[..index].contains(byte));
        has_repeat.then_some(bytes)
    }
}

/// Returns whether a group has only a few short words.
fn is_small(group: &BracketGroup<'_>) -> bool {
    group.items.len() <= 2
        && group.items.iter().all(|item| matches!(item[..], [TextPart::Text(text)] if text.len() <= 6))
}

/// Returns the duration that a payload has as `{secs 1, nanos 0}`.
fn duration(group: &BracketGroup<'_>) -> Option<Duration> {
    let [seconds, nanos] = &group.items[..] else { return None };
    let ([TextPart::Text(seconds)], [TextPart::Text(nanos)]) = (&seconds[..], &nanos[..]) else {
        return None;
    };
    Duration::from_secs(seconds.strip_prefix("secs ")?.parse().ok()?)
        .checked_add(Duration::from_nanos(nanos.strip_prefix("nanos ")?.parse().ok()?))
}

/// Returns a field without its name, if the value speaks for itself.
fn bare(field: &str) -> &str {
    let is_bare = |(name, value): &(&str, &str)| {
        name.starts_with(char::is_lowercase) && value.starts_with(['"', '#', '{'])
    };
    field.split_once(' ').filter(is_bare).map_or(field, |(_, value)| value).trim_end()
}

/// Replaces the long numbers of a text, and `None`.
fn words(text: &str) -> String {
    let (mut shorter, mut rest) = (String::new(), text);
    while let Some(start) = rest.find(|c: char| c.is_ascii_alphanumeric()) {
        let (before, from) = rest.split_at(start);
        let (word, more) =
            from.split_at(from.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(from.len()));
        shorter.push_str(before);
        match word.parse::<u128>() {
            Ok(number) if word.len() >= 12 && !word.starts_with('0') => {
                shorter.push_str(&long_number(number, shorter.ends_with('.')))
            }
            _ if word == "None" => shorter.push_str("none"),
            _ => shorter.push_str(word),
        }
        rest = more;
    }
    shorter + rest
}

/// Returns a reading of a wall clock as the time since the start of a run, and an id as a short name.
fn long_number(number: u128, is_in_name: bool) -> String {
    const LONGEST_RUN: Duration = Duration::from_secs(1_000_000);
    let epoch = Config::default().epoch.as_nanos();
    let since = |unit: u128| {
        number.checked_mul(unit)?.checked_sub(epoch).filter(|nanos| *nanos < LONGEST_RUN.as_nanos())
    };
    let is_amount = number.is_multiple_of(1000) || number == u128::from(u64::MAX);
    // Milliseconds or microseconds from 2017 to 2033.
    let is_date =
        [1, 1000].iter().any(|unit| (1_500_000_000_000..2_000_000_000_000).contains(&(number / unit)));
    match [1, 1_000, 1_000_000].into_iter().find_map(since) {
        Some(nanos) if !is_in_name => format!("t={:?}", Duration::from_nanos(nanos as u64)),
        _ if is_amount || is_date => number.to_string(),
        _ => {
            let hash = ((number ^ number >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            format!("#{:04x}", hash >> 48)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn debug_output_reads_as_words() {
        let text = r#"a has Row { version: 3, value: Some("c3, {1"), owner: Id { number: 7 } }, not None (called by b)"#;
        assert_eq!(
            sentence(text),
            r#"a has Row (version 3, value "c3, {1", owner (number 7)), not none (called by b)"#
        );
        assert_eq!(
            sentence(&format!("x is {:?}", (1..=40).collect::<Vec<_>>())),
            "x is [1, 2, … 35 more, 38, 39, 40]"
        );
        assert_eq!(sentence("log-00000000000000000007 is damaged"), "log-00000000000000000007 is damaged");
        assert_eq!(sentence(&format!("it read \"a{}\"", "x".repeat(900))), "it read \"ax…(900 × x)\"");
        assert_eq!(sentence("at 1577836800299111604, 12 ms late"), "at t=299.111604ms, 12 ms late");
    }

    #[test]
    fn ids_have_short_names_that_tell_them_apart() {
        let [one, other] = ["4455950914082868241", "4455950914082868242"].map(sentence);
        assert!(one.len() == 5 && one != other, "{one} {other}");
        assert_eq!(payload("lease 4455950914082868241", 80), format!("lease {one}"));
    }

    #[test]
    fn of_two_large_values_the_difference_remains() {
        let value = |last| format!("Tree {{ {}last: {last} }}", "some_long_name: 1234, ".repeat(9));
        assert_eq!(
            sentence(&format!("{} is not Some({})", value(1), value(2))),
            "Tree (…, last 1) is not Tree (…, last 2)"
        );
    }

    #[test]
    fn a_long_payload_loses_whole_fields() {
        assert_eq!(payload("slot 4, ballots [4711, 4712, 4713], value 7", 25), "slot 4, ballots [4711, …]");
    }

    #[test]
    fn a_set_of_small_numbers_is_not_shown_as_bytes() {
        let text = format!("value {:?}", (25..45).collect::<Vec<_>>());
        assert_eq!(payload(&text, 80), "value [25, 26, … 15 more, 42, 43, 44]");
    }

    #[test]
    fn bytes_in_a_payload_are_text() {
        let text = format!("data {:?}, change {{Put \"a\"}}", b"a longer greeting");
        assert_eq!(payload(&text, 80), r#"data "a longer greeting", change Put "a""#);
        let text = r#"to {owner {host "a", port 7}, term 2}, wait {secs 0, nanos 5000000}"#;
        assert_eq!(payload(text, 45), r#"to {{"a", port 7}, term 2}, wait 5 ms"#);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn any_text_is_accepted(text in r#"([\[\](){}",\\ä 1]|Some|A: ){0,80}"#) {
            sentence(&text);
            payload(&text, 20);
        }
    }
}
