//! Dependencies point down: scenarios → systems → sim, scenarios → checker, a system's spec → checker, xtask → checker.

use super::Violation;
use super::source::{code, line_of, words};
use super::tree::{File, Tree};

/// Each member with the members that it may depend on.
const LAYERS: [(&str, &[&str]); 11] = [
    ("sim", &[]),
    ("checker", &[]),
    ("systems", &["stormglass-sim", "stormglass-checker"]),
    ("scenarios/harness", &["stormglass-sim", "stormglass-checker"]),
    ("scenarios", &["stormglass-sim", "stormglass-checker", "stormglass-harness", "stormglass-systems"]),
    ("tests", &["stormglass-sim", "stormglass-checker"]),
    // It reads source; the code that it writes finds the simulator by its symbols.
    ("mutants", &[]),
    // It compares the checker with recorded histories and brute force; everything else it runs as commands.
    ("xtask", &["stormglass-checker"]),
    // A separate workspace, since it needs a nightly compiler.
    ("fuzz", &["stormglass-checker"]),
    // A separate workspace, since it has many dependencies, which it declares as a user's crate would.
    (SERVICES, &["stormglass", "stormglass-sim"]),
    // A separate workspace, since no other part needs its dependencies.
    ("sim/benches/log", &["stormglass-sim"]),
];

const SERVICES: &str = "services";

/// A dependency in a manifest.
struct Dependency<'a> {
    line: usize,
    name: &'a str,
    is_of_workspace: bool,
}

pub(super) fn dependencies_point_down(tree: &Tree) -> Vec<Violation> {
    members(tree)
        .flat_map(|(file, allowed)| {
            dependencies(&file.text).into_iter().filter_map(move |dependency| {
                let ours = dependency.name == "stormglass" || dependency.name.starts_with("stormglass-");
                (ours && !allowed.contains(&dependency.name)).then(|| {
                    let what = format!("depends on {}, which is not below it", dependency.name);
                    file.violation(dependency.line, what, "move the code to the layer that may see both")
                })
            })
        })
        .collect()
}

pub(super) fn versions_are_in_the_workspace(tree: &Tree) -> Vec<Violation> {
    members(tree)
        .filter(|(file, _)| !file.path.starts_with(SERVICES))
        .flat_map(|(file, _)| {
            dependencies(&file.text).into_iter().filter(|dependency| !dependency.is_of_workspace).map(
                |dependency| {
                    let what = format!("{} names its own version or path", dependency.name);
                    file.violation(
                        dependency.line,
                        what,
                        "write `name.workspace = true`, and the version in [workspace.dependencies]",
                    )
                },
            )
        })
        .collect()
}

pub(super) fn only_specs_use_the_checker(tree: &Tree) -> Vec<Violation> {
    tree.rust()
        .filter(|file| {
            file.path.starts_with("systems/")
                && !file.is_part_of_system(&["spec"])
                && file.path != "systems/src/history.rs"
        })
        .flat_map(|file| {
            let code = code(&file.text);
            let places: Vec<_> = words(&code, "stormglass_checker").map(|at| line_of(&code, at)).collect();
            places.into_iter().map(|line| {
                file.violation(
                    line,
                    "uses the checker outside of a spec",
                    "let the system's spec offer what is needed",
                )
            })
        })
        .collect()
}

/// Returns the manifests with the members that each may depend on; a member that is not in [`LAYERS`] may use none.
fn members(tree: &Tree) -> impl Iterator<Item = (&File, &'static [&'static str])> {
    tree.files().filter_map(|file| {
        let member = file.path.strip_suffix("/Cargo.toml")?;
        Some((file, LAYERS.iter().find(|(name, _)| *name == member).map_or(&[][..], |(_, allowed)| *allowed)))
    })
}

fn dependencies(manifest: &str) -> Vec<Dependency<'_>> {
    let mut found = Vec::new();
    let mut is_list = false;
    for (index, line) in manifest.lines().enumerate() {
        let line = line.split('#').next().unwrap_or_default().trim();
        let line_number = index + 1;
        if let Some(section) = line.strip_prefix('[') {
            let section = section.trim_end_matches(']');
            // The workspace's list has the versions.
            is_list = section.ends_with("dependencies") && section != "workspace.dependencies";
            // The long form, [dependencies.name], is not accepted.
            if let Some((list, name)) = section.rsplit_once('.')
                && list.ends_with("dependencies")
            {
                found.push(Dependency { line: line_number, name, is_of_workspace: false });
            }
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_list) {
            let (name, field) = key.trim().split_once('.').unwrap_or((key.trim(), ""));
            let value: String = value.split_whitespace().collect();
            let is_of_workspace = field == "workspace" && value == "true" || value.contains("workspace=true");
            found.push(Dependency { line: line_number, name: name.trim_matches('"'), is_of_workspace });
        }
    }
    found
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
                "checker/Cargo.toml",
                "[target.'cfg(unix)'.dependencies]\nstormglass-sim = { workspace = true }",
            ),
            (
                "systems/Cargo.toml",
                "[dependencies]\nstormglass-sim.workspace = true\nstormglass.workspace = true",
            ),
            (
                "scenarios/Cargo.toml",
                "[dependencies]\nstormglass-systems = { workspace = true, optional = true }",
            ),
            ("xtask/Cargo.toml", "[dependencies.stormglass-sim]\nworkspace = true"),
            ("fuzz/Cargo.toml", "[dependencies]\nstormglass-checker.workspace = true"),
            (
                "new/Cargo.toml",
                "[package]\nname = \"new\"\n[build-dependencies]\nstormglass-sim.workspace = true",
            ),
        ];
        let expected =
            ["sim/Cargo.toml:2", "checker/Cargo.toml:2", "systems/Cargo.toml:3", "xtask/Cargo.toml:1"];
        assert_eq!(caught(dependencies_point_down, &files), [&expected[..], &["new/Cargo.toml:4"]].concat());
    }

    #[test]
    fn an_own_version_is_found() {
        let manifest = "[dependencies]\nserde = \"1\"\n# a = 1\nbytes.workspace = true\nlibc = { path = \"x\" }\n\
                        clap = { workspace = true, features = [] }\n[features]\ndefault = []\n[dependencies.tokio]\n";
        let caught = caught(
            versions_are_in_the_workspace,
            &[
                ("sim/Cargo.toml", manifest),
                ("Cargo.toml", manifest),
                (
                    "fuzz/Cargo.toml",
                    "[workspace.dependencies]\nlibc = \"1\"\n[dependencies]\nlibc.workspace = true",
                ),
            ],
        );
        assert_eq!(caught, ["sim/Cargo.toml:2", "sim/Cargo.toml:5", "sim/Cargo.toml:9"]);
    }

    #[test]
    fn the_checker_beside_a_spec_is_caught() {
        let uses = "//! stormglass_checker\nuse stormglass_checker::Model;";
        let files = [
            ("systems/src/kv/spec.rs", uses),
            ("systems/src/kv/spec/model.rs", uses),
            ("systems/src/kv/client.rs", uses),
            ("systems/src/session.rs", uses),
            ("scenarios/src/run.rs", uses),
        ];
        let expected = ["systems/src/kv/client.rs:2", "systems/src/session.rs:2"];
        assert_eq!(caught(only_specs_use_the_checker, &files), expected);
    }
}
