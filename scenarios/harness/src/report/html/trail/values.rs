//! Finds the values that a failed assertion is about, such as `order-106`.

use std::cmp::Reverse;

/// A number after one of these words is a quantity or a position (`expected 3`, `line 42`), not an id.
const BEFORE_AMOUNTS: &str = "assert got want wanted expected actual received left right of line code status \
    errno index length len count total sum than but was is be to and or not only after in at for with found \
    has have contains equal port element lost missing assertionerror error";

/// Returns the words of a text. Times, addresses and decimal numbers stay in one piece.
pub(super) fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    for (at, c) in text.char_indices().chain([(text.len(), ' ')]) {
        let joins_digits =
            matches!(c, '.' | ':') && text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit);
        if !(c.is_alphanumeric() || matches!(c, '-' | '_' | '@') || joins_digits) {
            words.push(text[start..at].trim_matches('-'));
            start = at + c.len_utf8();
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn is_digit(c: char) -> bool {
    c.is_ascii_digit()
}

fn is_number(word: &str) -> bool {
    word.chars().all(is_digit)
}

/// Returns the byte offset of `word`, which must be a subslice of `text`.
fn offset(text: &str, word: &str) -> usize {
    word.as_ptr().addr() - text.as_ptr().addr()
}

/// Returns the byte offset of the first occurrence of `value` as a whole word in `text`.
pub(super) fn find(text: &str, value: &str) -> Option<usize> {
    // A hexadecimal id of this length needs no word boundaries, since adjacent binary data may look like letters.
    const UNAMBIGUOUS: usize = 24;
    let first = text.find(value)?;
    if is_number(value) {
        return words(text).into_iter().find(|word| *word == value).map(|word| offset(text, word));
    }
    let is_whole = |at: &usize| {
        !text[..*at].ends_with(char::is_alphanumeric)
            && !text[at + value.len()..].starts_with(char::is_alphanumeric)
    };
    let is_unambiguous = value.len() >= UNAMBIGUOUS && is_hexadecimal(value);
    text.match_indices(value).map(|(at, _)| at).find(is_whole).or(is_unambiguous.then_some(first))
}

fn is_hexadecimal(word: &str) -> bool {
    word.chars().all(|c| c.is_ascii_hexdigit() || c == '-')
}

/// Returns whether `text` has a different id of the same form as `value`, such as `order-107` for `order-106`.
pub(super) fn has_sibling(text: &str, value: &str) -> bool {
    let prefix = value.split(is_digit).next().unwrap_or_default();
    let is_alike = |word: &str| {
        if is_hexadecimal(value) {
            word.len() == value.len() && is_hexadecimal(word)
        } else {
            word.strip_prefix(prefix).is_some_and(|rest| rest.starts_with(is_digit))
        }
    };
    // A purely numeric id has no siblings, because any unrelated number would look like one.
    !is_number(value) && words(text).into_iter().any(|word| word != value && is_alike(word))
}

/// Returns whether a word looks like an id: it has letters and digits, and is not a quantity such as `20ms`.
pub(super) fn is_id(word: &str) -> bool {
    let is_named = word.len() >= 2 && word.starts_with(char::is_alphabetic);
    let is_random = word.len() >= 8 && word.contains(char::is_alphabetic) && !word.contains([':', '.']);
    word.contains(is_digit) && (is_named || is_random)
}

/// Returns the ids in an assertion message or, if it has none, its quoted words and those numbers that may be ids.
/// Numbers come first, and otherwise the most frequent values.
pub(super) fn of_assertion(assertion: &str) -> Vec<&str> {
    let text = failed_operand(assertion);
    let lists = lists(text);
    let mut ids = Vec::new();
    let mut others = Vec::new();
    let mut previous = "";
    for word in words(text) {
        let at = offset(text, word);
        let bytes_of = |item: &str| offset(text, item)..offset(text, item) + item.len();
        let item = lists.iter().flatten().find(|item| bytes_of(item).contains(&at));
        // If two lists are compared, only the items that they do not share explain the failure.
        let is_shared = item.is_some_and(|item| {
            let count = |list: &Vec<&str>| list.iter().filter(|other| *other == item).count();
            matches!(&lists[..], [left, right, ..] if count(left) == count(right) && count(left) > 0)
        });
        let before = &text[..at];
        let after = &text[at + word.len()..];
        let is_cut_off = before.trim_end_matches('-').ends_with("...") || after.starts_with("...");
        let is_quoted =
            before.ends_with(['\'', '"']) && word.len() >= 3 && after.starts_with(['\'', '"', '.']);
        // A number after a noun, as in `order #106`.
        let is_labelled = previous.starts_with(char::is_alphabetic)
            && before.trim_end_matches([' ', '#', '=']).ends_with(previous)
            && !BEFORE_AMOUNTS.split(' ').any(|label| label.eq_ignore_ascii_case(previous));
        // Node.js's `assert` prints a diff, whose lines begin with `+` or `-` and the indentation of an array item.
        let is_in_node_diff = before.trim_end_matches(' ').ends_with("\n+") || before.ends_with("\n-   ");
        previous = word;
        if is_shared || is_cut_off {
            continue;
        }
        if is_id(word) {
            ids.push(word);
        } else if is_quoted || is_number(word) && (item.is_some() || is_labelled || is_in_node_diff) {
            others.push(word);
        }
    }
    let all = if ids.is_empty() { others } else { ids };
    let mut values = all.clone();
    values.sort_by_cached_key(|value| {
        let count = all.iter().filter(|other| *other == value).count();
        (!is_number(value), Reverse(count), all.iter().position(|other| other == value))
    });
    values.dedup();
    values
}

/// Returns the part of a pytest `assert (a and b)` message from the false operand on. That is the
/// last operand shown, since pytest omits those that were not evaluated.
fn failed_operand(assertion: &str) -> &str {
    let first = assertion.lines().next().filter(|line| line.contains("assert (")).unwrap_or_default();
    &assertion[first.rfind(" and ").unwrap_or(0)..]
}

/// Returns the items of each outermost pair of square or curly brackets.
fn lists(text: &str) -> Vec<Vec<&str>> {
    let mut lists = Vec::new();
    let mut open = Vec::new();
    for (at, bracket) in text.match_indices(['[', '{', ']', '}']) {
        if matches!(bracket, "[" | "{") {
            open.push(at + 1);
        } else if let Some(start) = open.pop()
            && open.is_empty()
        {
            let content = &text[start..at];
            // Go prints slices as `[a b c]`.
            let separator = if content.contains([',', '\'', '"']) { ',' } else { ' ' };
            // Error codes, such as Python's `[Errno 2]`, are not lists.
            if !content.starts_with("Errno ") && !content.starts_with("ERR_") {
                lists.push(content.split(separator).map(str::trim).collect());
            }
        }
    }
    lists
}
