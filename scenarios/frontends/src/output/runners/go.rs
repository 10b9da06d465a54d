//! Reads the failures that Go's test programs and `go test` report.

use stormglass_harness::internal::ErrorOrigin;
use stormglass_sim::process::Stream;

use super::{MAX_FAILURES, Results, Runner, test, without_long_numbers};
use crate::output::errors::{Errors, mentions_retry};
use crate::output::test_names::after_place;
use crate::output::text::{indentation, is_listed, starts_with_any, words};

/// Go prints `t.Log` and `t.Error` alike. A message with one of these words is taken for an error.
const ASSERTION_WORDS: &str =
    "want wanted expected unexpected should must mismatch wrong incorrect lost missing duplicate twice stale";

/// The maximum number of errors that are kept of one test.
const MAX_ERRORS: usize = 10;

/// The state of one package's tests.
#[derive(Default)]
pub(super) struct GoTest {
    /// The tests that have failed or may still fail. The one that was mentioned last is at the end.
    tests: Vec<Test>,
    /// The errors outside of the tests' messages. It is `None` until the output looks like Go's.
    errors: Option<Errors>,
    /// Whether the lines follow `--- FAIL`, where their indentation shows which test they belong to.
    is_nested: bool,
    /// Whether the test program has printed its final `FAIL`.
    is_complete: bool,
}

#[derive(Default)]
struct Test {
    name: String,
    /// The indentation of its `--- FAIL` line, if it has failed.
    failed_at: Option<usize>,
    /// Its messages that look like errors, one for each line of source code.
    errors: Vec<Message>,
    last: Option<Message>,
    /// Its panic and its data races.
    crashes: Vec<ErrorOrigin>,
}

struct Message {
    location: String,
    text: String,
}

impl Runner for GoTest {
    fn read(&mut self, line: &str, results: &mut Results) {
        let text = line.trim_start();
        let name_after = |prefix| text.strip_prefix(prefix).and_then(|it: &str| it.split(" (").next());
        if let Some(name) = name_after("--- FAIL: ") {
            self.mention(name, results).failed_at = Some(indentation(line));
            self.is_nested = true;
        } else if let Some(name) = ["=== RUN ", "=== CONT ", "=== NAME "].into_iter().find_map(name_after) {
            self.mention(name.trim(), results);
            self.is_nested = false;
        } else if let Some(name) = ["--- PASS: ", "--- SKIP: "].into_iter().find_map(name_after) {
            self.tests.retain(|test| test.name != name || test.failed_at.is_some());
        } else if line.starts_with("FAIL\t") {
            if line.ends_with(" failed]") {
                results.abort(vec![ErrorOrigin::of(line.replace('\t', " "))]);
            } else if !self.is_complete && !self.has_failed() {
                results.abort(self.reasons());
            }
            self.finish(results);
            results.is_reporting = true;
        } else if line.starts_with("ok  \t") {
            self.finish(results);
            results.is_reporting = true;
        } else if line == "FAIL" && self.has_failed() {
            self.is_complete = true;
            self.finish(results);
            self.is_complete = true;
            results.is_reporting = true;
        } else if !self.read_message(line) {
            if starts_with_any(line, &["panic: ", "fatal error: ", "WARNING: DATA RACE"]) {
                self.errors.get_or_insert_default();
                self.is_complete = false;
            }
            if let Some(errors) = &mut self.errors {
                errors.read(Stream::Stdout, line);
            }
        }
    }

    fn finish(&mut self, results: &mut Results) {
        let reasons = self.reasons();
        let GoTest { mut tests, is_complete, errors, .. } = std::mem::take(self);
        tests.retain(|test| test.failed_at.is_some());
        if let Some(last) = tests.last_mut().filter(|_| !is_complete) {
            if errors.is_some_and(|it| it.is_panic_of_test()) {
                last.last.take_if(|message| !message.is_error());
                last.crashes.extend(reasons);
            } else {
                results.abort(reasons);
            }
        }
        for failed in &tests {
            let messages = failed.errors.iter().chain(&failed.last).map(|it| ErrorOrigin::of(&it.text));
            let causes = Vec::from_iter(messages.chain(failed.crashes.iter().cloned()));
            if !causes.is_empty() || !tests.iter().any(|other| failed.is_parent_of(&other.name)) {
                let (top, subtest) = failed.name.split_at(failed.name.find('/').unwrap_or(failed.name.len()));
                results.add(test(&format!("{top}{}", without_long_numbers(subtest)), [top]), causes);
                // Go counts no failures, so its names must not make up for those of another runner.
                results.counted = results.counted.saturating_add(1);
            }
        }
    }
}

