//! The layers, as far as cargo does not enforce them by refusing cycles.

use super::Violation;
use super::source::{code, line_of, words};
use super::tree::{File, Tree};

/// The folders of the framework, each with the crates of this project that it may depend on.
const FRAMEWORK: [(&str, &[&str]); 8] = [
    ("sim", &[]),
    ("checker", &[]),
    ("scenarios/runner", &["sim", "checker"]),
    ("scenarios/harness", &["sim", "checker", "runner", "macros"]),
    ("scenarios/check", &["sim", "checker", "harness"]),
    // Its tests depend on it, to turn on its feature.
    ("scenarios/frontends", &["sim", "checker", "harness", "check", "frontends"]),
    // It reads source; the code that it writes finds the simulator by its symbols.
    ("scenarios/mutants", &[]),
    // It compares the checker with recorded histories; everything else it runs as commands.
    ("xtask", &["checker"]),
];

pub(super) fn dependencies_point_down(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for file in tree.files() {
        let Some(folder) = file.path.strip_suffix("/Cargo.toml") else { continue };
        for (index, line) in file.text.lines().enumerate() {
            let Some(rest) = line.strip_prefix("stormglass-") else { continue };
            let name = rest.split(['.', ' ']).next().unwrap_or(rest);
            if !may_depend(folder, name) {
                let what = format!("depends on stormglass-{name}, which is not below it");
                found.push(file.violation(index + 1, what, "move the code to the layer that may see both"));
            }
        }
    }
    found
}

/// Returns whether the crate in `folder` may depend on `stormglass-NAME`.
fn may_depend(folder: &str, name: &str) -> bool {
    match FRAMEWORK.iter().find(|(known, _)| *known == folder) {
        Some((_, allowed)) => allowed.contains(&name),
        None if folder == "scenarios/builtin/kit" => ["sim", "checker", "harness", "base"].contains(&name),
        None => !folder.starts_with("systems") || !matches!(name, "runner" | "harness" | "frontends" | "kit"),
    }
}

pub(super) fn only_specs_use_the_checker(tree: &Tree) -> Vec<Violation> {
    let is_role = |file: &&File| {
        file.in_system().is_some_and(|(system, _)| system != "base") && !file.is_part_of_system(&["spec"])
    };
    let mut found = Vec::new();
    for file in tree.rust().filter(is_role) {
        let code = code(&file.text);
        found.extend(words(&code, "stormglass_checker").map(|at| {
            let remedy = "let the system's spec offer what is needed";
            file.violation(line_of(&code, at), "uses the checker outside of a spec", remedy)
        }));
    }
    found
}

/// A crate without tests turns its test programs off, to save their builds. A test added there would never run.
pub(super) fn every_test_is_built(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for manifest in tree.files() {
        let Some(folder) = manifest.path.strip_suffix("Cargo.toml") else { continue };
        let library = manifest.text.split("\n\n").find(|table| table.contains("[lib]")).unwrap_or_default();
        let is_off = |key| library.lines().any(|line| line == format!("{key} = false"));
        let source = format!("{folder}src/");
        for file in tree.rust().filter(|file| file.path.starts_with(&source)) {
            if is_off("test") && file.text.contains("#[test]") || is_off("doctest") && has_doctest(&file.text)
            {
                let remedy = "remove `test = false` or `doctest = false` from the crate's Cargo.toml";
                found.push(file.violation(0, "has a test that is never built", remedy));
            }
        }
    }
    found
}

fn has_doctest(text: &str) -> bool {
    let fences = text.lines().filter_map(|line| {
        let line = line.trim_start();
        line.strip_prefix("/// ```").or_else(|| line.strip_prefix("//! ```"))
    });
    fences.step_by(2).any(|language| !matches!(language, "text" | "console" | "toml" | "json"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn a_dependency_that_points_up_is_found() {
        let files = [
            ("sim/Cargo.toml", "[dev-dependencies]\nstormglass-checker.workspace = true"),
            (
                "scenarios/harness/Cargo.toml",
                "stormglass-sim.workspace = true\nstormglass-base = { workspace = true }",
            ),
            (
                "scenarios/builtin/kit/Cargo.toml",
                "stormglass-base.workspace = true\nstormglass-kv.workspace = true",
            ),
            (
                "systems/kvraft/Cargo.toml",
                "stormglass-harness.workspace = true\nstormglass-raft.workspace = true",
            ),
            ("scenarios/builtin/stories/kv/Cargo.toml", "stormglass-kit.workspace = true"),
        ];
        let expected = [
            "sim/Cargo.toml:2",
            "scenarios/harness/Cargo.toml:2",
            "scenarios/builtin/kit/Cargo.toml:2",
            "systems/kvraft/Cargo.toml:1",
        ];
        assert_eq!(caught(dependencies_point_down, &files), expected);
    }

    #[test]
    fn the_checker_outside_of_a_spec_is_found() {
        let uses = "//! stormglass_checker\nuse stormglass_checker::Model;";
        let files = [
            ("systems/kv/src/spec.rs", uses),
            ("systems/kv/src/spec/model.rs", uses),
            ("systems/kv/src/client.rs", uses),
            ("systems/base/src/history.rs", uses),
        ];
        assert_eq!(caught(only_specs_use_the_checker, &files), ["systems/kv/src/client.rs:2"]);
    }

    #[test]
    fn a_test_that_is_turned_off_is_found() {
        let files = [
            ("a/Cargo.toml", "[lib]\ntest = false\ndoctest = false\n"),
            ("a/src/unit.rs", "#[test]\nfn one() {}"),
            ("a/src/example.rs", "/// ```\n/// one();\n/// ```"),
            ("a/src/picture.rs", "/// ```text\n/// a -> b\n/// ```"),
            ("b/Cargo.toml", "[lib]\ndoctest = false\n"),
            ("b/src/unit.rs", "#[test]\nfn one() {}"),
        ];
        assert_eq!(caught(every_test_is_built, &files), ["a/src/unit.rs:0", "a/src/example.rs:0"]);
    }
}
