//! Reads the failures that Rust's test harness reports.

use std::collections::BTreeMap;

use stormglass_harness::internal::FailedTest;
use stormglass_sim::process::Stream;

use super::{MAX_FAILURES, Results, Runner, test};
use crate::output::errors::Errors;
use crate::output::test_names::name_in;
use crate::output::text::{is_number, starts_with_any};

/// The state of one test program.
#[derive(Default)]
pub(super) struct Cargo {
    is_running: bool,
    failed: Vec<String>,
    /// The errors in the output of each test, or with `--nocapture` of each thread.
    errors: BTreeMap<String, Errors>,
    current: Option<String>,
    is_captured: bool,
    /// Whether indented lines are the names of failed tests.
    is_listing: bool,
}

impl Runner for Cargo {
    fn read(&mut self, line: &str, results: &mut Results) {
        let count =
            line.strip_prefix("running ").and_then(|it| it.trim_end_matches('s').strip_suffix(" test"));
        if count.is_some_and(is_number) {
            self.finish(results);
            self.is_running = true;
        } else if line.starts_with("test result: ") {
            self.is_running = false;
            self.finish(results);
        } else if self.is_running {
            self.read_progress(line);
        }
    }

    fn finish(&mut self, results: &mut Results) {
        let Cargo { is_running, failed, errors, .. } = std::mem::take(self);
        for name in failed {
            let causes = errors.get(&name).map(Errors::causes).unwrap_or_default();
            // The name of a doctest ends with its line.
            let stable = name.split(" (line ").next().unwrap_or_default();
            results.add(FailedTest { has_exact_name: false, ..test(stable, [&*name]) }, causes);
        }
        if is_running {
            results.abort(Vec::new());
        }
    }
}

impl Cargo {
    fn read_progress(&mut self, line: &str) {
        let listed = line.strip_prefix("    ").filter(|_| self.is_listing);
        self.is_listing = listed.is_some() || line == "failures:";
        let reported = starts_with_any(line, &["test ", "---- "]).then(|| name_in(line)).flatten();
        if let Some(name) = listed.or(reported) {
            if self.failed.len() <= MAX_FAILURES && !self.failed.iter().any(|it| it == name) {
                self.failed.push(name.to_owned());
            }
            self.is_captured = line.starts_with("---- ");
            self.current = self.is_captured.then(|| name.to_owned());
            return;
        }
        let thread = line.strip_prefix("thread '").and_then(|it| it.split('\'').next());
        if thread.is_some() && !self.is_captured {
            self.current = thread.map(str::to_owned);
        }
        if let Some(name) = self.current.as_ref().filter(|_| self.errors.len() <= 2 * MAX_FAILURES) {
            // A test's own thread ends it as the main thread ends a program.
            let line =
                if thread == Some(name) { &line.replacen(&format!("'{name}'"), "'main'", 1) } else { line };
            self.errors.entry(name.clone()).or_default().read(Stream::Stdout, line);
        }
    }
}
