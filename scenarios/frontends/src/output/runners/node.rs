//! Reads the failures that `node --test` reports, in the formats TAP and spec.

use stormglass_harness::internal::ErrorOrigin;
use stormglass_sim::process::Stream;

use super::javascript::{Failure, MAX_DEPTH, SEPARATOR};
use super::{MAX_FAILURES, Results, Runner};
use crate::output::errors::Errors;
use crate::output::test_names::name_in;
use crate::output::text::{indentation, starts_with_any};

/// Reports a failure. If a whole file has failed, Node says only "test failed", and `printed` has the
/// errors that the file printed before.
fn report(failure: Failure, printed: Vec<ErrorOrigin>, results: &mut Results) {
    let is_of_file =
        failure.trace.as_ref().is_some_and(|it| it.message().trim_matches('\'') == "test failed");
    if is_of_file && !printed.is_empty() {
        results.add(failure.test, printed)
    } else {
        failure.report(results)
    }
}

/// In TAP, a comment announces each test, and a block of YAML follows its result.
#[derive(Default)]
pub(super) struct Tap {
    /// The names of the current test and of the suites around it.
    path: Vec<String>,
    current: Option<Block>,
    printed: Errors,
    /// Whether a test has begun since the last summary.
    is_running: bool,
}

struct Block {
    failure: Failure,
    /// The indentation of its keys.
    depth: usize,
    key: String,
    is_suite: bool,
    only_subtests_failed: bool,
}

impl Runner for Tap {
    fn read(&mut self, line: &str, results: &mut Results) {
        let text = line.trim_start();
        let depth = indentation(line);
        if let Some(block) = self.current.as_mut().filter(|block| depth >= block.depth) {
            return block.read(line);
        }
        self.end_block(results);
        if let Some(name) = text.strip_prefix("# Subtest: ") {
            self.path.truncate((depth / 4).min(MAX_DEPTH));
            self.path.push(name.to_owned());
            self.is_running = true;
        } else if line.starts_with("1..") || line.starts_with("# fail ") {
            *self = Tap::default();
        } else if line.starts_with("Bail out!") {
            results.abort(vec![ErrorOrigin::of(line)]);
        } else if let Some(comment) = line.strip_prefix("# ") {
            self.printed.read(Stream::Stdout, comment);
        } else if text.starts_with("not ok ")
            && let Some(path) = self.path.get(..=depth / 4)
            && name_in(text).is_some_and(|name| name.starts_with(&path[depth / 4]))
        {
            let failure = Failure::new(&path.join(SEPARATOR), name_in(line).or(Some(&path[0])));
            let key = String::new();
            self.current =
                Some(Block { failure, depth: depth + 2, key, is_suite: false, only_subtests_failed: false });
        }
    }

    fn finish(&mut self, results: &mut Results) {
        self.end_block(results);
        if self.is_running {
            results.abort(Vec::new());
        }
    }
}

impl Tap {
    fn end_block(&mut self, results: &mut Results) {
        match self.current.take() {
            // Node counts a test whose subtests have failed, but not a suite.
            Some(block) if block.only_subtests_failed => results.named += usize::from(!block.is_suite),
            Some(block) => report(block.failure, std::mem::take(&mut self.printed).causes(), results),
            None => {}
        }
    }
}

impl Block {
    fn read(&mut self, line: &str) {
        let text = line.trim_start();
        if indentation(line) == self.depth {
            let (key, value) = text.split_once(": ").unwrap_or((text, ""));
            key.clone_into(&mut self.key);
            self.is_suite |= text == "type: 'suite'";
            self.only_subtests_failed |= text == "failureType: 'subtestsFailed'";
            if key == "error" && !value.starts_with('|') {
                let unquoted =
                    value.strip_prefix(['\'', '"', '`']).and_then(|it| it.strip_suffix(['\'', '"', '`']));
                self.failure.read(unquoted.unwrap_or(value));
            }
        } else if self.key == "error" {
            self.failure.read(line);
        } else if let Some(trace) = self.failure.trace.as_mut().filter(|_| self.key == "stack") {
            trace.add_frame(text);
        }
    }
}

/// The spec format has a tree of all tests, a summary, and a list of the failures without their suites.
#[derive(Default)]
pub(super) struct Spec {
    suites: Vec<String>,
    /// The failures in the tree that the list has not yet repeated.
    entries: Vec<Entry>,
    is_listing: bool,
    current: Option<Entry>,
    /// What a file has printed since Node pointed at the source of an uncaught exception.
    printed: Option<Errors>,
}

struct Entry {
    /// The name and the duration, which are the same in the tree and in the list.
    title: String,
    failure: Failure,
    printed: Vec<ErrorOrigin>,
    has_subtests: bool,
}

impl Runner for Spec {
    fn read(&mut self, line: &str, results: &mut Results) {
        if line == "✖ failing tests:" {
            self.is_listing = true;
        } else if !self.is_listing {
            self.read_tree(line);
        } else if indentation(line) > 0 {
            if let Some(entry) = &mut self.current {
                entry.failure.read(line);
            }
        } else if starts_with_any(line, &["✖ ", "⚠ ", "test at "]) {
            self.end_entry(results);
            let index = self.entries.iter().position(|entry| entry.title == line);
            self.current = index.map(|index| self.entries.remove(index));
        } else {
            self.finish(results);
        }
        results.is_reporting |= self.is_listing;
    }

    fn finish(&mut self, results: &mut Results) {
        self.end_entry(results);
        let Spec { entries, is_listing, suites, .. } = std::mem::take(self);
        if is_listing {
            results.named += entries.iter().filter(|entry| entry.has_subtests).count();
        } else if !entries.is_empty() && !suites.is_empty() {
            results.abort(Vec::new());
        }
    }
}

impl Spec {
    fn read_tree(&mut self, line: &str) {
        let text = line.trim_start();
        let depth = (indentation(line) / 2).min(MAX_DEPTH);
        if let Some(name) = text.strip_prefix("▶ ") {
            self.suites.truncate(depth);
            self.suites.push(name.to_owned());
        } else if let Some(title) = text.strip_prefix("✖ ").filter(|_| self.entries.len() < 2 * MAX_FAILURES)
        {
            let name = title
                .rsplit_once(" (")
                .filter(|(_, time)| time.contains("ms)"))
                .map_or(title, |(name, _)| name);
            let path = Vec::from_iter(self.suites.iter().take(depth).map(String::as_str).chain([name]));
            let short_names = name_in(text).into_iter().chain(path[0].split(" (").next());
            self.entries.push(Entry {
                title: text.to_owned(),
                failure: Failure::new(&path.join(SEPARATOR), short_names),
                printed: self.printed.take().map(|it| it.causes()).unwrap_or_default(),
                has_subtests: self.suites.get(depth).is_some_and(|suite| suite == name),
            });
        } else if text.starts_with('^') {
            self.printed = Some(Errors::default());
        } else if let Some(printed) = &mut self.printed {
            printed.read(Stream::Stdout, line);
        }
    }

    fn end_entry(&mut self, results: &mut Results) {
        if let Some(entry) = self.current.take() {
            report(entry.failure, entry.printed, results);
        }
    }
}
