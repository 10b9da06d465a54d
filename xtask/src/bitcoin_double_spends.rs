//! `cargo xtask bitcoin-double-spends`: how often attacks on Bitcoin succeed, beside the formulas.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/bitcoin.md`: how often a double spend succeeds, beside the formulas, and what selfish miners get
#[derive(clap::Args)]
pub(crate) struct BitcoinDoubleSpends {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The numbers of confirmations in the rows of the table.
const CONFIRMATIONS: [u32; 6] = [1, 2, 3, 4, 6, 10];

impl BitcoinDoubleSpends {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "bitcoin")?;
        if !(output.contains("DOUBLE ") && output.contains("SELFISH ")) {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/bitcoin.md"), &page(&output))?;
        println!("docs/systems/bitcoin.md");
        Ok(())
    }
}

fn page(output: &str) -> String {
    let rows = |kind: &str| -> Vec<Vec<f64>> {
        let rows = output.lines().filter_map(|line| line.strip_prefix(kind));
        rows.map(|row| row.split(' ').filter_map(|number| number.parse().ok()).collect()).collect()
    };
    let mut page = "# How often a double spend succeeds\n\n\
         An attacker pays, and mines a second chain in secret, in which it has kept the money. When the receiver has seen z confirmations \
         and the secret chain is longer, the attacker publishes it. The share of 1000 simulated attacks that succeed, beside two formulas: \
         that of Rosenfeld (\"Analysis of Hashrate-Based Double Spending\", 2014), which is exact, and that of Nakamoto (2008, section 11), \
         which takes the number of the attacker's blocks for Poisson distributed. As in Rosenfeld's analysis, the attacker pays when it is \
         one block ahead. A simulated share of 20 % is uncertain by 1.3 %, one of 1 % by 0.3 % (standard errors). Written by `cargo xtask \
         bitcoin-double-spends`.\n\n\
         | attacker's share | z | simulated | Rosenfeld | Nakamoto |\n| ---: | ---: | ---: | ---: | ---: |\n"
        .to_owned();
    for row in rows("DOUBLE ") {
        let [percent, shares @ ..] = &row[..] else { continue };
        for confirmations in CONFIRMATIONS {
            let Some(share) = shares.get(confirmations as usize - 1) else { continue };
            let cells =
                [*share, exact(percent / 100.0, confirmations), nakamoto(percent / 100.0, confirmations)];
            let cells = cells.map(|share| format!("{:.2} %", share * 100.0)).join(" | ");
            page.push_str(&format!("| {percent} % | {confirmations} | {cells} |\n"));
        }
    }
    page.push_str(
        "\n# What a selfish miner gets\n\n\
         The share of some 4000 blocks that belongs to a miner that keeps its blocks back, beside the formula of Eyal and Sirer (2014) for \
         an attacker whose blocks never arrive first (γ = 0). From a third of the computing power on, it gets more than its share. The simulated shares are uncertain by 1 %, those of the strongest miners, whose leads are long, by some more.\n\n\
         | share of the computing power | simulated | formula |\n| ---: | ---: | ---: |\n",
    );
    for row in rows("SELFISH ") {
        let [percent, share] = row[..] else { continue };
        let formula = 100.0 * selfish(percent / 100.0);
        page.push_str(&format!("| {percent} % | {:.1} % | {formula:.1} % |\n", share * 100.0));
    }
    page
}

/// Returns the probability that an attacker with the share `q` ever catches up after so many confirmations. The number of its blocks until
/// then has a negative binomial distribution.
fn exact(q: f64, confirmations: u32) -> f64 {
    let (p, z) = (1.0 - q, confirmations as i32);
    let mut ways = 1.0;
    let mut fails = 0.0;
    for found in 0..=z {
        fails += ways * (p.powi(z) * q.powi(found) - p.powi(found) * q.powi(z));
        ways *= f64::from(found + z) / f64::from(found + 1);
    }
    1.0 - fails
}

/// Returns the same by the program in section 11 of Nakamoto's paper.
fn nakamoto(q: f64, confirmations: u32) -> f64 {
    let (p, z) = (1.0 - q, confirmations as i32);
    let expected = f64::from(z) * q / p;
    let mut poisson = (-expected).exp();
    let mut fails = 0.0;
    for found in 0..=z {
        fails += poisson * (1.0 - (q / p).powi(z - found));
        poisson *= expected / f64::from(found + 1);
    }
    1.0 - fails
}

/// Returns the share of the blocks of a selfish miner with the share `a` of the computing power.
fn selfish(a: f64) -> f64 {
    (a * (1.0 - a).powi(2) * 4.0 * a - a.powi(3)) / (1.0 - a * (1.0 + (2.0 - a) * a))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of the papers.
    #[test]
    fn the_formulas_give_the_published_values() {
        let is_near =
            |found: f64, expected: f64| assert!((found - expected).abs() < 1e-6, "{found} {expected}");
        is_near(nakamoto(0.1, 1), 0.204_587_3);
        is_near(nakamoto(0.1, 5), 0.000_913_7);
        is_near(nakamoto(0.3, 10), 0.041_660_5);
        is_near(exact(0.1, 2), 0.056);
        is_near(exact(0.1, 6), 0.000_591_4);
        assert!((selfish(0.35) - 0.3665).abs() < 1e-4);
    }

    #[test]
    fn measurements_are_shown_beside_the_formulas() {
        let page = page("DOUBLE 10 0.21 0.06\nSELFISH 40 0.48\n");
        assert!(page.contains("| 10 % | 1 | 21.00 % | 20.00 % | 20.46 % |"), "{page}");
        assert!(page.contains("| 40 % | 48.0 % | 48.4 % |"), "{page}");
    }
}