impl GoTest {
    fn has_failed(&self) -> bool {
        self.tests.iter().any(|test| test.failed_at.is_some())
    }

    fn reasons(&self) -> Vec<ErrorOrigin> {
        self.errors.iter().flat_map(Errors::clear_reasons).collect()
    }

    /// Makes this test the current one.
    fn mention(&mut self, name: &str, results: &mut Results) -> &mut Test {
        self.errors.get_or_insert_default();
        self.is_complete = false;
        let known =
            self.tests.iter().rposition(|test| test.name == name).map(|index| self.tests.remove(index));
        if known.is_none() {
            // A parent that continues with a subtest has probably only logged its last message.
            self.tests.iter_mut().filter(|test| test.is_parent_of(name)).for_each(Test::retire_last);
        }
        if self.tests.len() >= MAX_FAILURES {
            let value =
                |test: &Test| [test.failed_at.is_some(), !test.errors.is_empty(), test.last.is_some()];
            let least = (0..self.tests.len()).min_by_key(|index| value(&self.tests[*index]));
            results.report.has_unnamed |= self.tests.remove(least.unwrap_or(0)).failed_at.is_some();
        }
        let index = self.tests.len();
        self.tests.push(known.unwrap_or_else(|| Test { name: name.to_owned(), ..Test::default() }));
        &mut self.tests[index]
    }

    /// Reads a line such as `    shop_test.go:9: lost`. Returns false if it is not part of a message.
    fn read_message(&mut self, line: &str) -> bool {
        let depth = indentation(line);
        let is_owner = |test: &&mut Test| !self.is_nested || test.failed_at.is_some_and(|it| it < depth);
        if !line.starts_with("    ") {
            return false;
        }
        let Some(test) = self.tests.iter_mut().rfind(is_owner) else { return false };
        let text = line.trim_start();
        let location = text.split(' ').next().unwrap_or_default();
        if after_place(location, ".go:") == Some("") {
            test.retire_last();
            let text = text[location.len()..].trim_start();
            let errors = self.errors.as_mut().filter(|_| text.starts_with("race detected during"));
            let races = errors.map(Errors::take_races).unwrap_or_default();
            test.last =
                races.is_empty().then(|| Message { location: location.to_owned(), text: text.to_owned() });
            test.crashes.extend(races);
            test.crashes.truncate(MAX_FAILURES);
            return true;
        }
        // A message of testify begins on the next line, and is a table.
        let is_wanted = |it: &&mut Message| match text.starts_with("Messages:") {
            true => !it.text.contains("Messages:"),
            false => it.text.is_empty() && !text.contains(".go:"),
        };
        let Some(message) = test.last.as_mut().filter(is_wanted) else { return false };
        message.text =
            Vec::from_iter(message.text.split_whitespace().chain(text.split_whitespace())).join(" ");
        true
    }
}

impl Test {
    fn is_parent_of(&self, name: &str) -> bool {
        name.strip_prefix(&self.name).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Keeps the last message only if it looks like an error, because the test has continued.
    fn retire_last(&mut self) {
        let is_new = |message: &Message| self.errors.iter().all(|it| it.location != message.location);
        let error =
            self.last.take().filter(|it| self.errors.len() < MAX_ERRORS && is_new(it) && it.is_error());
        self.errors.extend(error);
    }
}

impl Message {
    fn is_error(&self) -> bool {
        let has_word = || words(&self.text).any(|word| is_listed(word, ASSERTION_WORDS));
        (self.text.starts_with("Error: ") || self.text.contains(" != ") || has_word())
            && !mentions_retry(&self.text)
    }
}
