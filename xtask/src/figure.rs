//! `cargo xtask figure NAME`: runs the experiment of a system, and copies its tables and picture into the manual.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::{bench, page, program, root};

/// Run a system's experiment and write its tables into `docs/systems/NAME.md`
#[derive(clap::Args)]
pub(crate) struct Figure {
    /// The system
    name: String,
    /// Trials per curve, for raft and shardkv. Prints the tables instead of writing them
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(5..))]
    trials: Option<u32>,
    /// Divide the size of the cluster by this, for mapreduce. Prints the tables instead of writing them
    #[arg(long, value_name = "N", conflicts_with = "trials", value_parser = clap::value_parser!(u32).range(1..=100))]
    divisor: Option<u32>,
    /// The built experiment; without it, it is built
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The systems whose experiments run long enough to be worth an optimised build.
const LONG: [&str; 3] = ["mapreduce", "raft", "shardkv"];

/// Builds the experiment of a system, without the other systems, and returns its path.
pub(crate) fn build(system: &str, profile: &str) -> Result<PathBuf, String> {
    let only = ["--package", "stormglass-systems", "--no-default-features", "--features", system];
    bench::build(&[&only[..], &["--bench", system, "--profile", profile]].concat(), root())
}

impl Figure {
    pub(crate) fn run(&self) -> Result<(), String> {
        let name = &self.name;
        if !root().join(format!("systems/benches/{name}.rs")).is_file() {
            return Err(format!("`{name}` is not a system with a figure: see systems/benches"));
        }
        let output = self.measure()?;
        let blocks = output.split("\n\n").map(str::trim).filter(|block| !block.is_empty());
        let (pictures, tables): (Vec<&str>, Vec<&str>) = blocks.partition(|block| block.starts_with("<svg"));
        if self.size().is_some() {
            println!("{}", tables.join("\n\n"));
            return Ok(());
        }
        page::rewrite(&format!("systems/{name}"), "figure", &tables)?;
        let Some(picture) = pictures.first() else { return Ok(()) };
        program::write(&root().join(format!("docs/systems/{name}.svg")), &format!("{picture}\n"))
    }

    /// Returns the argument that makes the experiment smaller than the page describes it.
    fn size(&self) -> Option<u32> {
        self.trials.or(self.divisor)
    }

    /// Runs the experiment and returns its output.
    fn measure(&self) -> Result<String, String> {
        let name = self.name.as_str();
        let program = match &self.program {
            Some(program) => program.clone(),
            None => build(name, if LONG.contains(&name) { "speed" } else { "dev" })?,
        };
        let mut command = Command::new(&program);
        command.args(self.size().map(|size| size.to_string())).stderr(Stdio::inherit());
        let output = command.output().map_err(|error| format!("{}: {error}", program.display()))?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(format!("{}: {}", program.display(), output.status)),
        }
    }
}
