//! Recognises skipped tests in the output of `cargo test`, and lists those that CI may skip.

/// The note that CI records if it has no recorded histories to check.
pub(super) const NO_HISTORIES: &str = "the recorded histories, since STORMGLASS_HISTORIES names no folder";

/// A check that CI may skip.
struct Allowed {
    /// A part of the check's note.
    note: &'static str,
    reason: &'static str,
}

const ALLOWED: [Allowed; 4] = [
    Allowed { note: NO_HISTORIES, reason: "they come from other projects and are not in the repository" },
    Allowed {
        note: "needs objdump, and files to compare",
        reason: "it compares the files that a developer names",
    },
    Allowed {
        note: "ten servers for ten seconds",
        reason: "it runs ten real servers, and CI may have only two cores",
    },
    Allowed {
        note: "the_scripts_of_many_seeds_replay",
        reason: "it takes minutes, and another test runs the same check with fewer seeds",
    },
];

/// Parts of the reasons of `#[ignore]` that mark a test which another test runs.
const RUN_ELSEWHERE: [&str; 2] = ["other test", "the commands of the guide run it"];

/// Returns a note if a line of output says that a test was skipped or ignored.
pub(super) fn note_in(line: &str) -> Option<String> {
    if let Some((_, note)) = line.split_once("SKIPPED: ") {
        return Some(note.to_owned());
    }
    let (name, reason) = line.strip_prefix("test ")?.split_once(" ... ignored")?;
    // rustdoc lists a fragment of code that is marked `ignore` as a test.
    let is_skipped = !name.contains("(line ") && !RUN_ELSEWHERE.iter().any(|part| reason.contains(part));
    is_skipped.then(|| format!("{}{reason}", name.trim_end()))
}

/// Returns why CI may skip the check with this note, if it may.
pub(super) fn reason_for(note: &str) -> Option<&'static str> {
    ALLOWED.iter().find(|allowed| note.contains(allowed.note)).map(|allowed| allowed.reason)
}

/// Returns an error that names the skipped checks which are not allowed.
pub(super) fn deny(notes: &[String]) -> Result<(), String> {
    let denied = notes.iter().filter(|note| reason_for(note).is_none());
    let lines = String::from_iter(denied.map(|note| format!("  {note}\n")));
    if lines.is_empty() {
        return Ok(());
    }
    Err(format!(
        "these checks were skipped:\n{lines}install what they need in .ci/run, or allow them in xtask/src/ci/skips.rs"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_test_fails_unless_it_is_allowed() {
        for (line, is_denied) in [
            ("test a ... ok", false),
            ("test a ... SKIPPED: no gdb", true),
            ("test a ... ignored", true),
            ("test a ... ignored, flaky", true),
            ("test a ... ignored, part of another test", false),
            ("test a ... ignored, ten servers for ten seconds", false),
            ("test src/a.rs - b (line 8) ... ignored", false),
            ("test result: ok. 1 passed; 0 failed; 2 ignored", false),
        ] {
            assert_eq!(deny(note_in(line).as_slice()).is_err(), is_denied, "{line}");
        }
        let error = deny(&[NO_HISTORIES.into(), "no gdb".into()]).unwrap_err();
        assert!(error.contains("no gdb") && !error.contains(NO_HISTORIES), "{error}");
    }
}
