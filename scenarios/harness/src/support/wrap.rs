//! Wraps messages for the terminal.

/// The number of columns that a line may have, unless it holds a command, a path or quoted text.
pub(crate) const WIDTH: usize = 100;

/// The additional indentation of a continued line.
const HANG: usize = 4;

/// Indents each line of a text without colours, and wraps it at `WIDTH`. The result has no final line break.
///
/// Lines break between clauses where possible, and never inside quotes, so that a phrase can be searched for
/// and a command can be copied.
pub fn wrapped(text: &str, indent: usize) -> String {
    let mut lines = Vec::new();
    for mut rest in text.lines() {
        let mut margin = indent;
        while let Some(at) = break_point(rest, WIDTH.saturating_sub(margin)) {
            lines.push(format!("{:margin$}{}", "", rest[..at].trim_end()));
            rest = rest[at..].trim_start();
            margin = indent + HANG;
        }
        lines.push(format!("{:margin$}{rest}", ""));
    }
    lines.join("\n")
}

/// Returns the offset of the space at which to break a line, or `None` if it fits or has no such space.
fn break_point(line: &str, room: usize) -> Option<usize> {
    line.chars().nth(room)?;
    let mut quote = None;
    let mut after_clause = None;
    let mut after_word = None;
    for (column, (at, c)) in line.char_indices().enumerate() {
        match c {
            _ if column > room && after_word.is_some() => break,
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => {}
            '`' | '"' if line[at + 1..].contains(c) => quote = Some(c),
            // An earlier break would leave little more than a label on the line.
            ' ' if column > room / 5 => {
                after_word = Some(at);
                if line[..at].ends_with([':', ';', ',', '.']) || line[at..].starts_with(" (") {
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
    fn lines_break_between_clauses_and_outside_of_quotes() {
        let clause = ["wörd"; 12].join(" ");
        assert_eq!(wrapped(&format!("{clause}: {clause}"), 2), format!("  {clause}:\n      {clause}"));
        let quoted = format!("`{clause}, {clause}`");
        assert_eq!(wrapped(&format!("{clause} {quoted} end"), 0), format!("{clause}\n    {quoted}\n    end"));
        let long = wrapped(&["wörd"; 99].join(" "), 2);
        assert!(long.lines().all(|line| line.chars().count() <= WIDTH), "{long}");
        assert_eq!(long.split_whitespace().count(), 99);
    }
}
