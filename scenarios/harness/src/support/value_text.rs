//! Shortens the values in a text for readers: `Debug` output loses its punctuation, long lists and strings are cut, and
//! long numbers get short names. Traces and JSON keep the whole text.
//!
//! A text is parsed into a tree of [`TextPart`]s by its brackets and quotes. It is then rendered in ever terser
//! [`ValueStyle`]s until it fits.

use std::time::Duration;

use stormglass_sim::{Config, text};

pub(crate) use super::cut;

/// The maximum nesting depth that is parsed. Deeper brackets count as plain text.
const MAX_DEPTH: usize = 24;

const MAX_VALUE_CHARS: usize = 110;
const MAX_STRING_CHARS: usize = 60;
const MAX_ITEMS: usize = 7;
const MAX_REPEATS: usize = 24;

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
    let parts = parse(text);
    let groups = || parts.iter().filter_map(TextPart::group);
    let shorten = |part: &TextPart<'_>| {
        let Some(group) = part.group() else { return ValueStyle::WHOLE.render(part, None, 0) };
        let rival =
            groups().find(|other| *other != group && (other.name, other.open) == (group.name, group.open));
        shorten_group(group, rival)
    };
    parts.iter().map(shorten).collect()
}

fn shorten_group(group: &BracketGroup<'_>, rival: Option<&BracketGroup<'_>>) -> String {
    let to_depth = |depth| ValueStyle { depth, form: ValueForm::Debug }.render_group(group, None, 0);
    let fits = |text: &String| text.chars().count() <= MAX_VALUE_CHARS;
    let whole = to_depth(MAX_DEPTH);
    if fits(&whole) {
        return whole;
    }
    if rival.is_some() {
        return cut(&ValueStyle::WHOLE.render_group(group, rival, 0), MAX_VALUE_CHARS);
    }
    let least_depth = if group.open == '[' { 2 } else { 1 };
    let shallower = [3, 2].into_iter().map(to_depth).find(fits);
    shallower.unwrap_or_else(|| cut(&to_depth(least_depth), MAX_VALUE_CHARS))
}

/// Shortens the payload of a call to about `most` characters.
pub(crate) fn payload(text: &str, most: usize) -> String {
    use ValueForm::{BarePayload, Payload};
    let parts = parse(text);
    let render = |depth, form| -> String {
        parts.iter().map(|part| ValueStyle { depth, form }.render(part, None, 0)).collect()
    };
    for (depth, form) in [(MAX_DEPTH, Payload), (MAX_DEPTH, BarePayload), (4, BarePayload)] {
        let text = render(depth, form);
        if text.chars().count() <= most {
            return text;
        }
    }
    first_fields(&render(3, BarePayload), most)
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
            count if count > MAX_REPEATS && !first.is_whitespace() => {
                shorter.push_str(&format!("{first}…({count} × {first})"))
            }
            _ => shorter.push_str(run),
        }
        rest = more;
    }
    shorter
}

fn parse(mut text: &str) -> Vec<TextPart<'_>> {
    parse_item(&mut text, None, 0)
}

/// Parses up to the next comma or the bracket `close`, which stays in `rest`. Without `close`, parses all of `rest`.
fn parse_item<'a>(rest: &mut &'a str, close: Option<char>, depth: usize) -> Vec<TextPart<'a>> {
    let mut parts = Vec::new();
    let ends_item = |c: char| close.is_some_and(|close| c == close || c == ',');
    let opens_group = |c: char| depth < MAX_DEPTH && "([{".contains(c);
    loop {
        let at = rest.find(|c| c == '"' || ends_item(c) || opens_group(c)).unwrap_or(rest.len());
        let (before, from_mark) = rest.split_at(at);
        let mark = from_mark.chars().next();
        let name = if let Some(open @ ('(' | '{')) = mark { type_name(before, open) } else { "" };
        if before.len() > name.len() {
            parts.push(TextPart::Text(&before[..before.len() - name.len()]));
        }
        *rest = from_mark;
        match mark {
            Some('"') => parts.push(parse_string(rest)),
            Some(open) if opens_group(open) => parts.push(parse_group(rest, name.trim_end(), open, depth)),
            _ => return parts,
        }
    }
}

/// Parses from an opening quote to the closing one, or to the end of `rest`.
fn parse_string<'a>(rest: &mut &'a str) -> TextPart<'a> {
    let mut end = 1;
    while let Some(&byte) = rest.as_bytes().get(end)
        && byte != b'"'
    {
        end += if byte == b'\\' { 2 } else { 1 };
    }
    let (string, after) = rest.split_at(rest.len().min(end + 1));
    *rest = after;
    TextPart::Quoted(string)
}

