//! `cargo xtask paxos-duels`: what competing leaders and a command cost in Multi-Paxos.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/paxos.md`: time to decide with competing leaders, and messages of a command
#[derive(clap::Args)]
pub(crate) struct PaxosDuels {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# Servers that compete to lead in Multi-Paxos\n\n\
    In Paxos two servers can end each other's ballots in turn, so that nothing is ever decided (Lamport, \"Paxos Made \
    Simple\", 2001, section 2.4). A random back-off that doubles with each attempt ends this. Simulated: five servers, of \
    which some want to lead at the same moment; messages take 5 to 15 ms; 100 runs for each row. The time is that until \
    the first command is decided. Written by `cargo xtask paxos-duels`.\n\n\
    | competing servers | first back-off | median | 95 % | undecided after 10 s |\n\
    | ---: | ---: | ---: | ---: | ---: |\n";

const COSTS: &str = "\nWith messages that all take equally long, a run without back-off never ends: story `paxos/duel`.\n\n\
    ## A command of an established leader\n\n\
    The first phase of Paxos is done once for all slots, so a command needs only the second: one round trip to a majority \
    (section 3), and a write to the disk before each answer.\n\n\
    | servers | messages | formula | round trips | formula |\n\
    | ---: | ---: | ---: | ---: | ---: |\n";

impl PaxosDuels {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "paxos")?;
        let page = page(&output).ok_or("the experiment has not printed all results")?;
        program::write(&root().join("docs/systems/paxos.md"), &page)?;
        println!("docs/systems/paxos.md");
        Ok(())
    }
}

/// Returns the page with the experiment's output; `None` if that is incomplete.
fn page(output: &str) -> Option<String> {
    let rows = |kind: &'static str| output.lines().filter_map(move |line| line.strip_prefix(kind));
    let mut page = HEAD.to_owned();
    for row in rows("DUEL ") {
        let [proposers, backoff, median, most, undecided] = words(row)?;
        let backoff = if backoff == "0" { "none".to_owned() } else { format!("{backoff} ms") };
        page.push_str(&format!("| {proposers} | {backoff} | {median} ms | {most} ms | {undecided} |\n"));
    }
    page.push_str(COSTS);
    for row in rows("COST ") {
        let [servers, messages, round_trips] = words(row)?;
        page.push_str(&format!("| {servers} | {messages} | 2(n − 1) | {round_trips} | 1 |\n"));
    }
    (rows("DUEL ").count() > 0 && rows("COST ").count() > 0).then_some(page)
}

fn words<const N: usize>(row: &str) -> Option<[&str; N]> {
    row.split(' ').collect::<Vec<_>>().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_shown_with_their_formulas() {
        let page = page("DUEL 2 0 812 4100 3\nother\nCOST 5 8 1.1\n").unwrap();
        assert!(page.contains("| 2 | none | 812 ms | 4100 ms | 3 |\n"), "{page}");
        assert!(page.contains("| 5 | 8 | 2(n − 1) | 1.1 | 1 |\n"), "{page}");
        assert_eq!(super::page("DUEL 2 0 812 4100 3\n"), None);
        assert_eq!(super::page("DUEL 2 0\nCOST 5 8 1.1\n"), None);
    }
}
