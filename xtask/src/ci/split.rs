//! Splits the tests into the core and the remaining systems. `cargo test-core` runs the core without its slow suites.
//!
//! Cargo unifies the features of dependencies over the selected packages. Both halves select their
//! packages so that these features are the same, and the second half reuses what the first has built.
//! Only the two facade crates, whose features list the systems, and their tests are built for each.

use std::collections::BTreeSet;

use crate::workspace::{Package, STORIES, Workspace};

const CORE_SYSTEMS: [&str; 6] = ["counter", "kv", "kvraft", "mapreduce", "raft", "shardkv"];

const CORE_FEATURES: &str = "stormglass/containers,stormglass/kvraft,stormglass/mapreduce,stormglass/shardkv";

/// The integration test targets of `cargo test-core`. They need only Rust and a C compiler.
const QUICK_TARGETS: [&str; 2] = [FRAMEWORK_TARGETS, COMMAND_TARGETS];
const FRAMEWORK_TARGETS: &str = "--test checker --test guard --test portable --test world";
const COMMAND_TARGETS: &str = "--test library --test stories";

/// The packages of `FRAMEWORK_TARGETS`. xtask has no such tests, but gives rustix the features that it has in the demo.
const FRAMEWORK: &str =
    "-p stormglass-sim -p stormglass-checker -p stormglass-runner -p stormglass-harness -p xtask";

/// The package of `COMMAND_TARGETS`, as `cargo demo` builds it.
const DEMO: &str = "--package stormglass --no-default-features --features mapreduce,raft,shardkv";

/// Parts of the names of the slowest tests of `QUICK_TARGETS`. `cargo test-core` skips them, and `ci end-to-end` runs them.
const LONG_TESTS: [&str; 11] = [
    "a_long_fork_is_found",
    "a_record_may_be_lost_or_torn_until_it_is_confirmed",
    "all_histories_of_three_",
    "every_bug_is_caught_by_its_story",
    "every_story_holds_with_more_seeds",
    "every_story_is_deterministic",
    "main_stories_find_bugs",
    "many_states_of_a_long_queue_take_little_memory",
    "random_histories_of_up_to_eight_operations",
    "the_rare_events_of_a_sample_of_stories_occur",
    "work_completes_during_most_storms",
];

/// The integration test targets, other than `stories`, that gain tests when all systems are
/// enabled.
const NEED_ALL_SYSTEMS: [&str; 3] = ["compatibility", "real", "systems"];

/// Returns the arguments with which `cargo test` selects the framework and the core systems.
pub(super) fn core(workspace: &Workspace) -> String {
    core_except(workspace, |_| false)
}

fn core_except(workspace: &Workspace, is_left_out: fn(&&Package) -> bool) -> String {
    let left_out = remaining(workspace).into_iter().chain(workspace.packages.iter().filter(is_left_out));
    format!("{} --no-default-features --features {CORE_FEATURES}", all_except(left_out))
}

/// Returns the cargo commands of `cargo test-core`. As a single command, they would unify the features of
/// dev-dependencies with those of the front ends, and build these again.
pub(super) fn demo_tests() -> [String; 2] {
    [format!("{FRAMEWORK} --lib {FRAMEWORK_TARGETS}"), format!("{DEMO} {COMMAND_TARGETS}")]
        .map(|targets| format!("test --profile demo {}", without_long_tests(&targets)))
}

/// Returns the `cargo test` arguments for the same tests on the build of the core. They add its other unit tests and
/// the stories of kvraft.
pub(super) fn quick_tests(workspace: &Workspace) -> String {
    without_long_tests(&quick_targets(workspace))
}

fn without_long_tests(targets: &str) -> String {
    format!("{targets} -- --skip {}", LONG_TESTS.join(" --skip "))
}

/// Returns the `cargo test` arguments for the tests that `cargo test-core` skips.
pub(super) fn long_tests(workspace: &Workspace) -> String {
    format!("{} -- {}", quick_targets(workspace), LONG_TESTS.join(" "))
}

fn quick_targets(workspace: &Workspace) -> String {
    format!("{} --lib {}", core_except(workspace, lacks_unit_tests), QUICK_TARGETS.join(" "))
}

/// Returns the `cargo test` arguments for all other test targets of the core.
pub(super) fn slow_tests(workspace: &Workspace) -> String {
    let is_quick = |name: &str| QUICK_TARGETS.iter().flat_map(|it| it.split(' ')).any(|it| it == name);
    let mut targets = BTreeSet::new();
    for package in &workspace.packages {
        let tests = package.tested("test").filter(|name| !is_quick(name));
        targets.extend(tests.map(|name| format!(" --test {name}")));
        targets.extend(package.tested("bin").map(|name| format!(" --bin {name}")));
    }
    core(workspace) + &String::from_iter(targets)
}

/// Returns the arguments after [`slow_tests`] that leave out the tests which take the longest.
pub(super) fn without_slowest_tests() -> String {
    include_str!("slowest.txt").lines().fold(" --".to_owned(), |line, name| line + " --skip " + name)
}

/// Returns the `cargo test` arguments for the tests outside the core, except the `stories` target.
///
/// They repeat the core's unit tests, which takes seconds. Leaving those packages out would change
/// the features of the dependencies, and rebuild everything.
pub(super) fn remaining_tests(workspace: &Workspace) -> String {
    format!("{} --lib --test builds --test {}", with_tests(workspace), NEED_ALL_SYSTEMS.join(" --test "))
}

