//! `cargo xtask transport-throughput`: how many messages a window carries through a network that loses some.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/transport.md`: messages per second of a connection by window and loss
#[derive(clap::Args)]
pub(crate) struct TransportThroughput {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// One measurement: the window, the loss in percent, and the messages per second.
type Row = (u64, u64, u64);

/// The number of round trips in a second: 10 ms each.
const ROUND_TRIPS: u64 = 100;

impl TransportThroughput {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "transport")?;
        let rows: Vec<Row> = output.lines().filter_map(read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/transport.md"), &page(&rows))?;
        println!("docs/systems/transport.md");
        Ok(())
    }
}

fn read(line: &str) -> Option<Row> {
    let mut numbers = line.strip_prefix("RATE ")?.split(' ').map(|word| word.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next()??))
}

fn page(rows: &[Row]) -> String {
    let mut losses: Vec<u64> = rows.iter().map(|(_, loss, _)| *loss).collect();
    losses.sort_unstable();
    losses.dedup();
    let mut page = "# What a window carries\n\n\
         Messages per second of one simulated connection with round trips of 10 ms, by its window and the share of datagrams \
         that are lost. What is lost is sent again after one to two epochs of 20 ms. Written by `cargo xtask transport-throughput`.\n\n\
         | window | window / round trip |"
        .to_owned();
    losses.iter().for_each(|loss| page.push_str(&format!(" {loss} % lost |")));
    page.push_str(&format!("\n| ---: | ---: |{}\n", " ---: |".repeat(losses.len())));
    let mut windows: Vec<u64> = rows.iter().map(|(window, ..)| *window).collect();
    windows.dedup();
    for window in windows {
        page.push_str(&format!("| {window} | {} |", window * ROUND_TRIPS));
        for (_, _, rate) in rows.iter().filter(|(other, ..)| *other == window) {
            page.push_str(&format!(" {rate} |"));
        }
        page.push('\n');
    }
    page.push_str(
        "\nWithout loss a connection sends one window in each round trip. With loss it waits: a window cannot advance beyond the \
         oldest message that is missing, and the larger the window, the more often one is.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown_beside_the_limit() {
        let rows: Vec<Row> = ["RATE 8 0 800", "RATE 8 5 301", "other"].into_iter().filter_map(read).collect();
        assert!(page(&rows).contains("| window | window / round trip | 0 % lost | 5 % lost |"));
        assert!(page(&rows).contains("| 8 | 800 | 800 | 301 |"));
    }
}
