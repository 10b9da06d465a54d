//! `cargo xtask bench`: speed, compared with other programs on the same workloads.
//!
//! A program gets a workload as arguments and prints a line `RESULT ns_op=12.5 …`. It exits with 3 if it does not have
//! the workload. Programs take turns, so that a change of the machine's speed affects all of them; medians are printed.

mod cases;
mod checker;
mod growth;
mod instructions;
mod log;
mod raft;
mod servers;
mod sim;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use crate::root;
use crate::workspace::Workspace;

/// Measure the simulator and the checker on their workloads
#[derive(clap::Args)]
pub(crate) struct Bench {
    #[command(subcommand)]
    what: What,
}

#[derive(clap::Subcommand)]
enum What {
    Sim(sim::Sim),
    Instructions(instructions::Instructions),
    Checker(checker::Checker),
    Growth(growth::Growth),
    Log(log::Log),
    Raft(raft::Raft),
    Servers(servers::Servers),
}

impl Bench {
    pub(crate) fn run(&self) -> Result<(), String> {
        match &self.what {
            What::Sim(sim) => sim.run(),
            What::Instructions(instructions) => instructions.run(),
            What::Checker(checker) => checker.run(),
            What::Growth(growth) => growth.run(),
            What::Log(log) => log.run(),
            What::Raft(raft) => raft.run(),
            What::Servers(servers) => servers.run(),
        }
    }
}

/// Another program to measure.
#[derive(Clone)]
struct Peer {
    name: String,
    path: PathBuf,
}

impl std::str::FromStr for Peer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, path) = text.split_once('=').ok_or_else(|| format!("'{text}' is not NAME=PATH"))?;
        let path = PathBuf::from(path);
        match path.is_file() {
            true => Ok(Peer { name: name.to_owned(), path }),
            false => Err(format!("no program at {}", path.display())),
        }
    }
}

/// Builds an example with the profile `speed` and returns its path.
pub(crate) fn example(package: &str, name: &str) -> Result<PathBuf, String> {
    build(&["--profile", "speed", "--package", package, "--example", name], root())
}

/// Does the same for a benchmark, which `cargo test` does not build.
pub(crate) fn benchmark(package: &str, name: &str) -> Result<PathBuf, String> {
    build(&["--profile", "speed", "--package", package, "--bench", name], root())
}

/// Builds a program of the workspace in `folder` and returns its path.
pub(crate) fn build(words: &[&str], folder: &Path) -> Result<PathBuf, String> {
    let built = Command::new(env!("CARGO"))
        .arg("build")
        .args(words)
        .args(["--message-format", "json-render-diagnostics"])
        .current_dir(folder)
        .stderr(Stdio::inherit())
        .output();
    let messages = built.ok().filter(|output| output.status.success()).map(|output| output.stdout);
    let mut programs =
        messages.iter().flat_map(|text| text.split(|byte| *byte == b'\n')).filter_map(|line| {
            let message: serde_json::Value = serde_json::from_slice(line).ok()?;
            message["executable"].as_str().map(PathBuf::from)
        });
    programs.next_back().ok_or_else(|| format!("cargo build {} failed", words.join(" ")))
}

/// Returns cargo's target folder, which a variable or its configuration may have moved.
pub(crate) fn target_directory() -> PathBuf {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    FOLDER.get_or_init(|| Workspace::read().expect("cargo has built this program").target_directory).clone()
}

/// The RESULT line of a program.
struct ResultLine(String);

impl ResultLine {
    fn word(&self, key: &str) -> Option<&str> {
        self.0.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
    }

    fn number(&self, key: &str) -> Option<f64> {
        self.word(key)?.parse().ok()
    }
}

/// Runs a program; returns `None` if it does not have the workload.
fn result_line(program: &Path, words: &[&str]) -> Result<Option<ResultLine>, String> {
    let output = Command::new(program).args(words).output();
    let output = output.map_err(|error| format!("{}: {error}", program.display()))?;
    if output.status.code() == Some(3) {
        return Ok(None);
    }
    let text = String::from_utf8_lossy(&output.stdout);
    match text.lines().find(|line| line.starts_with("RESULT ")) {
        Some(line) => Ok(Some(ResultLine(line.to_owned()))),
        None => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            Err(format!(
                "{} {}: no RESULT line, {}\n{stderr}",
                program.display(),
                words.join(" "),
                output.status
            ))
        }
    }
}
