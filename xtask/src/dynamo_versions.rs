//! `cargo xtask dynamo-versions`: how many versions reads return, beside the paper's figures.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/dynamo.md`: share of reads that return one version or several, beside the paper's figures
#[derive(clap::Args)]
pub(crate) struct DynamoVersions {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# Versions that reads return\n\n\
    Clients read a shopping cart in Dynamo and write it back, each twice a second. If another one does so at the same time, neither \
    knows of the other, and the next read returns both versions. The table has the shares of 10,000 reads, simulated with 1 ms for each \
    message, while no node fails, and while one of five nodes is down half of the time. Written by `cargo xtask dynamo-versions`.\n\n\
    | clients of one cart | failures | one version | two | three | more |\n| ---: | --- | ---: | ---: | ---: | ---: |\n";

const PAPER: &str = "| Amazon's carts, in 24 hours | | 99.94 % | 0.00057 % | 0.00047 % | 0.00009 % |\n\n\
    The last row is that of the paper (section 6.3), whose figures do not add up to 100 %. There, too, the cause was the number of \
    clients that write at the same time, mostly programs, and not failures.\n";

impl DynamoVersions {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "dynamo")?;
        let rows: Option<String> = output.lines().map(row).collect();
        let rows = rows.filter(|rows| !rows.is_empty());
        let rows = rows.ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/dynamo.md"), &format!("{HEAD}{rows}{PAPER}"))?;
        println!("docs/systems/dynamo.md");
        Ok(())
    }
}

fn row(line: &str) -> Option<String> {
    let numbers: Option<Vec<f64>> =
        line.strip_prefix("VERSIONS ")?.split(' ').map(|number| number.parse().ok()).collect();
    let [writers, fails, shares @ ..] = &numbers?[..] else { return None };
    let failures = if *fails > 0.0 { "yes" } else { "none" };
    let cells: String = shares.iter().map(|share| format!(" {:.2} % |", share * 100.0)).collect();
    Some(format!("| {writers} | {failures} |{cells}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_become_percentages() {
        let expected = "| 2 | yes | 97.50 % | 2.00 % | 0.50 % | 0.00 % |\n";
        assert_eq!(row("VERSIONS 2 1 0.975 0.02 0.005 0").as_deref(), Some(expected));
        assert_eq!(row("DELAY 1"), None);
    }
}
