//! Reads the failed tests from the output of test runners, and decides whether they explain the exit.
//!
//! Every reader sees every line, because a script may start several runners. The tests of a runner
//! without a reader here are those that `test_names` finds.

mod cargo;
mod go;
mod javascript;
mod node;
mod python;
pub(super) mod summary;

use std::collections::BTreeMap;

use stormglass_harness::internal::{ErrorOrigin, FailedTest, TestReport};
use stormglass_sim::process::Stream;

use super::errors::Errors;

/// The maximum number of failures that are kept. Further ones leave the exit unexplained.
const MAX_FAILURES: usize = 300;

/// A reader of one test runner's output.
trait Runner {
    /// Reads a line that is not blank.
    fn read(&mut self, line: &str, results: &mut Results);

    /// Reports what is left when the output ends.
    fn finish(&mut self, results: &mut Results);
}

/// The readers of all test runners.
#[derive(Default)]
pub(super) struct Runners {
    cargo: cargo::Cargo,
    go: go::GoTest,
    jest: javascript::Jest,
    mocha: javascript::Mocha,
    spec: node::Spec,
    tap: node::Tap,
    pytest: python::Pytest,
    unittest: python::Unittest,
    results: Results,
}

/// What the readers have found so far.
#[derive(Default)]
struct Results {
    report: TestReport,
    /// The number of failures according to the runners' summaries.
    counted: usize,
    /// The number of failures whose names were found.
    named: usize,
    /// The errors since a runner last reported on its tests.
    afterwards: Option<Errors>,
    /// Whether the current line is a summary, or belongs to a list of failures that follows one.
    is_reporting: bool,
}

impl Runners {
    fn each(&mut self, mut action: impl FnMut(&mut dyn Runner, &mut Results)) {
        let Runners { cargo, go, jest, mocha, spec, tap, pytest, unittest, results } = self;
        for runner in [cargo as &mut dyn Runner, go, jest, mocha, spec, tap, pytest, unittest] {
            action(runner, results);
        }
    }

    pub(super) fn read(&mut self, stream: Stream, line: &str) {
        let line = line.trim_end();
        if line.is_empty() {
            return;
        }
        let count = summary::failures(line);
        self.results.counted = self.results.counted.saturating_add(count.unwrap_or(0));
        self.results.is_reporting = count.is_some();
        self.each(|runner, results| runner.read(line, results));
        if self.results.is_reporting {
            self.results.afterwards = Some(Errors::default());
        } else if let Some(errors) = &mut self.results.afterwards {
            errors.read(stream, line);
        }
    }

    /// Returns the report, given the test names and assertions that `test_names` has found.
    pub(super) fn finish(mut self, names: &[String], assertions: &BTreeMap<String, String>) -> TestReport {
        self.each(|runner, results| runner.finish(results));
        let mut results = self.results;
        for name in names {
            if !results.report.failures.iter().any(|test| test.short_names.contains(name)) {
                let cause = assertions.get(name).map(|text| ErrorOrigin::of(headline(text)));
                results.add(
                    FailedTest { has_exact_name: false, ..test(name, [&**name]) },
                    Vec::from_iter(cause),
                );
            }
        }
        let mut report = results.report;
        for test in &mut report.failures {
            // Show the whole message, with its values, if it is about the same error.
            let whole = test.short_names.iter().find_map(|name| assertions.get(name));
            if let Some(whole) =
                whole.filter(|whole| test.assertion.as_ref().is_none_or(|it| whole.starts_with(it)))
            {
                test.assertion = Some(whole.clone());
            }
        }
        // The violation names the first of `names`, so that test is the main failure.
        report
            .failures
            .sort_by_cached_key(|test| names.iter().take_while(|it| !test.short_names.contains(it)).count());
        report.has_unnamed |= results.counted > results.named;
        report.other_errors.extend(results.afterwards.iter().flat_map(Errors::clear_reasons));
        report
    }
}

impl Results {
    /// Records a failed test, with one failure for each of its causes.
    fn add(&mut self, test: FailedTest, causes: Vec<ErrorOrigin>) {
        self.add_with(test, causes, |cause| cause);
    }

    /// Like `add`, but `reduce` selects the parts of each cause that identify it.
    fn add_with(
        &mut self,
        test: FailedTest,
        mut causes: Vec<ErrorOrigin>,
        reduce: impl Fn(ErrorOrigin) -> ErrorOrigin,
    ) {
        self.named += 1;
        if causes.is_empty() {
            causes.push(ErrorOrigin::default());
        }
        for cause in causes {
            if self.report.failures.len() == MAX_FAILURES {
                self.report.has_unnamed = true;
                return;
            }
            self.report.failures.push(FailedTest {
                assertion: cause.message.clone(),
                cause: reduce(cause),
                ..test.clone()
            });
        }
    }

    /// Records that a runner has failed outside its tests, for these reasons or for an unknown one.
    fn abort(&mut self, reasons: Vec<ErrorOrigin>) {
        self.report.is_cut_short |= reasons.is_empty();
        self.report.other_errors.extend(reasons);
        self.report.other_errors.truncate(MAX_FAILURES);
    }
}

/// Returns a failed test without a cause.
fn test<'a>(name: &str, short_names: impl IntoIterator<Item = &'a str>) -> FailedTest {
    FailedTest {
        name: name.to_owned(),
        has_exact_name: true,
        short_names: short_names.into_iter().map(|name| format!("{name:.200}")).collect(),
        ..FailedTest::default()
    }
}

/// Masks the words with five or more digits in a generated test name, such as seeds and ports.
fn without_long_numbers(name: &str) -> String {
    let mask = |part: &str| match part.bytes().filter(u8::is_ascii_digit).count() {
        5.. => format!("#{}", part.trim_start_matches(char::is_alphanumeric)),
        _ => part.to_owned(),
    };
    name.split_inclusive(|c: char| !c.is_alphanumeric()).map(mask).collect()
}

/// Returns the start of an assertion's message, without the diff that may follow.
fn headline(message: &str) -> &str {
    let mut ends = message.match_indices('\n').map(|(at, _)| at);
    // GoogleTest names the expression on the line after "Expected equality of these values:".
    let end = ends.nth(usize::from(message.starts_with("Expected equality of these values:")));
    let line = &message[..end.unwrap_or(message.len())];
    // Where pytest cuts a message depends on the length of its values.
    if line.ends_with("...") { line.split([':', ' ']).next().unwrap_or(line) } else { line }
}
