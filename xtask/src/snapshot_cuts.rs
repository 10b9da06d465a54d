//! `cargo xtask snapshot-cuts`: snapshots of a bank while money is on its way.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/snapshots.md`: snapshots that no instant saw, and what is missing without them
#[derive(clap::Args)]
pub(crate) struct SnapshotCuts {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

impl SnapshotCuts {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "snapshots")?;
        if !output.contains("CUTS ") {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/snapshots.md"), &page(&output))?;
        println!("docs/systems/snapshots.md");
        Ok(())
    }
}

fn page(output: &str) -> String {
    let mut page = "# Cuts that no instant saw\n\n\
         Four branches of a bank send money to each other, simulated, while one of them takes snapshots by the algorithm of Chandy and \
         Lamport (1985). Written by `cargo xtask snapshot-cuts`.\n\n\
         | transfers a second | latency | snapshots | of these, existed at no instant | had a wrong total | instants at which money was on its \
         way | transfers on their way | rate × latency |\n\
         | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n"
        .to_owned();
    for row in output.lines().filter_map(|line| line.strip_prefix("CUTS ")) {
        let words: Vec<&str> = row.split(' ').collect();
        let [rate, latency, snapshots, unseen, wrong, moving, mean] = words[..] else { continue };
        let number = |text: &str| text.parse().unwrap_or(0.0);
        let share = |count| format!("{:.0} %", 100.0 * number(count) / number(snapshots));
        let expected = number(rate) * number(latency) / 1000.0;
        page.push_str(&format!(
            "| {rate} | {latency} ms | {snapshots} | {} | {wrong} | {} | {mean} | {expected:.2} |\n",
            share(unseen),
            share(moving)
        ));
    }
    page.push_str(
        "\nOn average, rate × latency transfers are on their way (Little, 1961).\n\n\
         In a snapshot that existed at no instant, some branch had already changed its state before another one reached the state that was \
         recorded. It is consistent all the same: whatever was received in it was also sent in it, so the bank could have been in \
         this state.\n\n\
         If all branches looked at their money at the same instant instead, by perfect clocks, the money on its way would be missing.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurements_are_shown_as_shares() {
        let page = page("CUTS 100 10 300 150 0 30 1.10\n");
        assert!(page.contains("| 100 | 10 ms | 300 | 50 % | 0 | 10 % | 1.10 | 1.00 |\n"), "{page}");
    }
}
