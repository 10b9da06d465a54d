//! `cargo xtask mutex-messages`: what mutual exclusion and elections cost.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/mutex.md`: messages of an entry into a critical section, measured and by the papers
#[derive(clap::Args)]
pub(crate) struct MutexMessages {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The names of the algorithms in the experiment's output and on the page, with the formulas for their messages.
const ALGORITHMS: [(&str, &str, &str); 4] = [
    ("Lamport", "Lamport, 1978", "3 (N − 1)"),
    ("RicartAgrawala", "Ricart and Agrawala, 1981", "2 (N − 1)"),
    ("Maekawa", "Maekawa, 1985", "3 (K − 1) to 5 (K − 1)"),
    ("RingBully", "token ring", "N to 1"),
];

/// The sizes of quorums for the measured numbers of members.
const QUORUMS: [(f64, u32); 4] = [(3.0, 2), (7.0, 3), (13.0, 4), (21.0, 5)];

impl MutexMessages {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "mutex")?;
        if !output.contains("ENTRY ") {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/mutex.md"), &page(&output))?;
        println!("docs/systems/mutex.md");
        Ok(())
    }
}

fn page(output: &str) -> String {
    let rows = |kind: &str| {
        let rows = output.lines().filter_map(|line| line.strip_prefix(kind));
        rows.map(|row| row.split_whitespace().collect::<Vec<_>>()).collect::<Vec<_>>()
    };
    let mut page = "# What mutual exclusion costs\n\n\
         Messages between N members for each entry into the critical section, simulated: if one member wants to enter again and \
         again, and if all do. K is the size of a quorum. Written by `cargo xtask mutex-messages`.\n\n\
         | algorithm | N | K | one wants to enter | all want to enter | by the paper |\n\
         | --- | ---: | ---: | ---: | ---: | --- |\n"
        .to_owned();
    for row in rows("ENTRY ") {
        let [name, members, one, all] = row[..] else { continue };
        let known = ALGORITHMS.iter().find(|(known, ..)| *known == name);
        let (_, title, formula) = known.copied().unwrap_or((name, name, ""));
        let quorum = QUORUMS.iter().find(|(size, _)| members.parse() == Ok(*size) && name == "Maekawa");
        let quorum = quorum.map_or(String::new(), |(_, size)| size.to_string());
        page.push_str(&format!("| {title} | {members} | {quorum} | {one} | {all} | {formula} |\n"));
    }
    page.push_str(
        "\nA member that waits may be asked to return locks, which costs Maekawa's algorithm more when all want to enter. The token \
         passes on when no member wants to enter, too: once in some 55 ms.\n\n\
         # What elections cost\n\n\
         On a ring whose members are in random order and all begin at once, Chang and Roberts (1979) expect N · H(N) messages, and N \
         more announce the result; H(N) is 1 + 1/2 + … + 1/N. The bully algorithm costs most when the lowest member begins.\n\n\
         | N | ring, mean of 2000 | N · H(N) + N | bully, lowest begins |\n\
         | ---: | ---: | ---: | ---: |\n",
    );
    for row in rows("ELECTION ") {
        let [members, ring, bully] = row[..] else { continue };
        let count: u32 = members.parse().unwrap_or_default();
        let harmonic: f64 = (1..=count).map(|number| 1.0 / f64::from(number)).sum();
        let expected = f64::from(count) * (harmonic + 1.0);
        page.push_str(&format!("| {members} | {ring} | {expected:.1} | {bully} |\n"));
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurements_are_shown_beside_the_formulas() {
        let page = page("ENTRY Maekawa 7 6.0 7.5\nELECTION 3 8.6 11\n");
        assert!(page.contains("| Maekawa, 1985 | 7 | 3 | 6.0 | 7.5 | 3 (K − 1) to 5 (K − 1) |"), "{page}");
        assert!(page.contains("| 3 | 8.6 | 8.5 | 11 |"), "{page}");
    }
}
