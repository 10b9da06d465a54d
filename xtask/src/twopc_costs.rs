//! `cargo xtask twopc-costs`: what a transaction costs in two-phase commit.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/twopc.md`: messages and forced writes of a transaction, measured and by the protocol
#[derive(clap::Args)]
pub(crate) struct TwopcCosts {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// One measured transaction.
#[derive(Debug, PartialEq)]
struct Row {
    case: String,
    participants: u64,
    messages: u64,
    forced: u64,
    round_trips: String,
}

/// The names of the cases in the experiment's output and on the page, with the formulas for messages and forced writes.
const CASES: [(&str, &str, &str, &str); 3] = [
    ("Commit", "all append, commit", "4N", "2N + 1"),
    ("ReadOnly", "all only read", "2N", "0"),
    ("Abort", "one votes no, abort", "3N − 1", "N − 1"),
];

impl TwopcCosts {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "twopc")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/twopc.md"), &page(&rows))?;
        println!("docs/systems/twopc.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let mut words = line.strip_prefix("COST ")?.split(' ');
        let case = words.next()?.to_owned();
        let mut number = || words.next()?.parse().ok();
        let (participants, messages, forced) = (number()?, number()?, number()?);
        Some(Row { case, participants, messages, forced, round_trips: words.next()?.to_owned() })
    }
}

fn page(rows: &[Row]) -> String {
    let mut page = "# What a transaction costs in two-phase commit\n\n\
         One transaction with one step at each of N participants, simulated. Messages are those for votes and decisions; a \
         forced write is an fsync for which a message waits. The formulas are those of the protocol with presumed abort and \
         read-only votes (Mohan, Lindsay and Obermarck, 1986). Written by `cargo xtask twopc-costs`.\n\n\
         | transaction | N | messages | formula | forced writes | formula | round trips |\n\
         | --- | ---: | ---: | ---: | ---: | ---: | ---: |\n"
        .to_owned();
    for row in rows {
        let known = CASES.iter().find(|(name, ..)| *name == row.case);
        let (_, case, messages, forced) = known.copied().unwrap_or(("", &row.case, "", ""));
        page.push_str(&format!(
            "| {case} | {} | {} | {messages} | {} | {forced} | {} |\n",
            row.participants, row.messages, row.forced, row.round_trips
        ));
    }
    page.push_str(
        "\nThe client waits for one round trip to its coordinator, one for each step, and one for all votes. The second phase \
         happens after the reply. If the coordinator fails before it, the keys to which the transaction appends stay locked \
         until it is back: story `twopc/blocked`.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown_with_its_formula() {
        let row = Row::read("COST Commit 3 12 7 5.0").unwrap();
        assert!(page(&[row]).contains("| all append, commit | 3 | 12 | 4N | 7 | 2N + 1 | 5.0 |"));
        assert_eq!(Row::read("MOVES 3"), None);
    }
}