/// Returns the cargo arguments that select only packages with tests. Otherwise `--lib` would
/// recompile the other packages, despite their `test = false`.
fn with_tests(workspace: &Workspace) -> String {
    all_except(workspace.packages.iter().filter(lacks_unit_tests))
}

fn lacks_unit_tests(package: &&Package) -> bool {
    !package.has_tests()
}

fn all_except<'a>(packages: impl IntoIterator<Item = &'a Package>) -> String {
    packages.into_iter().fold("--workspace".to_owned(), |line, package| line + " --exclude " + &package.name)
}

/// Returns the names of the systems whose stories `cargo test-core` does not run.
pub(super) fn remaining_systems(workspace: &Workspace) -> Vec<&str> {
    remaining(workspace).into_iter().filter_map(|package| package.name.strip_prefix(STORIES)).collect()
}

fn remaining(workspace: &Workspace) -> Vec<&Package> {
    let mut needed = workspace.with_dependencies(CORE_SYSTEMS.map(|name| format!("{STORIES}{name}")).into());
    needed.insert("stormglass-systems".to_owned());
    let is_remaining = |package: &&Package| package.is_built_in() && !needed.contains(&package.name);
    workspace.packages.iter().filter(is_remaining).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::ci::Step;
    use crate::root;

    /// Returns the packages that a selection builds, each with its features.
    fn built(selection: &str) -> BTreeSet<String> {
        let tree =
            Step::new(format!("tree {selection} --prefix none --format {{p}}:{{f}}")).output().unwrap();
        BTreeSet::from_iter(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()))
    }

    #[test]
    fn the_tests_of_the_readme_reuse_the_build_of_the_demo() {
        let aliases = fs::read_to_string(root().join(".cargo/config.toml")).unwrap();
        assert!(aliases.contains(&format!("--profile demo {DEMO} -- demo")), "{aliases}");
        let demo = built(&format!("{DEMO} -e normal,build"));
        let name = |package: &str| package.split(' ').next().unwrap().to_owned();
        let names = BTreeSet::from_iter(demo.iter().map(|package| name(package)));
        for selection in [DEMO, FRAMEWORK, "-p xtask -e normal,build"] {
            let mut again = BTreeSet::from_iter(built(selection).difference(&demo).map(|it| name(it)));
            // These small crates get other features from zip and proptest. The harness does not use them.
            again.retain(|it| names.contains(it) && !["crc32fast", "flate2", "num-traits"].contains(&&**it));
            assert!(again.is_empty(), "`{selection}` builds {again:?} again");
        }
    }

    #[test]
    fn both_halves_build_their_dependencies_with_the_same_features() {
        let workspace = Workspace::read().unwrap();
        let core = built(&core(&workspace));
        let all = built("--workspace");
        assert!(built(&with_tests(&workspace)).is_subset(&all));
        assert!(built(&core_except(&workspace, lacks_unit_tests)).is_subset(&core));
        let different = Vec::from_iter(core.difference(&all).filter_map(|line| line.split(' ').next()));
        assert_eq!(different, ["stormglass", "stormglass-systems"], "add the features to xtask/Cargo.toml");
    }

    #[test]
    fn every_test_target_is_either_quick_or_slow() {
        let workspace = Workspace::read().unwrap();
        let both = format!("{} {} ", quick_tests(&workspace), slow_tests(&workspace));
        for name in workspace.packages.iter().flat_map(|package| package.tested("test")) {
            assert_eq!(both.matches(&format!("--test {name} ")).count(), 1, "{name}");
        }
        assert!(both.contains("--bin xtask "), "{both}");
    }

    #[test]
    fn every_system_is_in_one_half() {
        let workspace = Workspace::read().unwrap();
        let all = workspace.packages.iter().filter(|package| package.name.starts_with(STORIES));
        assert_eq!(all.count(), CORE_SYSTEMS.len() + remaining_systems(&workspace).len());
    }

    #[test]
    fn the_remaining_packages_have_only_unit_tests() {
        for package in remaining(&Workspace::read().unwrap()) {
            let folder = root().join(package.folder());
            let has_doctests =
                !fs::read_to_string(folder.join("Cargo.toml")).unwrap().contains("doctest = false");
            assert!(
                !has_doctests && !folder.join("tests").exists(),
                "CI would skip tests of {}",
                package.name
            );
        }
    }

    fn mentions(path: &Path, text: &str) -> bool {
        match fs::read_dir(path) {
            Ok(mut entries) => entries.any(|entry| mentions(&entry.unwrap().path(), text)),
            Err(_) => {
                path.extension() == Some("rs".as_ref()) && fs::read_to_string(path).unwrap().contains(text)
            }
        }
    }

    #[test]
    fn tests_that_need_a_remaining_system_run_in_the_second_half() {
        let workspace = Workspace::read().unwrap();
        let systems = remaining_systems(&workspace).into_iter().chain(["systems", "default"]);
        let features = Vec::from_iter(systems.flat_map(|name| [name.to_owned(), format!("{STORIES}{name}")]));
        for entry in fs::read_dir(root().join("scenarios/tests")).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap();
            if features.iter().any(|feature| mentions(&path, &format!("feature = \"{feature}\""))) {
                assert!(matches!(name, "builds" | "stories") || NEED_ALL_SYSTEMS.contains(&name), "{name}");
            }
        }
    }
}
