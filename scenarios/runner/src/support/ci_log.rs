//! Keeps a program's text from being obeyed by the CI service in whose log it appears.

use std::borrow::Cow;

use anstream::adapter::strip_str;

/// The commands that count anywhere in a line: those of GitHub and Azure, of TeamCity, of GitLab, and of Buildkite.
/// Each replacement is an escape of JSON, so that JSON keeps its meaning.
const ANYWHERE: [(&str, &str); 7] = [
    ("##[", r"#\u0023["),
    ("##vso[", r"#\u0023vso["),
    ("##teamcity[", r"#\u0023teamcity["),
    ("section_start:", r"section_start\u003a"),
    ("section_end:", r"section_end\u003a"),
    ("\u{1b}]133", r"\u001b]133"),
    ("\u{1b}_bk;", r"\u001b_bk;"),
];

/// The beginnings of lines with which Buildkite folds its log. Anywhere else they are ordinary text.
const BUILDKITE_GROUPS: [&str; 4] = ["--- ", "+++ ", "~~~ ", "^^^ +++"];

/// A CI service sets one of these variables.
const VARIABLES: [&str; 7] =
    ["CI", "GITHUB_ACTIONS", "TF_BUILD", "GITLAB_CI", "BUILDKITE", "CIRCLECI", "TEAMCITY_VERSION"];

/// Escapes everything in a text that a CI service would take for a command.
pub fn inert(text: &str) -> Cow<'_, str> {
    escape(text, || std::env::var_os("BUILDKITE").is_some())
}

/// Does the same as [`inert`] for output that may also be piped, and so is changed only in CI.
pub fn inert_in_ci(bytes: &[u8]) -> Cow<'_, [u8]> {
    if !VARIABLES.iter().any(|name| std::env::var_os(name).is_some()) {
        return Cow::Borrowed(bytes);
    }
    let mut escaped = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        escaped.extend(inert(chunk.valid()).as_bytes());
        escaped.extend(chunk.invalid());
    }
    Cow::Owned(escaped)
}

fn escape(text: &str, is_buildkite: impl Fn() -> bool) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for (command, escaped) in ANYWHERE {
        if text.contains(command) {
            text = Cow::Owned(text.replace(command, escaped));
        }
    }
    // GitHub obeys `::` after blanks too, and colours are removed from a log.
    let is_of_github =
        |line: &str| line.contains("::") && strip_str(line).to_string().trim_start().starts_with("::");
    let is_group =
        |line: &str| BUILDKITE_GROUPS.iter().any(|start| line.starts_with(start)) && is_buildkite();
    let lines = || text.split_inclusive(['\n', '\r']);
    if !lines().any(|line| is_of_github(line) || is_group(line)) {
        return text;
    }
    let escape_line = |line: &str| match line {
        _ if is_of_github(line) => line.replacen(':', r"\u003a", 1),
        _ if is_group(line) => format!(" {line}"),
        _ => line.to_owned(),
    };
    Cow::Owned(lines().map(escape_line).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_command_is_left_and_other_text_stays() {
        let commands = "a ###[error]x ##vso[task.complete]\n  ::stop-commands::x\r::add-mask::y\n\u{1b}[31m::error::z\n--- group";
        assert_eq!(
            escape(commands, || true),
            "a ##\\u0023[error]x #\\u0023vso[task.complete]\n  \\u003a:stop-commands::x\r\\u003a:add-mask::y\n\
             \u{1b}[31m\\u003a:error::z\n --- group"
        );
        let ordinary = "std::fs::read\n## Heading [1]\n--- FAIL: TestVote";
        assert_eq!(escape(ordinary, || false), ordinary);
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = serde_json::json!({"text": "\\##[error] section_end:1:x ::a"});
        let escaped = inert(&value.to_string()).into_owned();
        assert!(!escaped.contains("##[") && !escaped.contains("section_end:"), "{escaped}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }
}
