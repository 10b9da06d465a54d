//! `cargo xtask quorum-staleness`: how old the values are that small quorums return, beside the closed form.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/quorum.md`: age of the values that quorums of different sizes return, beside the closed form
#[derive(clap::Args)]
pub(crate) struct QuorumStaleness {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The numbers of versions in the columns.
const VERSIONS: [i32; 4] = [1, 2, 3, 5];

const HEAD: &str = "# Staleness by the size of quorums\n\n\
    Of N replicas a write goes to W random ones, and a read asks R random ones. If R + W > N, a read returns the last value. \
    With smaller quorums it may return an older one. The table has the share of 20,000 reads that return one of the last k values, and in \
    brackets the closed form 1 − (C(N − W, R) / C(N, R))^k of *probabilistically bounded staleness* (Bailis et al., VLDB 2012). Replicas \
    do not exchange what they have meanwhile. Written by `cargo xtask quorum-staleness`.\n\n\
    | N | R | W | k = 1 | k = 2 | k = 3 | k = 5 |\n| ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n";

impl QuorumStaleness {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "quorum")?;
        let rows: Option<String> = output.lines().map(row).collect();
        let rows = rows.filter(|rows| !rows.is_empty());
        let page = HEAD.to_owned() + &rows.ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/quorum.md"), &page)?;
        println!("docs/systems/quorum.md");
        Ok(())
    }
}

fn row(line: &str) -> Option<String> {
    let numbers: Option<Vec<f64>> =
        line.strip_prefix("STALENESS ")?.split(' ').map(|number| number.parse().ok()).collect();
    let [replicas, read, write, shares @ ..] = &numbers?[..] else { return None };
    // The probability that a read meets no replica of a write.
    let misses: f64 = (0..*read as u32)
        .map(|asked| (replicas - write - f64::from(asked)).max(0.0) / (replicas - f64::from(asked)))
        .product();
    let cells: String = shares
        .iter()
        .zip(VERSIONS)
        .map(|(share, versions)| {
            let formula = 1.0 - misses.powi(versions);
            format!(" {:.1} % ({:.1} %) |", share * 100.0, formula * 100.0)
        })
        .collect();
    Some(format!("| {replicas} | {read} | {write} |{cells}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_stand_beside_the_closed_form() {
        let expected =
            "| 3 | 1 | 1 | 33.0 % (33.3 %) | 56.0 % (55.6 %) | 70.0 % (70.4 %) | 87.0 % (86.8 %) |\n";
        assert_eq!(row("STALENESS 3 1 1 0.33 0.56 0.7 0.87").as_deref(), Some(expected));
        assert!(row("STALENESS 3 2 2 1 1 1 1").unwrap().contains("100.0 % (100.0 %)"));
        assert_eq!(row("DELAY 1"), None);
    }
}
