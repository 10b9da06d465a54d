//! Small text functions that the readers of errors and of test runners share.

/// Returns the number of bytes of white space at the start of a line.
pub(super) fn indentation(line: &str) -> usize {
    line.len() - line.trim_ascii_start().len()
}

pub(super) fn starts_with_any(text: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| text.starts_with(prefix))
}

pub(super) fn contains_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

/// Returns the runs of letters in a text.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty())
}

/// Returns whether a list that is separated by spaces has this word, in either case.
pub(super) fn is_listed(word: &str, list: &str) -> bool {
    list.split(' ').any(|listed| listed.eq_ignore_ascii_case(word))
}

/// Returns whether a program, given by its name or its path, is a shell.
pub(crate) fn is_shell(program: &str) -> bool {
    program.rsplit('/').next().is_some_and(|name| is_listed(name, "ash bash busybox dash ksh sh zsh"))
}

pub(super) fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the file name in a location such as `src/wal.rs:3:5`.
pub(super) fn file_name(location: &str) -> &str {
    location.rsplit('/').next().and_then(|it| it.split(':').next()).unwrap_or_default()
}

/// Formats a location such as `src/wal.rs:3:5` without the parts that change when lines move.
pub(super) fn file_and_column(location: &str) -> String {
    let column = location.trim_end_matches(':').rsplit(':').next().unwrap_or_default();
    format!("{}, column {column}", file_name(location))
}
