//! Finds out whether the tests that have failed were run again, and have then passed.

use stormglass_harness::internal::LaterPass;

use super::name_in;
use crate::output::runners::summary;

/// The words and signs with which runners mark a test that has passed.
const PASS_MARKS: [&str; 7] = ["ok", "OK", "PASS", "PASS:", "PASSED", "✓", "✔"];

/// The most failed tests that are followed.
const MAX_TESTS: usize = 100;

#[derive(Default)]
pub(super) struct Retries {
    /// The tests that have failed, and have not passed since.
    failing: Vec<String>,
    has_named_pass: bool,
    /// Whether the latest summary has failures, if there was one since the latest failed test.
    has_failing_summary: Option<bool>,
    /// Whether a line has reported a failure that cannot be from a log, as `FAILED attempt 1, retrying` can.
    pub(super) has_clear_failure: bool,
}

impl Retries {
    pub(super) fn read(&mut self, line: &str) {
        let line = line.trim_end();
        if let Some(name) = name_in(line) {
            let is_sentence = name.contains(' ') && !name.contains("::") && !name.ends_with(')');
            self.has_clear_failure |= !is_sentence || !line.starts_with("FAIL");
            self.has_failing_summary = None;
            if self.failing.len() < MAX_TESTS && self.failing.iter().all(|other| other != name) {
                self.failing.push(name.to_owned());
            }
        } else if let Some(has_failures) = summary_has_failures(line) {
            self.has_clear_failure |= has_failures;
            self.has_failing_summary = Some(has_failures);
        } else if !self.failing.is_empty() && line.split_whitespace().any(|word| PASS_MARKS.contains(&word)) {
            let before = self.failing.len();
            self.failing.retain(|name| !names(line, name));
            if self.failing.len() < before {
                (self.has_named_pass, self.has_failing_summary) = (true, None);
            }
        }
    }

    pub(super) fn later_pass(&self) -> LaterPass {
        match self.has_failing_summary {
            Some(true) => LaterPass::None,
            _ if self.has_named_pass && self.failing.is_empty() => LaterPass::Named,
            Some(false) => LaterPass::Unnamed,
            None => LaterPass::None,
        }
    }
}

/// Returns whether a summary has failures, or `None` for any other line. Go and unittest count none if all tests pass.
fn summary_has_failures(line: &str) -> Option<bool> {
    match line {
        "FAIL" | "The following tests FAILED:" => Some(true),
        _ if line.starts_with("100% tests passed, ") => Some(false),
        "OK" | "PASS" => Some(false),
        _ if line.starts_with("OK (") => Some(false),
        _ => summary::failures(line).map(|count| count > 0),
    }
}

/// Returns whether a line has the name of a test, and not only a longer one such as that of a subtest.
fn names(line: &str, name: &str) -> bool {
    line.match_indices(name).any(|(at, _)| {
        let around = [line[..at].chars().next_back(), line[at + name.len()..].chars().next()];
        around.into_iter().flatten().all(char::is_whitespace)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pass_of_the_same_test_clears_its_failure() {
        for (output, expected) in [
            ("--- FAIL: TestA (0.1s)\nFAIL\n--- PASS: TestA (0.1s)\nPASS", LaterPass::Named),
            ("--- FAIL: TestA (0.1s)\n--- PASS: TestA (0.1s)\nFAIL", LaterPass::None),
            ("--- FAIL: TestA (0.1s)\n--- PASS: TestAB (0.1s)", LaterPass::None),
            ("test a::b ... FAILED\ntest a::b ... ok\ntest result: ok. 1 passed; 0 failed", LaterPass::Named),
            ("FAIL: test_a (m.T)\nFAILED (failures=1)\nRan 1 test\nOK", LaterPass::Unnamed),
        ] {
            let mut retries = Retries::default();
            output.lines().for_each(|line| retries.read(line));
            assert_eq!(retries.later_pass(), expected, "{output}");
        }
    }
}
