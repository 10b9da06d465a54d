//! `cargo xtask ci`: what CI runs.
//!
//! All steps use the dev profile, so that dependencies are compiled only twice: checked, for clippy and the docs, and
//! built, for the tests. Only `cargo test-core` chooses the profile of the demo, whose build a new user already has.

mod code_size;
mod scope;
mod skips;
mod split;
mod step;
mod tokio_versions;

use std::env;
use std::path::PathBuf;

use scope::Scope;
pub(crate) use step::Step;
use step::timed;

use crate::bench::target_directory;
use crate::costs::ledger;
use crate::workspace::Workspace;
use crate::{api, conformance, packages, platforms, tidy};

/// An environment variable that is set for the tests, so that a test that starts CI does not start itself.
const RUNNING: &str = "STORMGLASS_CI_RUNNING";

/// The environment variable that restricts the tests of the command to some systems.
pub(crate) const SYSTEMS: &str = "STORMGLASS_SYSTEMS";

/// Run every check of CI, cheapest first, up to the first failure
#[derive(clap::Args)]
pub(crate) struct Ci {
    /// Run only these parts of CI
    #[arg(value_name = "PART")]
    parts: Vec<Part>,
    /// Only what the changes since this commit can affect, uncommitted ones included
    #[arg(long, value_name = "REF")]
    since: Option<String>,
    /// Fail if a test is skipped, unless xtask/src/ci/skips.rs allows it
    #[arg(long)]
    deny_skips: bool,
    /// Leave out the tests of `end-to-end` that xtask/src/ci/slowest.txt lists
    #[arg(long)]
    skip_slowest: bool,
    /// The build on which the part `core` runs, unless --since is given
    #[arg(long, value_enum, default_value_t = Profile::Test, overrides_with = "profile")]
    profile: Profile,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Profile {
    /// That of `cargo demo`: unoptimised, and without debug assertions
    Demo,
    /// That of the other parts
    Test,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// The rules that the compiler and clippy do not check
    Tidy,
    /// Formatting and clippy
    Lint,
    /// The API documentation has no warnings, and every released item is in it
    Api,
    /// The packages, and the lock files of the separate workspaces
    Packages,
    /// The tests of the simulator, the checker, the runner, the harness, and the stories of MapReduce, Raft and shardkv, as
    /// `cargo test-core` runs them. With --since, all affected tests
    Core,
    /// The slow suites: long campaigns, the simulated kernel, the commands, real servers, the reports and the manual
    EndToEnd,
    /// The tests of the remaining systems, of servers on real sockets, and of the smaller builds
    Systems,
    /// `core`, `end-to-end` and `systems`
    Test,
    /// The tests of an axum service in `scenarios/external/crates/services/`, and those of parallel tasks with the oldest
    /// and the newest tokio
    Services,
    /// Check the framework's machine code against `xtask/code-size.json`, and the costs of seeds against
    /// `xtask/ledger.tsv`
    Size,
    /// Clippy for macOS, Windows and arm64 Linux, and the tutorial without the simulated kernel
    Platforms,
}

impl Ci {
    pub(crate) fn run(&self) -> Result<(), String> {
        if env::var_os(RUNNING).is_some() {
            return Err("`cargo xtask ci` was started from one of its own steps".to_owned());
        }
        let scope = self.since.as_deref().map_or(Ok(Scope::ALL), Scope::since)?;
        let start = now();
        let mut skipped = Vec::new();
        for part in <Part as clap::ValueEnum>::value_variants() {
            if self.includes(*part) {
                self.run_part(*part, &scope, &mut skipped)?;
            }
        }
        skipped.sort();
        skipped.dedup();
        if self.deny_skips {
            skips::deny(&skipped)?;
        }
        println!("\nthe checks passed in {:.0} s", start.elapsed().as_secs_f64());
        for check in skipped {
            let reason = skips::reason_for(&check).map(|reason| format!(" (allowed: {reason})"));
            println!("SKIPPED: {check}{}", reason.unwrap_or_default());
        }
        Ok(())
    }

