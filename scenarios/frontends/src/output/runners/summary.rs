//! Reads how many failures a test runner has counted.

use crate::output::text::{is_listed, is_number, starts_with_any};

/// Returns the number of failures if the line is a runner's summary.
pub(in crate::output) fn failures(line: &str) -> Option<usize> {
    let text = line.trim_matches(['=', ' ']);
    // These are the summaries of unittest, Node and Surefire.
    if starts_with_any(line, &["FAILED (", "# fail ", "# cancelled ", "ℹ fail ", "ℹ cancelled "])
        || line.starts_with("[ERROR] Tests run: ") && !line.contains("Time elapsed")
    {
        let line = line.replace("expected failures", "expected");
        return sum(tokens(&line).rev(), "fail cancelled failures errors successes");
    }
    // These are the summaries of Rust, Jest and Vitest, and then of Mocha, GoogleTest and pytest.
    let is_summary = starts_with_any(text, &["test result: ", "Tests:  ", "Tests  ", "Errors  "])
        || is_of_mocha(line)
        || text.trim_end_matches('S').strip_suffix(" FAILED TEST").is_some_and(is_number)
        || is_of_pytest(line);
    is_summary.then(|| sum(tokens(text), "failed failing error errors").unwrap_or(0))
}

pub(super) fn is_of_mocha(line: &str) -> bool {
    line.strip_prefix("  ").and_then(|it| it.strip_suffix(" failing")).is_some_and(is_number)
}

/// Recognises a line such as `== 1 failed, 2 passed in 0.08s ==`.
pub(super) fn is_of_pytest(line: &str) -> bool {
    const WORDS: &str =
        "failed passed skipped deselected xfailed xpassed warning warnings error errors rerun subtests";
    let text = line.trim_matches(['=', ' ']);
    text.split(' ').next().is_some_and(is_number)
        && text.split_once(" in ").is_some_and(|(counts, time)| {
            time.split(['.', 's']).nth(1).is_some_and(|it| it.len() == 2 && is_number(it))
                && tokens(counts).all(|token| is_number(token) || is_listed(token, WORDS))
        })
}

fn tokens(text: &str) -> impl DoubleEndedIterator<Item = &str> + Clone {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|token| !token.is_empty())
}

/// Adds up the numbers that are followed by one of the `labels`.
fn sum<'a>(tokens: impl Iterator<Item = &'a str> + Clone, labels: &str) -> Option<usize> {
    let labelled = tokens.clone().zip(tokens.skip(1)).filter(|(_, label)| is_listed(label, labels));
    labelled.filter_map(|(number, _)| number.parse().ok()).reduce(usize::saturating_add)
}

#[cfg(test)]
mod tests {
    #[test]
    fn failures_are_counted_only_in_summaries() {
        for (line, count) in [
            ("== 1 failed, 7 passed, 4 xfailed, 2 errors in 61.08s (0:01:01) ==", Some(3)),
            ("FAILED (failures=1, errors=2, expected failures=7, unexpected successes=1)", Some(4)),
            ("test result: FAILED. 7 passed; 2 failed; 0 ignored", Some(2)),
            ("[ERROR] Tests run: 9, Failures: 1, Errors: 2, Skipped: 4", Some(3)),
            ("[ERROR] Tests run: 9, Failures: 1, Errors: 2, Time elapsed: 1 s", None),
            ("Tests:       2 failed, 7 passed, 9 total", Some(2)),
            ("ℹ fail 2", Some(2)),
            (" 2 FAILED TESTS", Some(2)),
            ("3 failed requests in 0.25s", None),
        ] {
            assert_eq!(super::failures(line), count, "{line}");
        }
    }
}
