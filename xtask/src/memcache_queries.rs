//! `cargo xtask memcache-queries`: how many readers ask the database for a key that changes, with and without leases.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/memcache.md`: database queries for a popular key, with and without leases
#[derive(clap::Args)]
pub(crate) struct MemcacheQueries {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# Database queries with and without leases\n\n\
    A hundred web servers read a key, together some 2,000 times in a second, and another one writes it. After each write the key is \
    not cached until a reader has asked the database, which takes 10 ms. Without leases all readers ask that come meanwhile: a \
    *thundering herd*. With leases one of them does, and the others wait for it. Two queries follow each write, since both the web server \
    and the database delete the key. The peak is the rate in the tenth of a second with the most queries. Simulated, and written by \
    `cargo xtask memcache-queries`.\n\n\
    | writes in a second | queries in a second, without leases | with leases | peak without leases | peak with leases | ratio of the peaks |\n\
    | ---: | ---: | ---: | ---: | ---: | ---: |\n";

const TAIL: &str = "\nAt Facebook, leases reduced the peak rate of queries for keys that are prone to this from 17,000 to 1,300 in a second, by \
    a factor of 13 (Nishtala et al., NSDI 2013, section 3.2.1).\n";

impl MemcacheQueries {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "memcache")?;
        let rows: Option<String> = output.lines().map(row).collect();
        let rows = rows.filter(|rows| !rows.is_empty());
        let rows = rows.ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/memcache.md"), &format!("{HEAD}{rows}{TAIL}"))?;
        println!("docs/systems/memcache.md");
        Ok(())
    }
}

fn row(line: &str) -> Option<String> {
    let numbers: Option<Vec<f64>> =
        line.strip_prefix("QUERIES ")?.split(' ').map(|number| number.parse().ok()).collect();
    let [writes, mean_without, most_without, mean_with, most_with] = numbers?[..] else { return None };
    let ratio = most_without / most_with;
    Some(format!("| {writes} | {mean_without} | {mean_with} | {most_without} | {most_with} | {ratio:.0} |\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_stand_beside_their_ratio() {
        let expected = "| 5 | 100 | 10 | 260 | 20 | 13 |\n";
        assert_eq!(row("QUERIES 5 100 260 10 20").as_deref(), Some(expected));
        assert_eq!(row("QUERIES 5 100 260 10"), None);
        assert_eq!(row("DELAY 1"), None);
    }
}
