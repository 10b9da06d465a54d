//! Compiles and runs the code of the README and the guides, and compares the output that they show.

mod code;
mod output;
mod trace;

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

#[path = "../../../docs/examples/turnstile.rs"]
pub mod as_written;
#[path = "../../../docs/examples/turnstile_fixed.rs"]
pub mod fixed;

#[path = "../../../docs/examples/numbers.rs"]
pub mod dispenser;
#[path = "../../../docs/examples/numbers_fixed.rs"]
pub mod fixed_dispenser;

// The test programs of the guides, before and after their fixes.
mod counted_once {
    use super::as_written as turnstile;
    include!("../../../docs/examples/turnstile_test.rs");
}
mod counted_once_fixed {
    use super::fixed as turnstile;
    include!("../../../docs/examples/turnstile_test.rs");
}
#[cfg(target_os = "linux")]
mod front_page {
    #![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]
    include!("../../../docs/examples/files.rs");
}
mod numbers {
    use super::dispenser as numbers;
    include!("../../../docs/examples/numbers_stories.rs");
}
mod numbers_fixed {
    use super::fixed_dispenser as numbers;
    include!("../../../docs/examples/numbers_stories.rs");
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a folder of the workspace").to_owned()
}

/// The text of every guide, with its name.
fn guides() -> Vec<(String, String)> {
    let folder = root().join("docs");
    let mut guides: Vec<_> = ["start", "guides", "reference", "evaluation", "systems", "internals"]
        .into_iter()
        .flat_map(|part| fs::read_dir(folder.join(part)).expect("there are guides"))
        .map(|entry| entry.expect("readable").path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "md"))
        .map(|path| (path.display().to_string(), fs::read_to_string(&path).expect("a text")))
        .collect();
    for readme in ["README.md", "checker/README.md", "scenarios/harness/README.md"] {
        guides.push((readme.to_owned(), fs::read_to_string(root().join(readme)).expect("a text")));
    }
    guides.sort();
    assert!(guides.len() >= 5, "the guides are in {}", folder.display());
    guides
}

/// The blocks of a guide that are marked as `language`.
fn blocks<'a>(guide: &'a str, language: &str) -> Vec<&'a str> {
    let opening = format!("\n```{language}\n");
    let after = guide.match_indices(&opening).map(|(at, _)| &guide[at + opening.len()..]);
    after.map(|rest| &rest[..rest.find("```").expect("a block is closed")]).collect()
}

/// The code without indentation, empty lines, and the attributes of tests that fail on purpose.
fn bare(code: &str) -> String {
    code.lines()
        .map(str::trim)
        .filter(|line| {
            !line.is_empty() && !line.starts_with("#[should_panic") && !line.starts_with("#[ignore")
        })
        .fold(String::from("\n"), |mut text, line| {
            writeln!(text, "{line}").expect("memory");
            text
        })
}

#[test]
fn every_snippet_of_a_guide_is_compiled() {
    let compiled = [
        "scenarios/tests/guides/code.rs",
        "docs/examples/turnstile.rs",
        "docs/examples/turnstile_test.rs",
        "docs/examples/turnstile_fixed.rs",
        "docs/examples/numbers.rs",
        "docs/examples/numbers_fixed.rs",
        "docs/examples/numbers_stories.rs",
        "scenarios/examples/own_raft/main.rs",
        "docs/examples/visits.rs",
        "docs/examples/visits_fixed.rs",
        "docs/examples/visits_test.rs",
        "docs/examples/files.rs",
        "docs/examples/store/lib.rs",
        "docs/examples/store/lib_fixed.rs",
        "docs/examples/store/test.rs",
        "scenarios/external/crates/protocols/tests/raft_rs.rs",
        "systems/counter/src/protocol.rs",
        "systems/counter/src/spec.rs",
        "systems/counter/src/bugs.rs",
        "systems/counter/src/server.rs",
        "systems/base/src/sequential/check.rs",
        "systems/raft/src/bugs/mod.rs",
        "systems/examples/mapreduce_own.rs",
        "scenarios/builtin/kit/src/story/one_server.rs",
        "scenarios/builtin/stories/counter/src/lib.rs",
    ]
    .map(|path| bare(&fs::read_to_string(root().join(path)).expect(path)));
    let mut seen = 0;
    for (name, guide) in guides() {
        // rustdoc does not compile the body of a test, so it ignores the one on the front page of the harness.
        let language = if name == "scenarios/harness/README.md" { "rust,ignore" } else { "rust" };
        for block in blocks(&guide, language) {
            seen += 1;
            // `…` stands for what is left out; what is between must be there, line for line.
            for part in block.split("…\n") {
                let part = bare(part);
                assert!(
                    compiled.iter().any(|code| code.contains(&part)),
                    "{name} shows code that is in no compiled file:{part}"
                );
            }
        }
    }
    assert!(seen >= 8, "{seen} snippets");
}

/// The test above checks only unindented code fences that are marked `rust`. This test rejects the fences that it
/// would overlook: indented ones, unmarked ones, and other spellings such as `rs` or `rust,ignore`.
#[test]
fn no_snippet_of_a_tutorial_escapes_compilation() {
    let languages = ["rust", "console", "diff", "json", "python", "sh", "text", "toml", "yaml"];
    let docs = root().join("docs");
    let tutorials = [docs.join("start"), docs.join("guides").join("first-test.md")];
    let mut seen = 0;
    for (name, guide) in guides() {
        if name != "README.md" && !tutorials.iter().any(|path| Path::new(&name).starts_with(path)) {
            continue;
        }
        let fences = guide.lines().filter(|line| line.contains("```") || line.contains("~~~"));
        for opening in fences.step_by(2) {
            seen += 1;
            assert!(
                opening.strip_prefix("```").is_some_and(|language| languages.contains(&language)),
                "{name}: the block {opening:?} must be unindented, and marked as one of {languages:?}"
            );
        }
    }
    assert!(seen >= 20, "{seen} blocks");
}

#[test]
fn the_tutorial_has_the_profile_that_a_slow_test_prints() {
    let read = |path| fs::read_to_string(root().join(path)).expect(path);
    let profile = read("scenarios/harness/src/testing/story_test/profile.toml");
    assert!(blocks(&read("docs/start/rust.md"), "toml").contains(&&*profile));
}
