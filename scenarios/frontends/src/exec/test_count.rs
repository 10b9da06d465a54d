//! Detects from the output of common test runners that no test was run.

use crate::output::without_colors;

/// The prefixes of the lines in which a test runner says that it found no test.
const NONE_FOUND: [&str; 7] = [
    // These messages come from CTest, Jest, Vitest, Surefire, PHPUnit and dotnet.
    "No tests were found",
    "No tests found",
    "No test files found",
    "[INFO] No tests to run",
    "[INFO] Tests are skipped",
    "No tests executed",
    "No test matches the given",
];

/// The pattern of a test runner's summary line: the text before and after the number of tests. For
/// example, `Summary("Ran ", " test")` matches `Ran 3 tests`.
struct Summary(&'static str, &'static str);

const NODE_TAP: Summary = Summary("# pass ", "");

/// The parts of a summary line that count skipped tests which its total includes, for Surefire and RSpec.
const SKIPPED: [Summary; 2] = [Summary("Skipped: ", ""), Summary("", " pending")];

const SUMMARIES: [Summary; 12] = [
    // The summary lines of Rust, Python's unittest, GoogleTest and CTest.
    Summary("test result: ok. ", " passed"),
    Summary("Ran ", " test"),
    Summary("[  PASSED  ] ", " test"),
    Summary("100% tests passed, 0 tests failed out of ", ""),
    // The summary lines of Surefire, JUnit and PHPUnit.
    Summary("[INFO] Tests run: ", ","),
    Summary("[WARNING] Tests run: ", ","),
    Summary("OK (", " test"),
    // The summary lines of Node.js, Mocha, RSpec and Minitest.
    NODE_TAP,
    Summary("ℹ pass ", ""),
    Summary("", " passing ("),
    Summary("", " examples, 0 failures"),
    Summary("", " runs, 0 assertions"),
];

/// Counts the tests that ran, using the summaries in a program's output. There may be several
/// summaries, because a script may start several test runners.
#[derive(Default)]
pub(super) struct TestCount {
    has_empty_suite: bool,
    /// A lower bound on the number of tests that have run.
    tests: u64,
    /// Whether Go has just warned that there are no tests to run. Go still prints `PASS`
    /// afterwards.
    follows_go_warning: bool,
    go: GoResults,
    /// The value of `tests` when the current TAP stream began.
    before_tap: Option<u64>,
}

/// The results that `go test -v` has printed.
#[derive(Default)]
struct GoResults {
    has_skipped: bool,
    /// The number of passed tests without subtests. A parent passes even if all of them are skipped.
    passed: u64,
    /// The test of the previous result, if it has passed. Its subtests are printed after it.
    previous: Option<String>,
}

impl GoResults {
    fn read(&mut self, line: &str) {
        let Some((result @ ("--- PASS" | "--- SKIP"), rest)) = line.split_once(": ") else { return };
        let name = rest.split(' ').next().unwrap_or_default();
        self.passed -=
            u64::from(self.previous.take().is_some_and(|parent| name.starts_with(&(parent + "/"))));
        if result == "--- SKIP" {
            self.has_skipped = true;
        } else {
            self.passed += 1;
            self.previous = Some(name.to_owned());
        }
    }

    fn are_all_skipped(&self) -> bool {
        self.has_skipped && self.passed == 0
    }
}

impl TestCount {
    pub(super) fn read(&mut self, line: &[u8]) {
        let line = without_colors(&String::from_utf8_lossy(&line[..line.len().min(200)]));
        let line = line.trim().trim_matches(['=', ' ']);
        if let Some(skipped) = Summary("OK (skipped=", ")").count(line) {
            // Subtract the skipped tests, which Python's unittest included in its `Ran N tests`
            // line.
            self.tests = self.tests.saturating_sub(skipped);
            self.has_empty_suite = true;
        }
        if line.starts_with("TAP version ") {
            self.before_tap = Some(self.tests);
        } else if NODE_TAP.count(line).is_some() {
            // The summary replaces the `ok` lines, which Node also prints for a suite of skipped tests.
            self.tests = self.before_tap.take().unwrap_or(self.tests);
        }
        self.go.read(line);
        let count = match line {
            _ if self.go.are_all_skipped() && (line == "PASS" || line.starts_with("ok  \t")) => Some(0),
            "testing: warning: no tests to run" => {
                self.follows_go_warning = true;
                Some(0)
            }
            "PASS" => Some(u64::from(!std::mem::take(&mut self.follows_go_warning))),
            _ => count_in(line),
        };
        self.has_empty_suite |= count == Some(0);
        self.tests = self.tests.saturating_add(count.unwrap_or(0));
    }

