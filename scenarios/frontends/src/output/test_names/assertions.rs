//! Finds the failed assertion of each test in the output of common test runners.

use std::collections::{BTreeMap, VecDeque};

use super::patterns::name_in;

/// The maximum number of output sections that are kept.
const MAX_SECTIONS: usize = 300;
/// The maximum number of lines that are kept per section.
const MAX_LINES: usize = 200;

/// The maximum number of lines that are kept of a failed assertion's message.
const MAX_ASSERTION: usize = 12;

/// The title of the section in which `pytest --tb=line` prints one line for each failed test.
const ONE_LINE_EACH: &str = "FAILURES";

/// The beginnings of the lines with which Go and GoogleTest announce the output of a test.
const STARTS: [&str; 4] = ["=== RUN ", "=== CONT ", "=== NAME ", "[ RUN      ] "];

/// Prefixes of the lines that mark the end of an assertion message, such as stack frames, separator
/// lines and TAP (Test Anything Protocol) fields.
const ENDS: [&str; 13] = [
    "at ",
    "❯ ",
    "note: ",
    "stack backtrace",
    "---",
    "===",
    "code: ",
    "stack: ",
    "Test: ",
    "FAIL",
    "failures:",
    "Ran ",
    "Full diff",
];

/// The prefixes of lines in an assertion message that only give advice or explain notation.
const ADVICE: [&str; 7] =
    ["Use -v", "? ", "+  where ", "+  and ", "+ actual - expected", "Omitting ", "...Full output"];

/// A test runner's output, split into sections. Each line that names a test starts a new section.
#[derive(Default)]
pub(super) struct TestReports {
    sections: VecDeque<Section>,
}

struct Section {
    title: String,
    /// Whether the test is known to have failed.
    has_failed: bool,
    lines: Vec<String>,
    /// The message from pytest's `FAILED test - message` summary line. It is only a fallback,
    /// because pytest truncates it to the terminal width.
    summary: Option<String>,
}

impl TestReports {
    pub(super) fn read(&mut self, line: &str) {
        let line = line.trim_end();
        let started = || STARTS.iter().find_map(|start| line.strip_prefix(start)?.trim().split('/').next());
        let failed = name_in(line).or_else(|| between_rulers(line));
        let Some(title) = failed.or_else(started) else {
            if let Some(Section { lines, .. }) = self.sections.back_mut() {
                // Allow extra room for pytest's error lines, which start with `E`, because pages of
                // source code may have filled the section before them.
                let room = if line.starts_with("E  ") { 2 * MAX_LINES } else { MAX_LINES };
                lines.extend((lines.len() < room).then(|| line.to_owned()));
            }
            return;
        };
        for section in self.sections.iter_mut().filter(|it| failed == Some(&it.title)) {
            section.has_failed = true;
        }
        if self.sections.len() == MAX_SECTIONS {
            let passed = self.sections.iter().position(|section| !section.has_failed);
            self.sections.remove(passed.unwrap_or(MAX_SECTIONS - 1));
        }
        self.sections.push_back(Section {
            title: format!("{title:.200}"),
            has_failed: failed.is_some(),
            lines: Vec::new(),
            summary: line.strip_prefix("FAILED ").and_then(|it| Some(it.split_once(" - ")?.1.to_owned())),
        });
    }

    /// Maps each failed test in `names` to its assertion message. Omits a test if no message is
    /// found in the output.
    pub(super) fn assertions(&self, names: &[String]) -> BTreeMap<String, String> {
        let one_line_each = Vec::from_iter(
            self.titled(ONE_LINE_EACH).flat_map(|it| &it.lines).filter_map(|line| after_place(line, ".py:")),
        );
        let assertion = |(index, name): (usize, &String)| {
            // pytest's headings omit the file name, so several tests may share a heading. Match
            // such tests to their sections by order.
            let heading = |name: &str| name.split_once(".py::").map(|(_, test)| test.replace("::", "."));
            let found = heading(name).map_or_else(
                || self.titled(name).find_map(Section::assertion),
                |own| {
                    let earlier = names[..index].iter().filter(|it| heading(it).as_ref() == Some(&own));
                    self.titled(&own).nth(earlier.count())?.assertion()
                },
            );
            let found = found
                .or_else(|| (one_line_each.len() == names.len()).then(|| one_line_each[index].to_owned()))
                .or_else(|| self.titled(name).find_map(|section| section.summary.clone()));
            Some((name.clone(), found?))
        };
        names.iter().enumerate().filter_map(assertion).collect()
    }

