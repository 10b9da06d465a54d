//! Reads the failures that pytest and unittest report.

use stormglass_harness::internal::ErrorOrigin;

use super::{MAX_FAILURES, Results, Runner, headline, summary, test};
use crate::output::errors::Traceback;
use crate::output::test_names::{after_place, between_rulers, name_in};
use crate::output::text::{contains_any, starts_with_any, words};

/// Drops the generated part of an assertion's message if its source line is known. That part
/// consists of values, and even its wording depends on them.
fn without_generated_text(mut cause: ErrorOrigin) -> ErrorOrigin {
    let (Some(statement), Some(message)) = (&cause.statement, &cause.message) else { return cause };
    let text = message.trim_start_matches("AssertionError").trim_start_matches(": ");
    let own_text = match statement.contains(".assert") {
        true => text.split_once(" : ").map(|(_, own)| own),
        false => Some(text).filter(|it| !it.is_empty() && !it.starts_with("assert ")),
    };
    // The user's own message adds nothing if the source line has its template.
    let literals =
        || statement.split(['"', '\'']).skip(1).step_by(2).filter(|it| it.contains(' ')).flat_map(words);
    let own_text = own_text.filter(|own| !words(own).any(|word| literals().any(|it| it == word)));
    // Of a statement with several lines, only the first may be known.
    cause.message = own_text.or(statement.ends_with('(').then_some(text)).map(str::to_owned);
    cause
}

/// pytest prints a section for each failure, and then a list with their full names.
#[derive(Default)]
pub(super) struct Pytest {
    part: Option<Part>,
    sections: Vec<Section>,
}

#[derive(Clone, Copy, PartialEq)]
enum Part {
    Traceback,
    CapturedOutput,
    /// The warnings, the output of passed tests and the like.
    Other,
    List,
}

#[derive(Default)]
struct Section {
    heading: String,
    traceback: Traceback,
    /// Whether the traceback has Python's own format, as it does for exception groups.
    is_native: bool,
    /// The function and the failed line of the source excerpt whose location comes next.
    function: Option<String>,
    statement: Option<String>,
}

impl Runner for Pytest {
    fn read(&mut self, line: &str, results: &mut Results) {
        match between_rulers(line) {
            Some("FAILURES" | "ERRORS") => self.part = Some(Part::CapturedOutput),
            Some("short test summary info") => self.part = Some(Part::List),
            _ if self.part.is_none() => {}
            _ if summary::is_of_pytest(line) => self.finish(results),
            Some("PASSES" | "XFAILURES" | "XPASSES" | "warnings summary") => self.part = Some(Part::Other),
            _ if line.starts_with('!') && contains_any(line, &["Exit: ", "KeyboardInterrupt"]) => {
                results.abort(vec![ErrorOrigin::of(line.trim_matches(['!', ' ']))]);
            }
            _ if line.starts_with("INTERNALERROR>") => results.abort(Vec::new()),
            _ if self.part == Some(Part::List) => self.read_list(line, results),
            _ if self.part == Some(Part::Other) => {}
            Some(heading) if line.starts_with('_') => {
                self.sections.truncate(MAX_FAILURES);
                self.sections.push(Section { heading: heading.to_owned(), ..Section::default() });
                self.part = Some(Part::Traceback);
            }
            _ if line.starts_with("---") => self.part = Some(Part::CapturedOutput),
            _ => {
                if let Some(section) = self.sections.last_mut().filter(|_| self.part == Some(Part::Traceback))
                {
                    section.read(line);
                }
            }
        }
    }

    fn finish(&mut self, results: &mut Results) {
        for section in std::mem::take(self).sections {
            results.add_with(
                test(&section.heading, None),
                section.traceback.origins(),
                without_generated_text,
            );
        }
    }
}

