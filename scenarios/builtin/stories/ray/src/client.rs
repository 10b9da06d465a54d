//! `stormglass client ray`: runs a program of tasks.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult, FileKind, duration, output_file, span};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{UNKNOWN, print_result};
use stormglass_kit::serve::ensure_free;
use stormglass_ray::driver::Driver;
use stormglass_ray::programs::{self, Program};
use stormglass_ray::worker;
use stormglass_sim::time::timeout;
use stormglass_sim::{fs, real};

/// Computes a tree of hashes, in which each node is a task that creates those of its children
#[derive(Args)]
pub(crate) struct Client {
    /// Address of the control store
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    control: String,
    /// Address to listen on, by which the workers reach this driver
    #[arg(long, value_name = "ADDR", value_parser = address)]
    listen: String,
    /// Height of the tree, which has about three tasks for each of its leaves
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=16))]
    height: u32,
    /// Seed from which the values of the leaves are derived
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Timeout for the whole program
    #[arg(long = "timeout", value_name = "TIME", default_value = "10min", value_parser = duration)]
    patience: Duration,
    /// Write the result to FILE, too
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Prefixed("height ")))]
    output: Option<PathBuf>,
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        ensure_free(&self.listen)?;
        real::block_on(self.run())?
    }
}

impl Client {
    async fn run(self) -> CommandResult {
        let config = worker::Config::new(self.listen.clone(), self.control.clone(), programs::functions());
        let config = worker::Config { address: self.listen, ..config };
        let failed = |error: worker::ServerError| CommandError::Internal(error.to_string());
        let mut driver = Driver::new(config).await.map_err(failed)?;
        let program = Program { height: self.height, seed: self.seed };
        let Ok(result) = timeout(self.patience, driver.run(program)).await else {
            let text = format!(
                "unknown: no result in {} (--timeout); does the control store run at {} (--control), with workers?",
                span(self.patience),
                self.control
            );
            return print_result(&text, UNKNOWN);
        };
        let result = describe(program, &result.map_err(failed)?);
        if let Some(path) = self.output {
            let written = fs::write(&path, &result).await;
            written.map_err(|error| CommandError::usage(format!("--output {}: {error}", path.display())))?;
        }
        print_result(&result, 0)
    }
}

fn describe(Program { height, seed }: Program, result: &[u8]) -> String {
    let hash: String = result.iter().take(32).map(|byte| format!("{byte:02x}")).collect();
    format!("height {height} seed {seed} hash {hash}")
}

/// Checks the file that `--output` names.
pub(super) fn check(path: &Path) -> io::Result<Result<String, String>> {
    let found = std::fs::read_to_string(path)?;
    let numbers: Vec<u64> = found.split(' ').filter_map(|word| word.parse().ok()).collect();
    let [height, seed] = numbers[..] else { return Ok(Err(format!("`{found}` is no result"))) };
    let program = Program { height: height as u32, seed };
    let expected = describe(program, &program.expected());
    Ok(if found == expected {
        Ok("the result is the same as without tasks".to_owned())
    } else {
        Err(format!("the result is `{found}`, and without tasks `{expected}`"))
    })
}
