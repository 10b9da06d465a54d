//! `cargo xtask lambda-caches`: from which cache the chunks of functions come, and what the erasure code does for slow reads.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/lambda.md`: hit rates of Lambda's caches by tier, and the time of slow reads, beside the paper
#[derive(clap::Args)]
pub(crate) struct LambdaCaches {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# Loading containers on demand\n\n\
    Ten workers run 200 functions, some much more often than others (Zipf's law), and keep 5 chunks each. The table has the share of \
    chunks from each tier, after the caches are filled. The paper's figures (Brooker et al., USENIX ATC 2023, §4) are those of one week in \
    production; sizes and load here are others. Written by `cargo xtask lambda-caches`.\n\n\
    | tier | simulated | paper |\n| --- | ---: | ---: |\n";

const READS: &str = "\n\
    A cache node answers after 0.5 to 1.5 ms, and one answer in a hundred takes 9 ms more. A read that needs four of five stripes is hardly \
    ever late, although it waits for more nodes than one that needs a whole chunk from one of them.\n\n\
    | a read needs | median | 99.9th percentile |\n| --- | ---: | ---: |\n";

impl LambdaCaches {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "lambda")?;
        let page = page(&output).ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/lambda.md"), &page)?;
        println!("docs/systems/lambda.md");
        Ok(())
    }
}

fn page(output: &str) -> Option<String> {
    let numbers =
        |text: &str| text.split(' ').map(|number| number.parse().ok()).collect::<Option<Vec<f64>>>();
    let mut lines = output.lines();
    let tiers = numbers(lines.next()?.strip_prefix("TIERS ")?)?;
    let sum: f64 = tiers.iter().sum();
    let mut page = HEAD.to_owned();
    for (found, (tier, paper)) in
        tiers.iter().zip([("the worker", "67 %"), ("cache nodes", "32 %"), ("the origin", "< 0.1 %")])
    {
        page.push_str(&format!("| {tier} | {:.1} % | {paper} |\n", found / sum * 100.0));
    }
    page.push_str(READS);
    for line in lines {
        let (name, times) = line.strip_prefix("READ ")?.split_once(' ')?;
        let [median, late] = numbers(times)?[..] else { return None };
        let needs = match name {
            "one" => "the chunk from one node",
            "all" => "four stripes of four",
            "code" => "four stripes of five",
            _ => return None,
        };
        page.push_str(&format!("| {needs} | {:.1} ms | {:.1} ms |\n", median / 1000.0, late / 1000.0));
    }
    Some(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_become_rows() {
        let page = page("TIERS 60 39 1\nREAD one 1000 9500\nREAD code 1200 1500").unwrap();
        for row in ["| the worker | 60.0 % | 67 % |", "| the chunk from one node | 1.0 ms | 9.5 ms |"] {
            assert!(page.contains(row), "{page}");
        }
        assert_eq!(super::page("TIERS 60 39 1\nREAD none 1 2"), None);
    }
}
