//! `cargo xtask platforms`: tests the portable core on other platforms, and compares their runs.

mod build;
mod kernel;
mod toolchain;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::ValueEnum;

use self::build::Build;
use self::toolchain::{ARM64, MACOS, Toolchain, WINDOWS};
use crate::bench::target_directory;
use crate::{program, root};

/// The stories whose digests are compared.
const STORIES: [&str; 3] = ["mapreduce/swarm", "raft/swarm", "shardkv/swarm"];

/// The file with the digests, in the results of a platform.
const DIGESTS: &str = "digests.txt";
/// The finding of the demo, in the results of a platform.
const FINDING: &str = "findings/demo.json";

/// Run the tutorial, the demo and `check` on other platforms, and compare digests and findings between them
///
/// It installs the emulators and linkers with apt-get, and a toolchain with micromamba. The results of each
/// platform stay in platforms/results/ in the target folder.
#[derive(clap::Args)]
pub(crate) struct Platforms {
    /// The platforms [default: all]
    #[arg(value_name = "PLATFORM")]
    platforms: Vec<Platform>,
    /// Also compare with these results, which another machine has written for the same commit
    #[arg(long, value_name = "DIR")]
    against: Vec<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Platform {
    /// The host as it is
    Host,
    /// The host without the simulated kernel, as macOS builds it
    NoKernel,
    /// Linux on arm64, on a machine that QEMU emulates. ARM64_PAGES=16k selects larger pages and a newer CPU
    Arm64,
    /// Windows on x86-64, under Wine
    Windows,
}

/// The command on one platform.
struct Subject {
    name: String,
    build: Build,
    /// The folder in which it runs, and leaves its results.
    results: PathBuf,
}

impl Platforms {
    pub(crate) fn run(&self) -> Result<(), String> {
        let platforms = if self.platforms.is_empty() { Platform::value_variants() } else { &self.platforms };
        let subjects: Vec<Subject> =
            platforms.iter().copied().map(Subject::test).collect::<Result<_, _>>()?;
        for subject in &subjects {
            let others = subjects.iter().map(|other| &other.results).chain(&self.against);
            for other in others.filter(|other| **other != subject.results) {
                subject.compare(other)?;
            }
        }
        Ok(())
    }
}

impl Subject {
    /// Builds and tests the command, and writes its results.
    fn test(platform: Platform) -> Result<Subject, String> {
        let name = platform.to_possible_value().expect("none is hidden").get_name().to_owned();
        let build = Build::prepare(platform)?;
        build.build_and_test()?;
        let subject = Subject { results: folder().join("results").join(&name), name, build };
        // Earlier results must not stand in for these.
        _ = fs::remove_dir_all(&subject.results);
        for history in ["fine.jsonl", "stale_read.jsonl"] {
            program::write(
                &subject.results.join(history),
                &read(&root().join("docs/examples").join(history))?,
            )?;
        }
        subject.run("check fine.jsonl --model kv", 0)?;
        subject.run("check stale_read.jsonl --model kv --html stale_read.html", 1)?;
        subject.run("demo --seeds 2", 0)?;
        let mut digests = String::new();
        for story in STORIES {
            digests += &format!("{story}: {}", subject.run(&format!("determinism {story} --seeds 100"), 0)?);
        }
        print!("{digests}");
        program::write(&subject.results.join(DIGESTS), &digests)?;
        if subject.build.has_kernel_tests {
            subject.test_kernel()?;
        }
        Ok(subject)
    }

    /// Checks that other results have the same digests, and that their finding replays exactly.
    fn compare(&self, other: &Path) -> Result<(), String> {
        let (own, theirs) = (read(&self.results.join(DIGESTS))?, read(&other.join(DIGESTS))?);
        if own != theirs {
            return Err(format!("{} has the digests\n{own}but {} has\n{theirs}", self.name, other.display()));
        }
        let finding = read(&other.join(FINDING))?;
        program::write(&self.results.join("other.json"), &finding)?;
        let replayed = self.run("replay other.json --json", 1)?;
        let digest = |json: &str, pointer| {
            let value: serde_json::Value = serde_json::from_str(json).ok()?;
            value.pointer(pointer).filter(|digest| !digest.is_null()).cloned()
        };
        let (expected, found) = (digest(&finding, "/expected/digest"), digest(&replayed, "/digest"));
        if expected.is_none() || expected != found {
            return Err(format!(
                "{} replays the finding of {} differently: {replayed}",
                self.name,
                other.display()
            ));
        }
        println!("{} has the digests of {}, and replays its finding", self.name, other.display());
        Ok(())
    }

    /// Runs the command, checks its exit code, and returns its standard output.
    fn run(&self, line: &str, code: i32) -> Result<String, String> {
        println!("{}: stormglass {line}", self.name);
        let mut command = self.build.command();
        command.args(line.split(' ')).current_dir(&self.results).stderr(Stdio::inherit());
        let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.code() == Some(code) {
            Ok(printed)
        } else {
            Err(format!("{printed}\nexpected exit code {code}, but it ended with {}", output.status))
        }
    }
}

/// Runs clippy for the other targets, over the crates that have code for them.
pub(crate) fn lint() -> Result<(), String> {
    let toolchain = Toolchain::for_all_targets()?;
    let clippy = |selection: String| {
        let step = toolchain.cargo(format!("clippy --profile demo {selection} -- -D warnings"));
        step.with("CARGO_TARGET_DIR", folder().join("lint").display().to_string()).run()
    };
    clippy(format!(
        "--package stormglass-frontends --features containers --target {MACOS} --target {WINDOWS} --target {ARM64}"
    ))
}

/// Returns the folder for toolchains, builds and results.
fn folder() -> PathBuf {
    root().join(target_directory()).join("platforms")
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

fn run(command: &mut Command) -> Result<(), String> {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{command:?} ended with {status}")),
        Err(error) => Err(format!("{} does not start: {error}", command.get_program().display())),
    }
}