/// Parses from an opening bracket to the closing one. `Some` around a group is dropped.
fn parse_group<'a>(rest: &mut &'a str, name: &'a str, open: char, depth: usize) -> TextPart<'a> {
    let mut items = Vec::new();
    loop {
        // Skip the bracket or the comma.
        *rest = rest[1..].trim_start();
        items.push(parse_item(rest, Some(closing(open)), depth + 1));
        if !rest.starts_with(',') {
            break;
        }
    }
    *rest = rest.get(1..).unwrap_or_default();
    items.retain(|item| !item.is_empty());
    if name == "Some" && items.len() == 1 && matches!(items[0][..], [TextPart::Group(_)]) {
        return items.remove(0).remove(0);
    }
    TextPart::Group(BracketGroup { name, open, items })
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
    const WHOLE: Self = Self { depth: MAX_DEPTH, form: ValueForm::Debug };

    /// Renders a part that is inside of `level` brackets. Items that are the same in the `rival` become `…`.
    fn render(self, part: &TextPart<'_>, rival: Option<&TextPart<'_>>, level: usize) -> String {
        match part {
            TextPart::Text(text) => shorten_words(&without_runs(text)),
            TextPart::Quoted(text) => without_middle(&without_runs(text), MAX_STRING_CHARS + 1),
            TextPart::Group(group) => self.render_group(group, rival.and_then(TextPart::group), level),
        }
    }

    fn render_group(
        self,
        group: &BracketGroup<'_>,
        rival: Option<&BracketGroup<'_>>,
        level: usize,
    ) -> String {
        let BracketGroup { name, open, items } = group;
        if let Some(bytes) = self.bytes(group) {
            return cut(&without_runs(&text::preview(&bytes)), MAX_STRING_CHARS);
        }
        if let Some(duration) = duration(group) {
            return text::span(duration);
        }
        let is_record = *open == '{' && !name.is_empty();
        let is_nameless_record = *open == '{' && name.is_empty();
        let is_debug = self.form == ValueForm::Debug;
        // A wrapper around one item, such as `Some(1)`, is shown as that item.
        let is_wrapper = items.len() == 1 && (*name == "Some" || (is_nameless_record && !is_debug));
        let inner_level = level + usize::from(!is_wrapper);
        let mut shown = Vec::new();
        for (index, item) in items.iter().enumerate() {
            let rival_item = rival.and_then(|rival| rival.items.get(index));
            if (inner_level > self.depth && !is_small(group)) || rival_item == Some(item) {
                shown.push("…".to_owned());
                continue;
            }
            let render =
                |(index, part)| self.render(part, rival_item.and_then(|parts| parts.get(index)), inner_level);
            let text: String = item.iter().enumerate().map(render).collect();
            shown.push(if self.form == ValueForm::BarePayload && is_nameless_record {
                without_field_name(&text).to_owned()
            } else if is_record {
                text.trim_end().replacen(": ", " ", 1)
            } else {
                text.trim_end().to_owned()
            });
        }
        shown.dedup_by(|one, other| one == other && one == "…");
        let is_long =
            shown.len() > MAX_ITEMS && shown.iter().map(String::len).sum::<usize>() > MAX_STRING_CHARS / 2;
        // A long list, set or map keeps its first two and last three items. Tuples and structs stay whole.
        if is_long && (*open == '[' || (is_nameless_record && is_debug)) {
            let left_out = shown.len() - 5;
            shown.splice(2..2 + left_out, [format!("… {left_out} more")]);
        }
        let shown = shown.join(", ");
        if is_wrapper {
            shown
        } else if !is_record {
            format!("{name}{open}{shown}{}", closing(*open))
        } else if level > 0 && is_debug {
            // The name of the enclosing field says enough.
            format!("({shown})")
        } else {
            format!("{name} ({shown})")
        }
    }

    /// Returns the content of a payload's long list, if it looks like a byte string.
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
fn without_field_name(field: &str) -> &str {
    let is_bare = |(name, value): &(&str, &str)| {
        name.starts_with(char::is_lowercase) && value.starts_with(['"', '#', '{'])
    };
    field.split_once(' ').filter(is_bare).map_or(field, |(_, value)| value).trim_end()
}

/// Replaces the long numbers of a text, and `None`.
fn shorten_words(text: &str) -> String {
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
