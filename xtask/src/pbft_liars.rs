//! `cargo xtask pbft-liars`: how many lying replicas a group tolerates, and what that costs.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/pbft.md`: how many lying replicas a group tolerates, and the messages of a request
#[derive(clap::Args)]
pub(crate) struct PbftLiars {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

impl PbftLiars {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "pbft")?;
        let page = page(&output).ok_or("the experiment has printed no result")?;
        program::write(&root().join("docs/systems/pbft.md"), &page)?;
        println!("docs/systems/pbft.md");
        Ok(())
    }
}

/// Returns the numbers of the lines that begin with `name`.
fn rows<const N: usize>(output: &str, name: &str) -> Vec<[u64; N]> {
    let numbers = |line: &str| -> Option<[u64; N]> {
        let numbers: Vec<u64> =
            line.strip_prefix(name)?.split_whitespace().filter_map(|word| word.parse().ok()).collect();
        numbers.try_into().ok()
    };
    output.lines().filter_map(numbers).collect()
}

fn page(output: &str) -> Option<String> {
    let (runs, messages) = (rows::<4>(output, "LIARS "), rows::<2>(output, "MESSAGES "));
    let most = runs.iter().map(|[_, replicas, ..]| *replicas).max()?;
    let mut page = "# How many lying replicas PBFT tolerates\n\n\
         The share of runs in which honest replicas execute different requests, by the number of replicas. As many lie as the \
         group is set up to tolerate, the primary among them: they tell every other honest replica that there is no request. \
         Castro and Liskov (OSDI 1999) prove that f liars need 3f + 1 replicas, and that these suffice. Simulated; written by \
         `cargo xtask pbft-liars`.\n\n| liars | needed according to the paper |"
        .to_owned();
    let least = runs.iter().map(|[_, replicas, ..]| *replicas).min()?;
    (least..=most).for_each(|replicas| page.push_str(&format!(" {replicas} replicas |")));
    page.push_str(&format!("\n| ---: |{}\n", " ---: |".repeat((most - least + 2) as usize)));
    for liars in 1..=runs.iter().map(|[liars, ..]| *liars).max()? {
        page.push_str(&format!("| {liars} | {} |", 3 * liars + 1));
        for replicas in least..=most {
            let run = runs.iter().find(|[with, of, ..]| (*with, *of) == (liars, replicas));
            let share = run.map_or_else(String::new, |[.., wrong, all]| format!("{} %", wrong * 100 / all));
            page.push_str(&format!(" {share} |"));
        }
        page.push('\n');
    }
    page.push_str(
        "\n## Messages of a request\n\n\
         The paper's protocol sends 2n² − n + 1 messages for a request that is not batched. Here clients send it to all n replicas \
         and not only to the primary, which makes 2n².\n\n\
         | replicas | messages | 2n² | the paper's |\n| ---: | ---: | ---: | ---: |\n",
    );
    for [n, measured] in messages {
        page.push_str(&format!("| {n} | {measured} | {} | {} |\n", 2 * n * n, 2 * n * n - n + 1));
    }
    Some(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_shows_shares_and_messages() {
        let page = page("LIARS 1 3 25 50\nLIARS 1 4 0 50\nMESSAGES 4 32\n").unwrap();
        assert!(page.contains(
            "| 3 replicas | 4 replicas |\n| ---: | ---: | ---: | ---: |\n| 1 | 4 | 50 % | 0 % |\n"
        ));
        assert!(page.contains("| 4 | 32 | 32 | 29 |"));
        assert_eq!(super::page("MOVES 3"), None);
    }
}
