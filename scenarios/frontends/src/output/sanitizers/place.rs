//! Parses the place with which UBSan begins a report.

use crate::output::text::is_number;

/// What precedes `: runtime error: `.
#[derive(Debug, PartialEq)]
pub(super) enum Place {
    /// `FILE:LINE:COLUMN` or `FILE(LINE,COLUMN)`. The compiler may know no column, and then perhaps no line.
    Source { path: String, line: Option<String>, column: Option<String> },
    /// `<unknown>`, `(MODULE+OFFSET)` or an address.
    Code,
}

impl Place {
    /// Parses any text, since a path may contain any character.
    pub(super) fn parse(text: &str) -> Place {
        let is_address =
            |it: &str| it.strip_prefix("0x").is_some_and(|it| u64::from_str_radix(it, 16).is_ok());
        let in_module = text.strip_prefix('(').and_then(|it| it.strip_suffix(')')?.rsplit_once('+'));
        if text == "<unknown>" || is_address(text) || in_module.is_some_and(|(_, offset)| is_address(offset))
        {
            return Place::Code;
        }
        let in_brackets = text.strip_suffix(')').and_then(|it| it.rsplit_once('('));
        let text = match in_brackets.filter(|(_, numbers)| numbers.split(',').all(is_number)) {
            Some((path, numbers)) => format!("{path}:{}", numbers.replace(',', ":")),
            None => text.to_owned(),
        };
        let mut path = text.as_str();
        let mut numbers = Vec::new();
        while let Some((rest, number)) =
            path.rsplit_once(':').filter(|(_, it)| numbers.len() < 2 && is_number(it))
        {
            numbers.push(number.to_owned());
            path = rest;
        }
        Place::Source { path: path.to_owned(), line: numbers.pop(), column: numbers.pop() }
    }

    /// Returns whether this is certainly a place, and not a time or a word such as Go's `panic`.
    pub(super) fn is_unmistakable(&self) -> bool {
        match self {
            Place::Source { path, line, .. } => line.is_some() && path.contains(['.', '/', '<']),
            Place::Code => true,
        }
    }

    /// Returns the text that a program must contain if this place is in it. Of a path that could be a sentence, that
    /// is the whole.
    pub(super) fn mark(&self) -> Option<&str> {
        let Place::Source { path, .. } = self else { return None };
        if path.contains([' ', ':', '"', '\'', '=']) { Some(path) } else { path.rsplit('/').next() }
    }

    /// Reduces the path to its longest end that the program `contains`. The rest is the program's unfinished line.
    pub(super) fn remove_prefix(&mut self, contains: impl Fn(&str) -> bool) {
        let Place::Source { path, .. } = self else { return };
        let ends = Vec::from_iter(path.char_indices().map(|(at, _)| &path[at..]));
        let first = ends.partition_point(|end| !contains(&format!("{end}\0")));
        *path = ends.get(first).copied().unwrap_or_default().to_owned();
    }

    /// Returns `FILE:LINE` without the folders.
    pub(super) fn file_and_line(&self) -> Option<String> {
        let Place::Source { path, line, .. } = self else { return None };
        Some(format!("{}:{}", path.rsplit('/').next()?, line.as_ref()?))
    }

    /// Returns the parts that stay the same when lines move.
    pub(super) fn file_and_column(&self) -> Option<String> {
        let Place::Source { path, column, .. } = self else { return None };
        let file = path.rsplit('/').next().filter(|name| !name.is_empty())?;
        Some(column.as_ref().map_or_else(|| file.to_owned(), |column| format!("{file}, column {column}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_is_a_place() {
        for [text, name] in [
            ["src/a.c:3:5", "a.c, column 5"],
            ["a b/k=v:w/a.c:3", "a.c"],
            ["a.c(3,5)", "a.c, column 5"],
            ["<stdin>:3:5", "<stdin>, column 5"],
            ["(/bin/db+0x4f2a)", ""],
            ["<unknown>", ""],
        ] {
            let place = Place::parse(text);
            assert!(place.is_unmistakable(), "{text}");
            assert_eq!(place.file_and_column().unwrap_or_default(), name);
        }
        assert!(["panic", "12:00:01"].iter().all(|text| !Place::parse(text).is_unmistakable()));
    }
}
