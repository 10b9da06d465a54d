//! Reads a program's output exactly as version 0.2.1 did.
//!
//! **Do not change what this module computes.** The ids in users' files derive from it, and its test
//! names are part of violations and therefore of digests. Improve `errors` and `runners` instead.

mod failed_tests;
mod last_error;
mod test_reports;

use std::collections::BTreeMap;

use stormglass_harness::internal::ErrorOrigin;
use stormglass_sim::process::Stream;

pub(super) use failed_tests::name_in;
pub(super) use last_error::fatal_message;
pub(super) use test_reports::{after_place, between_rulers};

/// The failed tests and the last error of one execution of a program.
#[derive(Default)]
pub(super) struct ReleasedReader {
    tests: failed_tests::FailedTests,
    reports: test_reports::TestReports,
    error: last_error::LastError,
}

impl ReleasedReader {
    pub(super) fn read(&mut self, stream: Stream, line: &str) {
        self.tests.read(line);
        self.reports.read(line);
        self.error.read(stream, line);
    }

    pub(super) fn tests(&self) -> &[String] {
        &self.tests.names
    }

    pub(super) fn assertions(&self) -> BTreeMap<String, String> {
        self.reports.assertions(&self.tests.names)
    }

    /// Returns the origin of a deliberate exit. `crash` has the stack of an abort, if there was one.
    pub(super) fn origin(&self, crash: ErrorOrigin) -> ErrorOrigin {
        self.error.report().unwrap_or_else(|| ErrorOrigin { message: self.error.last_line(), ..crash })
    }
}
