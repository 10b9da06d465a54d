//! `cargo xtask zookeeper-throughput`: how the throughput of ZooKeeper depends on the number of servers.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/zookeeper.md`: reads and writes against the number of servers, beside the paper's Table 1
#[derive(clap::Args)]
pub(crate) struct ZookeeperThroughput {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The messages of the busiest server for a read and a write.
#[derive(Debug, PartialEq)]
struct Row {
    servers: u64,
    read: f64,
    write: f64,
}

/// Table 1 of Hunt et al.: servers, and thousands of operations in a second if all are reads, and if all are writes.
const PAPER: [(u64, f64, f64); 5] =
    [(3, 87.0, 21.0), (5, 165.0, 18.0), (7, 257.0, 14.0), (9, 296.0, 12.0), (13, 460.0, 8.0)];

impl ZookeeperThroughput {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "zookeeper")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/zookeeper.md"), &page(&rows))?;
        println!("docs/systems/zookeeper.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let mut words = line.strip_prefix("MESSAGES ")?.split(' ');
        let servers = words.next()?.parse().ok()?;
        let mut number = || words.next()?.parse().ok();
        Some(Row { servers, read: number()?, write: number()? })
    }
}

fn page(rows: &[Row]) -> String {
    let mut page = "# How ZooKeeper's throughput depends on the number of servers\n\n\
         Reads are answered by the client's own server, so more servers answer more of them. Each write goes through all \
         servers, so more servers make it more expensive. Both are relative to three servers. The paper measured operations in \
         a second (Hunt et al., 2010, Table 1). Here messages are counted in a simulation: a server handles as many in a second \
         whatever they are, so the throughput is the inverse of the messages that the busiest server sends and receives for \
         one operation. Written by `cargo xtask zookeeper-throughput`.\n\n\
         | servers | reads, paper | reads, here | messages | writes, paper | writes, here | messages |\n\
         | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n"
        .to_owned();
    let (first, paper) = (&rows[0], PAPER[0]);
    for row in rows {
        let known = PAPER.iter().find(|(servers, ..)| *servers == row.servers);
        let (_, reads, writes) = known.copied().unwrap_or((0, f64::NAN, f64::NAN));
        page.push_str(&format!(
            "| {} | {:.2} | {:.2} | {:.2} | {:.2} | {:.2} | {:.1} |\n",
            row.servers,
            reads / paper.1,
            first.read / row.read,
            row.read,
            writes / paper.2,
            first.write / row.write,
            row.write
        ));
    }
    page.push_str(
        "\nBoth fall behind the paper's figures: only messages are counted here, and among them the leader's heartbeats.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown_beside_the_paper() {
        let rows = [Row::read("MESSAGES 3 0.667 7").unwrap(), Row::read("MESSAGES 13 0.154 35").unwrap()];
        assert!(page(&rows).contains("| 13 | 5.29 | 4.33 | 0.15 | 0.38 | 0.20 | 35.0 |"));
        assert_eq!(Row::read("COST 3"), None);
    }
}
