//! Reads the failures that Jest and Mocha report, and the errors of all JavaScript test runners.

use stormglass_harness::internal::{ErrorOrigin, FailedTest};

use super::{Results, Runner, summary, test, without_long_numbers};
use crate::output::errors::StackTrace;
use crate::output::test_names::name_in;
use crate::output::text::{file_and_column, indentation, is_number};

/// The separator between the names of a suite and of its test.
pub(super) const SEPARATOR: &str = " › ";

/// The maximum number of nested suites.
pub(super) const MAX_DEPTH: usize = 32;

/// A failed test whose error is being read.
pub(super) struct Failure {
    pub(super) test: FailedTest,
    pub(super) trace: Option<StackTrace>,
    statement: Option<String>,
    /// Whether the previous line was Jest's `Cause:`.
    expects_cause: bool,
}

impl Failure {
    pub(super) fn new<'a>(name: &str, short_names: impl IntoIterator<Item = &'a str>) -> Failure {
        Failure {
            test: test(&without_long_numbers(name), short_names),
            trace: None,
            statement: None,
            expects_cause: false,
        }
    }

    pub(super) fn read(&mut self, line: &str) {
        let text = line.trim_start();
        let Some(trace) = &mut self.trace else {
            // Mocha's advice after a timeout ends with an absolute path.
            self.trace = text.split(" For async tests").next().map(StackTrace::new);
            return;
        };
        if std::mem::replace(&mut self.expects_cause, text == "Cause:") {
            trace.read(&format!("Caused by: {text}"));
            self.statement = None;
        } else if let Some((_, source)) = text.strip_prefix("> ").and_then(|it| it.split_once(" | ")) {
            self.statement.get_or_insert_with(|| source.trim().to_owned());
        } else if !trace.read(line) && trace.message().ends_with("evaluated to a falsy value:") {
            self.statement.get_or_insert_with(|| text.to_owned());
        }
    }

    pub(super) fn report(self, results: &mut Results) {
        let mut causes = self.trace.as_ref().map(StackTrace::origins).unwrap_or_default();
        if let (Some(trace), [cause]) = (&self.trace, &mut causes[..]) {
            let place = trace.place_of_bare_assertion().filter(|_| self.statement.is_none());
            cause.frames.splice(..0, place.map(file_and_column));
            cause.place = place.map(str::to_owned);
            cause.statement = self.statement;
            // The name of an anonymous function depends on how the runner has called it.
            cause.frames.retain(|frame| !frame.ends_with("<anonymous>"));
        }
        results.add(self.test, causes);
    }
}

/// Jest prints `● NAME` and an indented error for each failure.
#[derive(Default)]
pub(super) struct Jest {
    current: Option<Failure>,
}

impl Runner for Jest {
    fn read(&mut self, line: &str, results: &mut Results) {
        if let Some(name) = line.strip_prefix("  ● ") {
            self.finish(results);
            self.current = name_in(line).map(|short| Failure::new(name, [short]));
        } else if line.starts_with("Jest: ") && line.contains("threshold") {
            results.abort(vec![ErrorOrigin::of(line)]);
        } else if indentation(line) == 0 {
            self.finish(results);
        } else if let Some(failure) = &mut self.current {
            failure.read(line);
        }
    }

    fn finish(&mut self, results: &mut Results) {
        if let Some(failure) = self.current.take() {
            failure.report(results);
        }
    }
}

/// Mocha prints a numbered list of the failures after its summary.
#[derive(Default)]
pub(super) struct Mocha {
    is_listing: bool,
    /// The lines of the heading that is being read: one for each suite, and one for the test.
    heading: Vec<String>,
    current: Option<Failure>,
}

impl Runner for Mocha {
    fn read(&mut self, line: &str, results: &mut Results) {
        if !self.is_listing || line.contains(" passing (") {
            self.finish(results);
            self.is_listing = summary::is_of_mocha(line);
            return;
        }
        let numbered =
            line.strip_prefix("  ").and_then(|it| it.split_once(") ")).filter(|(it, _)| is_number(it));
        if numbered.is_some() || (1..MAX_DEPTH).contains(&self.heading.len()) {
            self.finish(results);
            self.heading.push(numbered.map_or(line.trim_start(), |(_, title)| title).to_owned());
            self.heading.truncate(MAX_DEPTH);
            if let Some(name) = self.heading.join(SEPARATOR).strip_suffix(':') {
                self.current = Some(Failure::new(name, None));
                self.heading.clear();
            }
        } else if let Some(failure) = &mut self.current {
            failure.read(line);
            self.is_listing = !failure.trace.as_ref().is_some_and(StackTrace::has_ended);
        }
        results.is_reporting |= self.is_listing;
    }

    fn finish(&mut self, results: &mut Results) {
        if let Some(failure) = self.current.take() {
            failure.report(results);
        }
    }
}
