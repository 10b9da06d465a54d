//! Comments that accept mutants: `// mutants: REASON`, or `// mutants(OPERATOR, …): REASON` for some kinds of changes.
//!
//! A comment applies to the statement, arm or item that begins on its line or on the next line of code.

use std::ops::RangeInclusive;

use crate::operators;

/// The comments of a file.
#[derive(Default)]
pub(crate) struct Accepted(Vec<Comment>);

struct Comment {
    /// The line that the comment applies to, from 1.
    line: usize,
    operators: Vec<String>,
    reason: String,
}

impl Accepted {
    /// Reads the comments of a file.
    ///
    /// # Errors
    /// If a comment names an unknown operator, or gives no reason. Returns its line and what is wrong.
    pub(crate) fn read(text: &str) -> Result<Accepted, (usize, String)> {
        let lines: Vec<&str> = text.lines().collect();
        let mut found = Vec::new();
        for (index, line) in lines.iter().enumerate() {
            let Some((before, comment)) = line.split_once("// mutants") else { continue };
            // Other comments may begin with the word, too.
            if !comment.starts_with([':', '(']) {
                continue;
            }
            let (operators, reason) = comment.split_once(':').unwrap_or((comment, ""));
            let operators = operators.trim_matches(['(', ')']).split(',').map(str::trim);
            let operators: Vec<String> =
                operators.filter(|name| !name.is_empty()).map(str::to_owned).collect();
            if let Some(unknown) = operators.iter().find(|name| !operators::ALL.contains(&name.as_str())) {
                let known = operators::ALL.join(", ");
                return Err((index + 1, format!("no mutant is called `{unknown}`; the names are: {known}")));
            }
            if reason.trim().is_empty() {
                return Err((
                    index + 1,
                    "write why these mutants are accepted: `// mutants: REASON`".to_owned(),
                ));
            }
            let is_code = |line: &&str| {
                !line.trim().is_empty() && !["//", "#["].iter().any(|it| line.trim_start().starts_with(it))
            };
            let next = lines[index + 1..].iter().position(is_code).unwrap_or(0) + 1;
            let line = index + 1 + if before.trim().is_empty() { next } else { 0 };
            found.push(Comment { line, operators, reason: reason.trim().to_owned() });
        }
        Ok(Accepted(found))
    }

    /// Returns the operators and reason of each comment that applies to code beginning on these lines.
    pub(crate) fn on(&self, lines: RangeInclusive<usize>) -> Vec<(Vec<String>, String)> {
        let found = self.0.iter().filter(|comment| lines.contains(&comment.line));
        found.map(|comment| (comment.operators.clone(), comment.reason.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_applies_to_its_line_or_the_next_one_with_code() {
        let text = "// mutants: never used\n\n/// Documented.\n#[inline]\nfn f() {\n    a(); // mutants(call left out, boundary): only a hint\n}";
        let accepted = Accepted::read(text).unwrap_or_default();
        assert_eq!(accepted.on(4..=5), [(vec![], "never used".to_owned())]);
        let operators = vec!["call left out".to_owned(), "boundary".to_owned()];
        assert_eq!(accepted.on(6..=6), [(operators, "only a hint".to_owned())]);
        assert!(accepted.on(1..=4).is_empty());
    }
    #[test]
    fn a_comment_with_a_mistake_is_an_error() {
        let error = |text| Accepted::read(text).err().map(|(line, _)| line);
        assert_eq!(error("a();\na(); // mutants(call left-out): only a hint"), Some(2));
        assert_eq!(error("a(); // mutants:"), Some(1));
        assert_eq!(error("a(); // mutants(boundary)"), Some(1));
        assert_eq!(error("// mutants are small mistakes: here are some"), None);
    }
}
