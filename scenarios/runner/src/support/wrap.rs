//! Wraps messages for the terminal.

/// The number of columns that a line may have, unless it holds a command, a path or quoted text.
pub const WIDTH: usize = 100;

const HANGING_INDENT: usize = 4;

/// Indents each line of a text without colours, and wraps it at `WIDTH`. The result has no final line break.
///
/// Lines break between clauses where possible, and never inside quotes, so that a phrase can be searched for
/// and a command can be copied.
pub fn wrapped(text: &str, indent: usize) -> String {
    wrapped_at(text, indent, |_| true)
}

/// Returns a line such as `checked: a; b; and 3 more (-v)`, with as many items as fit into `columns`. The first item is
/// always shown.
pub fn first_that_fit(label: &str, items: &[String], columns: usize) -> String {
    let first = |shown: usize| match items.len().saturating_sub(shown) {
        0 => format!("{label}{}", items.join("; ")),
        more => format!("{label}{}; and {more} more (-v)", items[..shown].join("; ")),
    };
    let fitting =
        (2..=items.len().min(columns)).rev().map(first).find(|line| line.chars().count() <= columns);
    fitting.unwrap_or_else(|| first(1))
}

/// Wraps an error message, in which commands and paths need not be quoted. A clause that may have one stays whole, and
/// so does a line that shows a command or a part of a file.
pub fn wrapped_error(text: &str) -> String {
    let is_prose = |clause: &str| !clause.contains(['/', '\\']) && !clause.contains(" --");
    let line = |line: &str| {
        let is_verbatim = line.starts_with([' ', '|']) && !line.starts_with("    ") || line.contains(" | ");
        let is_setting = line.split(' ').nth(1) == Some("=");
        if is_verbatim || is_setting { line.to_owned() } else { wrapped_at(line, 0, is_prose) }
    };
    Vec::from_iter(text.lines().map(line)).join("\n")
}

/// Wraps a text. `may_split` says whether a clause that does not fit may break between its words.
fn wrapped_at(text: &str, indent: usize, may_split: fn(&str) -> bool) -> String {
    let mut lines = Vec::new();
    for mut rest in text.lines() {
        let mut margin = indent;
        while let Some(at) = break_point(rest, WIDTH.saturating_sub(margin), may_split) {
            lines.push(format!("{:margin$}{}", "", rest[..at].trim_end()));
            rest = rest[at..].trim_start();
            margin = indent + HANGING_INDENT;
        }
        lines.push(format!("{:margin$}{rest}", ""));
    }
    lines.join("\n")
}

/// Returns the offset of the space at which to break a line, or `None` if it fits or has no such space. That is the last
/// one within `room` that ends a clause, or else a word. Spaces in quotes do not count, and no clause ends in a list.
fn break_point(line: &str, room: usize, may_split: fn(&str) -> bool) -> Option<usize> {
    let _first_excess_character = line.chars().nth(room)?;
    let splits_clause = may_split(line.split("; ").next().unwrap_or(line));
    let mut quote = None;
    let mut open_lists = 0_usize;
    let mut after_clause = None;
    let mut after_word = None;
    for (column, (at, c)) in line.char_indices().enumerate() {
        match c {
            _ if column > room && after_clause.or(after_word).is_some() => break,
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => {}
            '`' | '"' if line[at + 1..].contains(c) => quote = Some(c),
            '[' => open_lists += 1,
            ']' => open_lists = open_lists.saturating_sub(1),
            // An earlier break would leave little more than a label on the line.
            ' ' if column > room / 5 => {
                after_word = splits_clause.then_some(at);
                let ends_clause = line[..at].ends_with([':', ';', ',', '.']) || line[at..].starts_with(" (");
                if ends_clause && open_lists == 0 {
                    after_clause = Some(at);
                }
            }
            _ => {}
        }
    }
    after_clause.or(after_word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_paths_and_commands_whole() {
        let path = ["/my folder"; 12].concat();
        let command = format!("  stormglass run{}", " a, b".repeat(30));
        let wrapped = wrapped_error(&format!("{path}: not found\n{command}"));
        assert_eq!(wrapped, format!("{path}:\n    not found\n{command}"));
        let setting = format!("ignore = [{}]", ["\"a\""; 40].join(", "));
        assert_eq!(wrapped_error(&setting), setting);
        assert!(wrapped_error(&"word ".repeat(50)).lines().all(|line| line.len() <= WIDTH));
    }

    #[test]
    fn lines_break_between_clauses_and_outside_of_quotes() {
        let clause = ["wörd"; 12].join(" ");
        assert_eq!(wrapped(&format!("{clause}: {clause}"), 2), format!("  {clause}:\n      {clause}"));
        let quoted = format!("`{clause}, {clause}`");
        assert_eq!(wrapped(&format!("{clause} {quoted} end"), 0), format!("{clause}\n    {quoted}\n    end"));
        let list = format!("read {:?}", [100; 12]);
        assert_eq!(wrapped(&format!("{clause}, {list}"), 0), format!("{clause},\n    {list}"));
        let long = wrapped(&["wörd"; 99].join(" "), 2);
        assert!(long.lines().all(|line| line.chars().count() <= WIDTH), "{long}");
        assert_eq!(long.split_whitespace().count(), 99);
    }
}
