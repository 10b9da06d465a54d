//! The names of failed tests, from the output of common test runners.

/// The text before and after a name.
struct Pattern(&'static str, &'static str);

const PATTERNS: [Pattern; 13] = [
    // Go; its subtests are indented.
    Pattern("--- FAIL: ", " ("),
    // Rust.
    Pattern("test ", " ... FAILED"),
    Pattern("---- ", " stdout ----"),
    // unittest, Automake.
    Pattern("FAIL: ", ""),
    // pytest.
    Pattern("FAILED ", " - "),
    Pattern("FAILED ", ""),
    // GoogleTest.
    Pattern("[  FAILED  ] ", " ("),
    // Surefire.
    Pattern("[ERROR] ", " -- Time elapsed"),
    Pattern("[ERROR] ", "  Time elapsed"),
    // TAP, Node, Jest, Vitest.
    Pattern("not ok ", ""),
    Pattern("✖ ", " ("),
    Pattern("  ● ", ""),
    Pattern(" FAIL  ", ""),
];

/// The most names of a run.
const MOST: usize = 100;

/// The tests that have failed in a run, in the order of their reports.
#[derive(Default)]
pub(super) struct FailedTests {
    pub(super) names: Vec<String>,
}

impl FailedTests {
    pub(super) fn read(&mut self, line: &str) {
        if let Some(name) = name_in(line.trim_end()).map(|name| format!("{name:.200}"))
            && !self.names.contains(&name)
            && self.names.len() < MOST
        {
            self.names.push(name);
        }
    }
}

pub(in crate::output) fn name_in(line: &str) -> Option<&str> {
    // unittest's errors begin like many logs.
    if let Some(name) = line.strip_prefix("ERROR: ").filter(|it| it.starts_with("test") && it.ends_with(')'))
    {
        return Some(name);
    }
    let name = PATTERNS.iter().find_map(|Pattern(before, after)| {
        let rest = line.strip_prefix(before)?;
        if after.is_empty() { Some(rest) } else { rest.split_once(after).map(|(name, _)| name) }
    })?;
    // TAP numbers its tests.
    let name = name
        .split_once(" - ")
        .filter(|(number, _)| number.parse::<u32>().is_ok())
        .map_or(name, |(_, rest)| rest);
    // "FAILED to connect" is a line of a log.
    let is_other = name.starts_with('(')
        || name.starts_with("to ")
        || name.to_lowercase().contains("# todo")
        || name == "Console";
    (!is_other).then(|| name.trim_end_matches(" - should panic"))
}

#[cfg(test)]
mod tests {
    use super::FailedTests;
    use crate::output::symptoms::without_colors;

    #[test]
    fn each_test_is_named_once_and_no_summary_is() {
        let output = "--- FAIL: TestA (0.01s)\n    --- FAIL: TestA/part (0.00s)\nFAIL\ntest b::c ... FAILED\n\
            ---- b::c stdout ----\nFAILED t.py::d - assert 1 - 1\nERROR: test_e (m.T)\nERROR: no disk\nFAILED (errors=1)\n\
            [  FAILED  ] S.f (0 ms)\n[  FAILED  ] 1 test, listed below:\nnot ok 3 - g h\r\nnot ok 4 - i # todo\n\
            [\x1b[1;31mERROR\x1b[m] j(T)  Time elapsed: 0.1 s  <<< FAILURE!\n[ERROR] Tests run: 1, Time elapsed: 1 s";
        let mut failed = FailedTests::default();
        output.split('\n').for_each(|line| failed.read(&without_colors(line)));
        assert_eq!(failed.names, ["TestA", "b::c", "t.py::d", "test_e (m.T)", "S.f", "g h", "j(T)"]);
    }
}