    fn titled(&self, title: &str) -> impl Iterator<Item = &Section> {
        self.sections.iter().filter(move |section| section.title == title)
    }
}

impl Section {
    fn assertion(&self) -> Option<String> {
        // Take the last block of pytest's `E` lines. With chained exceptions, that block is the
        // exception that ended the test.
        let of_pytest = self.lines.rsplit(|it| it != "E" && !it.starts_with("E  ")).find(|it| !it.is_empty());
        let lines = match of_pytest {
            Some(lines) => Vec::from_iter(lines.iter().map(|line| line[1..].trim())),
            None => self.lines_from_message()?,
        };
        let lines = lines.into_iter().take_while(|line| !is_end(line));
        let mut lines = Vec::from_iter(lines.filter(|line| !line.is_empty() && !starts_with(line, &ADVICE)));
        // If the message contains a diff, drop its context lines, which are unrelated to the
        // failure.
        let is_change = |line: &str| starts_with(line, &["+ ", "- "]);
        if lines.iter().any(|line| is_change(line)) {
            lines.retain(|line| is_change(line) || line.starts_with(char::is_alphabetic));
        }
        let lines = Vec::from_iter(lines.iter().take(MAX_ASSERTION).map(|line| format!("{line:.1000}")));
        (!lines.is_empty()).then(|| lines.join("\n"))
    }

    /// Finds where the failure message starts in this section, and returns the lines from there on.
    fn lines_from_message(&self) -> Option<Vec<&str>> {
        let lines = Vec::from_iter(self.lines.iter().map(|line| line.trim()));
        let traceback = lines.iter().rposition(|line| line.starts_with("Traceback (")).unwrap_or(0);
        // Go prints log messages and failures in the same `x_test.go:LINE: TEXT` format. Take the
        // last such line, which is usually the failure.
        let of_go = (0..lines.len()).rev().find_map(|at| Some((at, after_place(lines[at], "_test.go:")?)));
        let (at, first) = of_go
            .filter(|(_, message)| !message.is_empty())
            .or_else(|| (traceback..lines.len()).find_map(|at| Some((at, message_start(lines[at])?))))?;
        Some([&[first], &lines[at + 1..]].concat())
    }
}

/// If `line` begins or introduces a failure message, returns the message text on that line.
fn message_start(line: &str) -> Option<&str> {
    if line.contains(" panicked at ") || line.ends_with(": Failure") || line.starts_with("error: |") {
        return Some("");
    }
    let word = line.split([' ', ':']).next()?;
    let is_exception =
        word != "Error" && ["Error", "Exception", "Failure"].iter().any(|it| word.ends_with(it));
    let is_message = is_exception || starts_with(line, &["Error:", "expect(", "panic: "]);
    line.strip_prefix("error: ").or(is_message.then_some(line))
}

fn is_end(line: &str) -> bool {
    // Jest follows the message with a source excerpt, whose lines look like `> 12 | code`.
    let is_number = |text: &str| text.trim_start_matches(['>', ' ']).parse::<u32>().is_ok();
    starts_with(line, &ENDS) || line.split_once(" |").is_some_and(|(before, _)| is_number(before))
}

fn starts_with(line: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|beginning| line.starts_with(beginning))
}

/// Extracts `MESSAGE` from a line of the form `FILE:LINE: MESSAGE`. `file` is the end of the file
/// name with the colon, such as `.py:`.
pub(in crate::output) fn after_place<'a>(line: &'a str, file: &str) -> Option<&'a str> {
    let (number, message) = line.split_once(file)?.1.split_once(':')?;
    number.parse::<u32>().ok().map(|_| message.trim())
}

/// Returns the title in a heading of pytest, such as `____ test_total ____`.
pub(in crate::output) fn between_rulers(line: &str) -> Option<&str> {
    let ruler = line.chars().next().filter(|first| ['_', '='].contains(first))?;
    let title = line.trim_matches(ruler).strip_prefix(' ')?.strip_suffix(' ')?;
    title.contains(char::is_alphanumeric).then_some(title)
}
