//! Finds failed tests by patterns of single lines, which also fit the runners that `runners` has no reader for.
//!
//! These *short names* lack their suites. The texts of violations use them, and `runners` adds the full names.

mod assertions;
mod patterns;
mod retries;

use std::collections::BTreeMap;

pub(super) use assertions::{after_place, between_rulers};
pub(super) use patterns::name_in;

/// The failed tests of one execution of a program.
#[derive(Default)]
pub(super) struct TestNames {
    tests: patterns::FailedTests,
    reports: assertions::TestReports,
    retries: retries::Retries,
}

impl TestNames {
    pub(super) fn read(&mut self, line: &str) {
        self.tests.read(line);
        self.reports.read(line);
        self.retries.read(line);
    }

    pub(super) fn later_pass(&self) -> stormglass_harness::internal::LaterPass {
        self.retries.later_pass()
    }

    pub(super) fn has_clear_failure(&self) -> bool {
        self.retries.has_clear_failure
    }

    pub(super) fn names(&self) -> &[String] {
        &self.tests.names
    }

    pub(super) fn assertions(&self) -> BTreeMap<String, String> {
        self.reports.assertions(&self.tests.names)
    }
}
