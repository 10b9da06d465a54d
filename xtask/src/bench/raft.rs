//! `cargo xtask bench raft`: real time of a simulated cluster under load.

use std::path::PathBuf;

use super::result_line;
use crate::{figure, median};

/// Five Raft servers with sixteen clients
#[derive(clap::Args)]
pub(super) struct Raft {
    /// Number of runs; the median is printed
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Virtual seconds per run
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// The built program; without it, it is built in release
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

impl Raft {
    pub(super) fn run(&self) -> Result<(), String> {
        let program = match &self.program {
            Some(program) => program.clone(),
            None => figure::build("raft", "speed")?,
        };
        let (mut seconds, mut entries) = (Vec::new(), Vec::new());
        for _ in 0..self.runs {
            let line = result_line(&program, &["load", &self.seconds.to_string()])?;
            let field = |key| line.as_ref().and_then(|line| line.number(key));
            let (Some(virtually), Some(wall), Some(committed)) =
                (field("virtual"), field("wall").filter(|wall| *wall > 0.0), field("committed"))
            else {
                return Err(format!(
                    "{}: no virtual, wall and committed in its RESULT line",
                    program.display()
                ));
            };
            seconds.push(virtually / wall);
            entries.push(committed / wall);
        }
        println!("five raft servers, sixteen clients, median of {} runs\n", self.runs);
        println!("virtual seconds per real second  {:>10.1}", median(seconds));
        println!("committed entries per real second {:>9.0}", median(entries));
        Ok(())
    }
}