    fn includes(&self, part: Part) -> bool {
        let is_test = matches!(part, Part::Core | Part::EndToEnd | Part::Systems);
        self.parts.is_empty() || self.parts.contains(&part) || (is_test && self.parts.contains(&Part::Test))
    }

    fn run_part(&self, part: Part, scope: &Scope, skipped: &mut Vec<String>) -> Result<(), String> {
        match (part, scope.selection()) {
            (Part::Tidy, _) => timed("cargo xtask tidy", tidy::check),
            (Part::Lint, Some(packages)) => {
                Step::new("fmt --all -- --check").run()?;
                self.build(format!("clippy {packages} --all-targets -- -D warnings")).run()
            }
            (Part::Api, _) if scope.has("stormglass") => {
                self.build_of(api::describe()).run()?;
                timed("compare with the released items", api::compare)
            }
            (Part::Packages, _) if scope.packages.is_none() => {
                timed("cargo package", || packages::package(&Workspace::read()?))?;
                // `cargo update --workspace` in its folder fixes a lock file that no longer fits the manifests.
                ["checker/fuzz", "scenarios/external/crates/services", "sim/benches/log"].iter().try_for_each(
                    |folder| {
                        Step::new(format!(
                            "update --workspace --locked --quiet --manifest-path {folder}/Cargo.toml"
                        ))
                        .run()
                    },
                )
            }
            (Part::Core, Some(packages)) => self.test_core(packages, scope, skipped),
            (Part::EndToEnd, _) if self.since.is_none() => {
                let workspace = Workspace::read()?;
                self.tests(&split::long_tests(&workspace)).run_tests(skipped)?;
                let filter = if self.skip_slowest { split::without_slowest_tests() } else { String::new() };
                self.tests(&(split::slow_tests(&workspace) + &filter)).run_tests(skipped)?;
                self.tests(&format!("{} --doc", split::core(&workspace))).run_tests(skipped)
            }
            (Part::Systems, Some(packages)) => self.test_systems(&packages, scope, skipped),
            // Skip this check with `--since`, which reuses development builds. Their compiler
            // settings differ, so their sizes are not comparable with the recorded ones.
            (Part::Size, _) if self.since.is_none() => timed("cargo xtask ci size", || {
                let core = split::core(&Workspace::read()?);
                let built = self.build(format!("test {core} --test builds --no-run --message-format json"));
                code_size::check(&built.output()?, skipped)?;
                self.check_ledger(skipped)
            }),
            (Part::Services, _) if scope.services => {
                let quick = "--config profile.dev.package.\"*\".opt-level=0";
                self.build(format!(
                    "test --manifest-path scenarios/external/crates/services/Cargo.toml --no-default-features --tests {quick}"
                ))
                .run_tests(skipped)?;
                tokio_versions::steps().into_iter().try_for_each(|step| self.build_of(step).run())
            }
            (Part::Platforms, _) if scope.has("stormglass-frontends") => {
                platforms::lint()?;
                self.test_without_kernel(skipped)
            }
            _ => Ok(()),
        }
    }

    fn check_ledger(&self, skipped: &mut Vec<String>) -> Result<(), String> {
        if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
            skipped.push("the ledger of costs, since it was recorded on x86-64 Linux".to_owned());
            return Ok(());
        }
        ledger::check(&build_for_ledger()?)
    }

    fn test_core(&self, packages: String, scope: &Scope, skipped: &mut Vec<String>) -> Result<(), String> {
        let steps = match self.profile {
            _ if self.since.is_some() => vec![self.tests(&packages)],
            Profile::Test => vec![self.tests(&split::quick_tests(&Workspace::read()?))],
            Profile::Demo => Vec::from(split::demo_tests().map(|tests| with_test_settings(Step::new(tests)))),
        };
        for mut tests in steps {
            if let Some(systems) = &scope.systems {
                tests = tests.with(SYSTEMS, Vec::from_iter(systems.clone()).join(","));
            }
            tests.run_tests(skipped)?;
        }
        if scope.has("stormglass-checker") {
            timed("cargo xtask conformance", conformance::beside_the_repository)?;
            if env::var_os("STORMGLASS_HISTORIES").is_none() {
                skipped.push(skips::NO_HISTORIES.into());
            }
        }
        Ok(())
    }

