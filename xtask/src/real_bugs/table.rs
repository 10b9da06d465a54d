//! Updates the tables in `docs/evaluation/known-bugs.md`. Rows of cases that were not measured again
//! are kept.

use std::fs;

use crate::{page, root};

const PAGE: &str = "evaluation/known-bugs";

pub(super) struct Table {
    /// The name in the page's markers.
    pub(super) name: &'static str,
    pub(super) head: &'static str,
    /// The number of cells that identify a row.
    pub(super) key_cells: usize,
}

impl Table {
    /// Writes one row to the page. `cases` has the cells of each row that come before its results.
    pub(super) fn update(&self, cases: impl Iterator<Item = String>, row: &str) -> Result<(), String> {
        let old =
            fs::read_to_string(root().join(format!("docs/{PAGE}.md"))).map_err(|error| error.to_string())?;
        page::rewrite(PAGE, self.name, &[&self.merge(cases, row, &old)])
    }

    fn merge(&self, cases: impl Iterator<Item = String>, row: &str, old: &str) -> String {
        let mut table = self.head.to_owned();
        for case in cases {
            let key: String = case.split_inclusive('|').take(self.key_cells + 1).collect();
            let known = row.lines().chain(old.lines()).find(|line| line.starts_with(&key));
            let results = known.and_then(|line| line.splitn(case.split('|').count(), '|').last());
            table.extend(["\n", &case, results.unwrap_or(" not run | | |")]);
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_cases_keep_their_results() {
        let table = Table { name: "", head: "head", key_cells: 1 };
        let cases = ["| a | new |", "| b | y |", "| c | z |"].map(String::from).into_iter();
        let merged = table.merge(cases, "| b | y | 3 |", "| a | old | 1 |\n| b | y | 2 |\n| gone | x | 4 |");
        assert_eq!(merged, "head\n| a | new | 1 |\n| b | y | 3 |\n| c | z | not run | | |");
    }
}
