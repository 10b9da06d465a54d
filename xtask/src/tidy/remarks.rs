//! Each thing that a passing result can say has a test, which runs a correct program that causes it, and a row in the
//! manual.

use super::Violation;
use super::tree::{File, Tree};

const TABLE: &str = "scenarios/runner/src/outcome/remarks.rs";
const PAGE: &str = "docs/reference/passes.md";

/// Returns the line number and the name of each remark.
fn names(table: &File) -> impl Iterator<Item = (usize, &str)> {
    let entries = (1..).zip(table.text.lines()).skip_while(|(_, line)| *line != "remarks! {");
    entries.take_while(|(_, line)| *line != "}").filter_map(|(number, line)| {
        let name = line.strip_prefix("    ")?.split(' ').next()?;
        name.starts_with(char::is_uppercase).then_some((number, name))
    })
}

pub(super) fn each_remark_has_a_test(tree: &Tree) -> Vec<Violation> {
    let Some(table) = tree.rust().find(|file| file.path == TABLE) else { return Vec::new() };
    let tests = Vec::from_iter(tree.rust().filter(|file| file.path.contains("/tests/")));
    let is_tested = |name: &str| {
        let uses = [format!("remark(RemarkKind::{name})"), format!("RemarkKind::{name}.assert_in(")];
        tests.iter().any(|file| uses.iter().any(|text| file.text.contains(text)))
    };
    let remedy = "run a correct program that causes it, and call `RemarkKind::assert_in`; if there is none, make it a failure";
    let untested = names(table).filter(|(_, name)| !is_tested(name));
    untested
        .map(|(line, name)| table.violation(line, format!("the remark `{name}` has no test"), remedy))
        .collect()
}

/// Checks that the page quotes each remark. The first cell of a row has quotations that are separated by `; `, in which
/// `…` stands for any text.
pub(super) fn each_remark_is_in_the_manual(tree: &Tree) -> Vec<Violation> {
    let Some(table) = tree.rust().find(|file| file.path == TABLE) else { return Vec::new() };
    let page = tree.files().find(|file| file.path == PAGE).map_or("", |file| file.text.as_str());
    let rows = page.lines().skip_while(|line| !line.starts_with("## Warnings"));
    let cells = rows.filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
    let quotations: Vec<&str> = cells.flat_map(|cell| cell.split("; ")).collect();
    let is_quoted = |number: usize| {
        let lines = table.text.lines().skip(number - 1);
        let rest: String = lines.map(|line| line.trim().trim_end_matches('\\')).collect();
        let text = rest.split_once("\";").map_or(rest.as_str(), |(text, _)| text);
        quotations.iter().any(|quotation| quotation.split('…').all(|part| text.contains(part)))
    };
    let remedy = "quote it in a row of docs/reference/passes.md, and say what a user should do";
    let unlisted = names(table).filter(|(line, _)| !is_quoted(*line));
    unlisted
        .map(|(line, name)| table.violation(line, format!("the manual lacks the remark `{name}`"), remedy))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_without_a_test_is_caught() {
        let table = "remarks! {\n    /// A.\n    Old = \"a\";\n    /// B.\n    New { x } = \"{x}\";\n}\n";
        let files = [(TABLE, table), ("scenarios/tests/a.rs", "ran.remark(RemarkKind::Old);")];
        let found = each_remark_has_a_test(&Tree::of(&files));
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.line)), [5]);
    }

    #[test]
    fn an_entry_without_a_row_is_caught() {
        let table = "remarks! {\n    Old { x } = \"a {x} is \\\n        old\";\n    New = \"new\";\n}\n";
        let files = [(TABLE, table), (PAGE, "## Warnings\n| other; a … is old | Buy a new one. |\n")];
        let found = each_remark_is_in_the_manual(&Tree::of(&files));
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.line)), [4]);
    }
}
