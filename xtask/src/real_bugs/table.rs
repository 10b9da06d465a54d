//! Updates the table of published bugs in `docs/evaluation/known-bugs.md`. Rows of cases that were not measured again
//! are kept.

use std::fs;

use crate::{page, root};

const PAGE: &str = "evaluation/known-bugs";
const HEAD: &str = "| case | version | what goes wrong | found after | control | stress loop |\n\
                    | --- | --- | --- | --- | --- | --- |";

/// Writes one row to the page. `cases` has the cells of each row that come before its results.
pub(super) fn update(cases: impl Iterator<Item = String>, row: &str) -> Result<(), String> {
    let old =
        fs::read_to_string(root().join(format!("docs/{PAGE}.md"))).map_err(|error| error.to_string())?;
    page::rewrite(PAGE, "published bugs", &[&merge(cases, row, &old)])
}

fn merge(cases: impl Iterator<Item = String>, row: &str, old: &str) -> String {
    let mut table = HEAD.to_owned();
    for case in cases {
        let first_cell: String = case.split_inclusive('|').take(2).collect();
        let known = row.lines().chain(old.lines()).find(|line| line.starts_with(&first_cell));
        let results = known.and_then(|line| line.splitn(case.split('|').count(), '|').last());
        table.extend(["\n", &case, results.unwrap_or(" not run | | |")]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::super::{Case, Clusters, read_cases};
    use super::*;

    #[test]
    fn other_cases_keep_their_results() {
        let cases = ["| a | new |", "| b | y |", "| c | z |"].map(String::from).into_iter();
        let merged = merge(cases, "| b | y | 3 |", "| a | old | 1 |\n| b | y | 2 |\n| gone | x | 4 |");
        assert_eq!(merged, format!("{HEAD}\n| a | new | 1 |\n| b | y | 3 |\n| c | z | not run | | |"));
    }

    #[test]
    fn the_page_has_a_row_for_every_case() {
        let page = fs::read_to_string(root().join(format!("docs/{PAGE}.md"))).unwrap();
        let cases = ["crates.json", "servers.json"].map(|file| read_cases(file).unwrap());
        let clusters = Clusters::read().unwrap();
        let cells = cases.iter().flatten().map(Case::first_cells).chain(clusters.first_cells());
        let table = merge(cells, "", &page);
        assert!(page.contains(&table), "{table}");
    }
}
