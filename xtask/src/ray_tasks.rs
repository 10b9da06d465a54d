//! `cargo xtask ray-tasks`: tasks per second with one owner, and with an owner at each worker.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/ray.md`: tasks per second by the number of workers, with one owner of all tasks and with one at each worker
#[derive(clap::Args)]
pub(crate) struct RayTasks {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# Tasks by the number of workers\n\n\
    Simulated workers that handle 10,000 requests per second each execute tasks that do nothing. If one process creates all tasks, it has \
    to know where each is, and more workers do not help. If each worker creates its part, it *owns* them, and the rate grows with the \
    workers: the result of Wang et al. (NSDI 2021). Written by `cargo xtask ray-tasks`.\n\n\
    | workers | tasks per second, one owner | an owner at each worker |\n| ---: | ---: | ---: |\n";

impl RayTasks {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "ray")?;
        let rows: Option<String> = output.lines().map(row).collect();
        let rows = rows.filter(|rows| !rows.is_empty());
        let page = HEAD.to_owned() + &rows.ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/ray.md"), &page)?;
        println!("docs/systems/ray.md");
        Ok(())
    }
}

fn row(line: &str) -> Option<String> {
    let numbers: Vec<&str> = line.strip_prefix("TASKS ")?.split(' ').collect();
    let [workers, one, each] = numbers[..] else { return None };
    Some(format!("| {workers} | {one} | {each} |\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_becomes_a_row() {
        assert_eq!(row("TASKS 4 900 3600").as_deref(), Some("| 4 | 900 | 3600 |\n"));
        assert_eq!(row("TASKS 4"), None);
    }
}
