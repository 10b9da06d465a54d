//! `cargo xtask spanner-waits`: what the uncertainty of the clocks costs in Spanner.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/spanner.md`: the latency of transactions against the uncertainty of the clocks
#[derive(clap::Args)]
pub(crate) struct SpannerWaits {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

impl SpannerWaits {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "spanner")?;
        let (waits, groups) = (rows(&output, "WAIT "), rows(&output, "GROUPS "));
        if waits.is_empty() || groups.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/spanner.md"), &page(&waits, &groups))?;
        println!("docs/systems/spanner.md");
        Ok(())
    }
}

/// Returns the measured numbers of one kind as rows of a table.
fn rows(output: &str, kind: &str) -> String {
    let rows = output.lines().filter_map(|line| line.strip_prefix(kind));
    rows.map(|row| format!("| {} |\n", row.replace(' ', " | "))).collect()
}

fn page(waits: &str, groups: &str) -> String {
    format!(
        "# What the uncertainty of clocks costs in Spanner\n\n\
         Latencies in ms of transactions without contention, simulated: a client beside the servers, groups of three. Written \
         by `cargo xtask spanner-waits`.\n\n\
         | uncertainty ε | append, no replication delay | append, replication takes 9 ms | read |\n\
         | ---: | ---: | ---: | ---: |\n{waits}\n\
         A commit waits until its timestamp, `TT.now().latest` at its beginning, has certainly passed: twice the uncertainty. \
         It does so while it is replicated, so the longer of the two counts. In Table 3 of the paper a write takes 14.4 ms, \
         9.4 ms without the wait: there the two times add up. Reads of keys without a recent commit do not wait.\n\n\
         | groups in a transaction | append in each |\n| ---: | ---: |\n{groups}\n\
         With ε = 4 ms and a replication of 9 ms. The groups prepare at the same time, and then the coordinator decides: two \
         replications, whatever their number. In Table 4 of the paper the mean grows from 17.0 ms with one participant to \
         42.7 ms with 50.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_numbers_become_rows() {
        let output = "WAIT 4 8.1 9.2 0.1\nGROUPS 2 18.3\n";
        assert_eq!(rows(output, "WAIT "), "| 4 | 8.1 | 9.2 | 0.1 |\n");
        assert!(page("", &rows(output, "GROUPS ")).contains("\n| 2 | 18.3 |\n"));
    }
}