    /// Returns whether at least one runner has printed a summary, and no runner has run a test.
    pub(super) fn is_zero(&self) -> bool {
        self.has_empty_suite && self.tests == 0
    }
}

impl Summary {
    fn count(&self, line: &str) -> Option<u64> {
        let rest = line.strip_prefix(self.0)?;
        let (digits, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        digits.parse().ok().filter(|_| rest.starts_with(self.1))
    }
}

/// Returns the minimum number of tests that ran according to one line of test runner output, or
/// `None` if the line says nothing about that.
fn count_in(line: &str) -> Option<u64> {
    if line == "1..0" || line.starts_with("1..0 #") || NONE_FOUND.iter().any(|start| line.starts_with(start))
    {
        return Some(0);
    }
    if let Some(count) = SUMMARIES.iter().find_map(|summary| summary.count(line)) {
        let skipped = line.split(", ").find_map(|part| SKIPPED.iter().find_map(|it| it.count(part)));
        return Some(count.saturating_sub(skipped.unwrap_or(0)));
    }
    // `go test` prints `ok` for a passing package, and TAP prints it for a passing test.
    if line.starts_with("ok ") {
        return Some(u64::from(
            !line.ends_with("[no tests to run]") && !line.to_lowercase().contains("# skip"),
        ));
    }
    // pytest, Jest and Vitest omit zero counts from their summaries, so " passed" means that at
    // least one test ran.
    if line.contains(" passed") {
        return Some(1);
    }
    let is_of_pytest = line.contains(" in ") && line.ends_with('s');
    let outcomes =
        line.strip_prefix("Tests").or(is_of_pytest.then_some(line))?.trim_start_matches([':', ' ']);
    (outcomes.starts_with("no tests ran") || Summary("", " skipped").count(outcomes).is_some()).then_some(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suites_and_skipped_tests_do_not_count() {
        for (output, is_zero) in [
            ("TAP version 13\n  ok 1 - a # SKIP\nok 1 - shop\n# pass 0", true),
            ("TAP version 13\n  ok 1 - a\nok 1 - shop\n# pass 1", false),
            ("Ran 1 test\nTAP version 13\nok 1 - shop\n# pass 0", false),
            ("[WARNING] Tests run: 2, Failures: 0, Errors: 0, Skipped: 2", true),
            ("2 examples, 0 failures, 2 pending", true),
            ("2 examples, 0 failures, 1 pending", false),
        ] {
            let mut count = TestCount::default();
            output.lines().for_each(|line| count.read(line.as_bytes()));
            assert_eq!(count.is_zero(), is_zero, "{output}");
        }
    }

    #[test]
    fn skipped_go_tests_do_not_count() {
        for (results, is_zero) in [
            ("--- SKIP: TestA (0s)", true),
            ("--- PASS: TestA (0s)\n    --- SKIP: TestA/b (0s)", true),
            ("--- PASS: TestA (0s)\n    --- PASS: TestA/a (0s)\n    --- SKIP: TestA/b (0s)", false),
            ("--- PASS: TestA (0s)\n--- SKIP: TestAB (0s)", false),
            ("", false),
        ] {
            let mut count = TestCount::default();
            results.lines().chain(["PASS", "ok  \tshop\t0.1s"]).for_each(|line| count.read(line.as_bytes()));
            assert_eq!(count.is_zero(), is_zero, "{results}");
        }
    }
}
