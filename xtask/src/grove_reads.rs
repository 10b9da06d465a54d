//! `cargo xtask grove-reads`: how many requests the leased replicated store answers with one to three servers.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/grove.md`: requests per second of the leased replicated store, by the number of servers
#[derive(clap::Args)]
pub(crate) struct GroveReads {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The requests per second of one, two and three servers, with this percentage of updates.
#[derive(Debug, PartialEq)]
struct Row {
    updates: u64,
    servers: [u64; 3],
}

const HEAD: &str = "# Requests per second of the leased replicated store\n\n\
    Simulated servers that handle a thousand messages per second each. Every server answers queries by its lease; an update \
    is a message for each server. Sharma et al., \"Grove\" (SOSP 2023), report about twice the throughput with three servers \
    as with one. Written by `cargo xtask grove-reads`.\n\n\
    | updates | 1 server | 2 servers | 3 servers | 3 against 1 |\n\
    | ---: | ---: | ---: | ---: | ---: |\n";

impl GroveReads {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "grove")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        let page = HEAD.to_owned() + &rows.iter().map(Row::show).collect::<String>();
        program::write(&root().join("docs/systems/grove.md"), &page)?;
        println!("docs/systems/grove.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let numbers: Vec<u64> =
            line.strip_prefix("READS ")?.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
        let [updates, first, second, third] = numbers[..] else { return None };
        Some(Row { updates, servers: [first, second, third] })
    }

    fn show(&self) -> String {
        let Row { updates, servers: [first, second, third] } = self;
        let ratio = *third as f64 / *first as f64;
        format!("| {updates} % | {first} | {second} | {third} | {ratio:.1} |\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown() {
        let row = Row::read("READS 5 1000 1900 2700").unwrap();
        assert_eq!(row.show(), "| 5 % | 1000 | 1900 | 2700 | 2.7 |\n");
        assert_eq!(Row::read("READS 5 1000"), None);
    }
}