    fn test_systems(&self, packages: &str, scope: &Scope, skipped: &mut Vec<String>) -> Result<(), String> {
        if self.since.is_none() {
            let workspace = Workspace::read()?;
            self.tests(&split::remaining_tests(&workspace)).run_tests(skipped)?;
            let systems = split::remaining_systems(&workspace).join(",");
            self.tests("--workspace --test stories").with(SYSTEMS, systems).run_tests(skipped)?;
        }
        if scope.has("stormglass") {
            // Test the `stormglass` command with no built-in systems, and with only the `kv`
            // feature. Keep the same package selection, so that the dependencies are not rebuilt.
            for features in ["--no-default-features", "--no-default-features --features stormglass/kv"] {
                self.build(format!("test {packages} --test builds {features}")).run_tests(skipped)?;
            }
        }
        Ok(())
    }

    /// Runs the portable tests as platforms without a simulated kernel compile them. With the packages of the core,
    /// it reuses their dependencies. The other profile keeps the simulator apart from its usual build.
    fn test_without_kernel(&self, skipped: &mut Vec<String>) -> Result<(), String> {
        let core = split::core(&Workspace::read()?);
        let apart = "--config profile.test.package.stormglass-sim.opt-level=0";
        let tests = self.tests(&format!("{core} --test portable {apart}"));
        tests.with("STORMGLASS_FORCE_FALLBACK", "1").run_tests(skipped)
    }

    /// Returns the `cargo test` step for `selection`.
    fn tests(&self, selection: &str) -> Step {
        let wrapper = if cfg!(unix) { "--config build.rustc-wrapper=\"xtask/rustc\" " } else { "" };
        with_test_settings(self.build(format!("test {wrapper}{selection}")))
    }

    fn build(&self, arguments: String) -> Step {
        self.build_of(Step::new(arguments))
    }

    /// A whole run builds everything once, which is quickest without debug information and incremental state. With
    /// `--since`, the builds of everyday work are reused.
    fn build_of(&self, step: Step) -> Step {
        if self.since.is_some() { step } else { for_whole_run(step) }
    }
}

fn for_whole_run(step: Step) -> Step {
    step.with("CARGO_INCREMENTAL", "0")
        .with("CARGO_PROFILE_DEV_DEBUG", "0")
        .with("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1")
}

/// Builds the program whose costs the ledger records. Another profile would give linked processes other preemption points.
pub(crate) fn build_for_ledger() -> Result<PathBuf, String> {
    // With a test among the targets, the dependencies have the features with which they were already built.
    for_whole_run(Step::new("build --workspace --profile test --bin stormglass-search --test world"))
        .run()?;
    Ok(target_directory().join("debug/stormglass-search"))
}

/// Property tests get a fixed seed, so that they cannot fail at random. There are four threads because tests with real
/// servers mostly wait.
fn with_test_settings(step: Step) -> Step {
    step.with(RUNNING, "1").with("PROPTEST_RNG_SEED", "1").with("RUST_TEST_THREADS", "4")
}

#[expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the steps take real time")]
pub(crate) fn now() -> std::time::Instant {
    std::time::Instant::now()
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    #[test]
    fn the_workflow_runs_every_part_and_the_script_denies_skips() {
        let read = |file| std::fs::read_to_string(crate::root().join(file)).unwrap();
        let workflow = read(".github/workflows/ci.yml");
        let (names, _) = workflow.split_once("part: [").unwrap().1.split_once(']').unwrap();
        let parts = Vec::from_iter(names.split(", ").map(|name| Part::from_str(name, false).unwrap()));
        let ci = Ci { parts, since: None, deny_skips: true, skip_slowest: false, profile: Profile::Test };
        assert!(Part::value_variants().iter().all(|part| ci.includes(*part)));
        let script = read(".ci/run");
        let calls = Vec::from_iter(script.lines().filter(|line| line.starts_with("cargo ")));
        assert!(!calls.is_empty() && calls.iter().all(|line| line.ends_with(" --deny-skips")), "{calls:?}");
    }
}
