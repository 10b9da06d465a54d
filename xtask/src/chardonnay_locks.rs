//! `cargo xtask chardonnay-locks`: how the latency of storage limits transactions in Chardonnay.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/chardonnay.md`: transactions on a popular key against the latency of storage
#[derive(clap::Args)]
pub(crate) struct ChardonnayLocks {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

impl ChardonnayLocks {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "chardonnay")?;
        let (storage, epochs) = (storage(&output), epochs(&output));
        if storage.is_empty() || epochs.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/chardonnay.md"), &page(&storage, &epochs))?;
        println!("docs/systems/chardonnay.md");
        Ok(())
    }
}

/// Returns the measured numbers of one kind, line by line.
fn numbers(output: &str, kind: &str) -> Vec<Vec<f64>> {
    let lines = output.lines().filter_map(|line| line.strip_prefix(kind));
    lines.map(|line| line.split_whitespace().filter_map(|number| number.parse().ok()).collect()).collect()
}

/// Returns the rows of the table about storage, with the time between two commits.
fn storage(output: &str) -> String {
    let row = |numbers: &Vec<f64>| {
        let [latency, with, without] = numbers[..] else { return String::new() };
        let between = |throughput: f64| 1000.0 / throughput;
        format!("| {latency} | {with} | {without} | {:.2} | {:.2} |\n", between(with), between(without))
    };
    numbers(output, "STORAGE ").iter().map(row).collect()
}

fn epochs(output: &str) -> String {
    let row = |numbers: &Vec<f64>| {
        let [period, strict, recent] = numbers[..] else { return String::new() };
        format!("| {period} | {strict} | {recent} |\n")
    };
    numbers(output, "EPOCH ").iter().map(row).collect()
}

fn page(storage: &str, epochs: &str) -> String {
    format!(
        "# Locks and slow storage in Chardonnay\n\n\
         16 clients append to one popular key, each time together with a key that is on disk. Simulated: messages take 10 µs, \
         an fsync of the log 20 µs. Written by `cargo xtask chardonnay-locks`.\n\n\
         | read from disk, ms | transactions/s | without dry run | ms between commits | without dry run |\n\
         | ---: | ---: | ---: | ---: | ---: |\n{storage}\n\
         A dry run reads all keys into memory before the transaction takes its locks. So the time for which it has them does not \
         depend on the disk. While the disk is slow, 16 clients are too few to keep the popular key locked, and the time between \
         two commits is longer than that. Without a dry run each transaction reads from disk while the others wait. The paper's \
         abstract states about 150 µs for a two-phase commit over Paxos, and names reads from storage under locks as the \
         bottleneck that remains.\n\n\
         ## Reads without locks\n\n\
         | epoch, ms | sees all that has ended, ms | sees earlier epochs, ms |\n| ---: | ---: | ---: |\n{epochs}\n\
         A read that must see everything which ended before it waits for the next epoch: half an epoch on average.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_numbers_become_rows() {
        let output = "STORAGE 0.20 4000 2000\nEPOCH 10 5.31 0.06\n";
        assert_eq!(storage(output), "| 0.2 | 4000 | 2000 | 0.25 | 0.50 |\n");
        assert_eq!(epochs(output), "| 10 | 5.31 | 0.06 |\n");
    }
}