impl Pytest {
    /// Reads a line such as `FAILED shop.py::Orders::test_paid - assert 1 == 0`.
    fn read_list(&mut self, line: &str, results: &mut Results) {
        let Some((kind @ ("FAILED" | "ERROR"), entry)) = line.split_once(' ') else { return };
        // The parameters in a name may contain the separator.
        let is_whole = |name: &str| !name.contains('[') || name.ends_with(']');
        let end = entry.match_indices(" - ").map(|(at, _)| at).find(|at| is_whole(&entry[..*at]));
        let name = &entry[..end.unwrap_or(entry.len())];
        let short = name.split_once("::").map_or(name, |(_, rest)| rest).replace("::", ".");
        let is_own = |section: &Section| {
            section.heading.replace("::", ".").strip_suffix(&short).is_some_and(|before| {
                (before.is_empty() || before.ends_with(' '))
                    && before.starts_with("ERROR ") == (kind == "ERROR")
            })
        };
        let causes = match self.sections.iter().position(is_own) {
            Some(index) => self.sections.remove(index).traceback.origins(),
            None if kind == "ERROR" => {
                Vec::from_iter(end.map(|at| ErrorOrigin::of(headline(&entry[at + " - ".len()..]))))
            }
            // `test_names` reads the formats that have no sections.
            None => return,
        };
        let name = if kind == "ERROR" { &format!("{name} (error)") } else { name };
        results.add_with(test(name, name_in(line)), causes, without_generated_text);
    }
}

impl Section {
    fn read(&mut self, line: &str) {
        let text = line.trim_start();
        self.is_native |= starts_with_any(line, &["Traceback (", "  + Exception Group"]);
        if self.is_native || starts_with_any(line, &["The above exception", "During handling"]) {
            self.traceback.read(line);
        } else if let Some(message) = line.strip_prefix("E ") {
            self.traceback.add_message(message.trim_start());
        } else if let Some(statement) = line.strip_prefix("> ") {
            self.statement = Some(statement.to_owned());
        } else if let Some(rest) = after_place(line, ".py:").filter(|_| line == text) {
            // The short format has the function here and the statement on the next line.
            let function = self.function.take().unwrap_or_else(|| "<module>".to_owned());
            self.traceback.add_frame(line, rest.strip_prefix("in ").unwrap_or(&function));
            if let Some(statement) = self.statement.take() {
                self.traceback.add_statement(&statement);
            }
        } else if let Some(definition) = text.trim_start_matches("async ").strip_prefix("def ") {
            self.function = self.function.take().or_else(|| definition.split('(').next().map(str::to_owned));
        } else {
            self.traceback.add_statement(text);
        }
    }
}

/// unittest prints a ruler, a heading and a traceback for each failed test or subtest.
#[derive(Default)]
pub(super) struct Unittest {
    follows_ruler: bool,
    heading: Option<String>,
    traceback: Option<Traceback>,
}

impl Runner for Unittest {
    fn read(&mut self, line: &str, results: &mut Results) {
        let is_ruler = |symbol| line.len() == 70 && line.bytes().all(|byte| byte == symbol);
        let follows_ruler = std::mem::replace(&mut self.follows_ruler, is_ruler(b'='));
        if follows_ruler && starts_with_any(line, &["FAIL: ", "ERROR: ", "UNEXPECTED SUCCESS: "]) {
            // A name is followed by its class. A script's own banner has none.
            self.heading = line.contains(" (").then(|| line.to_owned());
        } else if self.follows_ruler || starts_with_any(line, &["Ran ", "Stdout:", "Stderr:"]) {
            self.finish(results);
        } else if let Some(traceback) = &mut self.traceback {
            if !traceback.read(line) {
                traceback.add_message(line);
            }
        } else if self.heading.is_some() && is_ruler(b'-') {
            self.traceback = Some(Traceback::default());
        }
    }

    fn finish(&mut self, results: &mut Results) {
        let causes = self.traceback.take().map(|it| it.origins()).unwrap_or_default();
        if let Some(heading) = self.heading.take()
            && let Some((_, name)) = heading.split_once(": ")
        {
            results.add_with(test(name, name_in(&heading)), causes, without_generated_text);
        }
    }
}
