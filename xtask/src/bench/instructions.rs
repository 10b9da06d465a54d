//! `cargo xtask bench instructions`: instructions per operation of the simulator, counted by valgrind.
//!
//! Unlike times, they hardly depend on the machine and its load. Each workload runs in two sizes and only the
//! difference counts, which cancels the cost of start-up.

use std::path::Path;

use super::{Peer, example, result_line, target_directory};
use crate::page;

/// Instructions of the simulator per call, message, timer and world; needs valgrind
#[derive(clap::Args)]
pub(super) struct Instructions {
    /// Another program to compare with, on the same workloads
    #[arg(long, value_name = "NAME=PATH")]
    against: Vec<Peer>,
    /// Write the table to docs/evaluation/performance.md, with this text as the description of the host
    #[arg(long, value_name = "MACHINE")]
    write: Option<String>,
}

/// A workload: its title, its name here and in other programs, and its two sizes.
type Workload = (&'static str, [&'static str; 2], [&'static [&'static str]; 2]);

const WORKLOADS: [Workload; 7] = [
    ("a call and its reply", ["w1"; 2], [&["2000"], &["4000"]]),
    ("a call with datagrams", ["w1d"; 2], [&["2000"], &["4000"]]),
    ("a message, 5 nodes", ["w2"; 2], [&["5", "3"], &["5", "6"]]),
    ("a timer", ["w3"; 2], [&["1000", "2"], &["1000", "4"]]),
    ("a world with 5 nodes and 50 messages", ["w6"; 2], [&["50"], &["100"]]),
    ("a call, linked", ["p1", "w1"], [&["2000"], &["4000"]]),
    ("a message, linked", ["p2", "w2"], [&["5", "3"], &["5", "6"]]),
];

impl Instructions {
    pub(super) fn run(&self) -> Result<(), String> {
        let ours = example("stormglass-sim", "workloads")?;
        let names: String = self.against.iter().map(|peer| format!(" {} | ratio |", peer.name)).collect();
        let mut table =
            format!("| | Stormglass |{names}\n|---|---|{}\n", "---|---|".repeat(self.against.len()));
        for (title, [name, elsewhere], sizes) in WORKLOADS {
            let own = count(&ours, name, sizes)?.ok_or_else(|| format!("{name} has no result"))?;
            let others = self
                .against
                .iter()
                .map(|peer| Ok(count(&peer.path, elsewhere, sizes)?.map(|other| (other, other / own))));
            let others: Vec<Option<(f64, f64)>> = others.collect::<Result<_, String>>()?;
            table.push_str(&row(title, own, &others));
        }
        print!("{table}");
        match &self.write {
            None => Ok(()),
            Some(machine) => page::rewrite(
                "evaluation/performance",
                "bench instructions",
                &[&format!("{machine}\n\n{table}")],
            ),
        }
    }
}

/// Returns a line of a table: our figure, and that of each other program with its ratio to ours.
pub(super) fn row(title: &str, own: f64, others: &[Option<(f64, f64)>]) -> String {
    let others: String = others
        .iter()
        .map(|other| match other {
            Some((count, ratio)) => format!(" {count:.0} | {ratio:.1} |"),
            None => " | |".to_owned(),
        })
        .collect();
    format!("| {title} | {own:.0} |{others}\n")
}

/// Returns the instructions per operation; `None` if the program does not have the workload.
fn count(program: &Path, workload: &str, sizes: [&[&str]; 2]) -> Result<Option<f64>, String> {
    // A world with processes runs in a fork, which has a file of its own.
    let folder = target_directory().join("callgrind");
    let files = folder.join("%p");
    let (shown, output) =
        (program.display().to_string(), format!("--callgrind-out-file={}", files.display()));
    let mut totals = Vec::new();
    for size in sizes {
        let words = [&["--tool=callgrind", &output, &shown, workload], size].concat();
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let Some(line) = result_line(Path::new("valgrind"), &words)? else { return Ok(None) };
        let total = instructions(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let Some(operations) = line.number("ops").filter(|_| total > 0.0) else {
            return Err(format!("{shown} {workload}: no total of instructions or no ops"));
        };
        totals.push((total, operations));
    }
    Ok(match totals[..] {
        [(few, short), (many, long)] if long > short => Some((many - few) / (long - short)),
        _ => return Err(format!("{shown} {workload}: the larger size has no more operations")),
    })
}

/// Adds up the instructions in the files of valgrind in a folder.
fn instructions(folder: &Path) -> std::io::Result<f64> {
    let mut all = 0.0;
    for file in std::fs::read_dir(folder)? {
        let text = std::fs::read_to_string(file?.path())?;
        let total = text.lines().find_map(|line| line.strip_prefix("totals: ")?.trim().parse::<f64>().ok());
        all += total.unwrap_or(0.0);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_row_has_the_ratio_to_each_program_that_has_the_workload() {
        let row = super::row("a timer", 500.4, &[Some((1500.0, 2.9976)), None]);
        assert_eq!(row, "| a timer | 500 | 1500 | 3.0 | | |\n");
    }
}
