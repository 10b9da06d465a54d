//! `cargo xtask chain-reads`: how many queries a chain answers, with chain replication and with CRAQ.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/chain.md`: queries per second of chain replication and CRAQ, by the number of servers
#[derive(clap::Args)]
pub(crate) struct ChainReads {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// One measured chain.
#[derive(Debug, PartialEq)]
struct Row {
    servers: u64,
    updates: u64,
    chain: u64,
    craq: u64,
}

impl ChainReads {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "chain")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/chain.md"), &page(&rows))?;
        println!("docs/systems/chain.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let numbers: Vec<u64> =
            line.strip_prefix("READS ")?.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
        let [servers, updates, chain, craq] = numbers[..] else { return None };
        Some(Row { servers, updates, chain, craq })
    }
}

/// Returns what Terrace and Freedman measured, as a multiple of chain replication.
fn paper(row: &Row) -> &'static str {
    match (row.servers, row.updates) {
        (3, 0) => "3",
        (7, 0) => "7",
        (_, 100) => "about 2",
        _ => "",
    }
}

fn page(rows: &[Row]) -> String {
    let mut page = "# Queries per second of chain replication and CRAQ\n\n\
         Simulated servers that handle a thousand requests per second each. All queries and updates are for one object. In \
         chain replication the tail answers all queries, in CRAQ every server does. The paper is Terrace and Freedman, \
         \"Object storage on CRAQ\" (2009), section 6. Written by `cargo xtask chain-reads`.\n\n\
         | servers | updates per second | chain replication | CRAQ | ratio | in the paper |\n\
         | ---: | ---: | ---: | ---: | ---: | ---: |\n"
        .to_owned();
    for row in rows {
        let Row { servers, updates, chain, craq } = row;
        let (ratio, paper) = (*craq as f64 / *chain as f64, paper(row));
        page.push_str(&format!("| {servers} | {updates} | {chain} | {craq} | {ratio:.1} | {paper} |\n"));
    }
    page.push_str(
        "\nWhile an update is in process, CRAQ's servers ask the tail which version is committed. Here such a question costs \
         the tail as much as a query; in the paper it costs less, so that CRAQ stays ahead under many updates.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown_beside_the_paper() {
        let row = Row::read("READS 3 0 1000 2900").unwrap();
        assert!(page(&[row]).contains("| 3 | 0 | 1000 | 2900 | 2.9 | 3 |"));
        assert_eq!(Row::read("READS 3 0 1000"), None);
    }
}
