//! Each thing that a passing result can say has a test, which runs a correct program that causes it.

use super::Violation;
use super::tree::Tree;

const TABLE: &str = "scenarios/harness/src/outcome/remarks.rs";

pub(super) fn each_remark_has_a_test(tree: &Tree) -> Vec<Violation> {
    let Some(table) = tree.rust().find(|file| file.path == TABLE) else { return Vec::new() };
    let tests = Vec::from_iter(tree.rust().filter(|file| file.path.contains("/tests/")));
    let is_tested = |name: &str| {
        let uses = [format!("remark(RemarkKind::{name})"), format!("RemarkKind::{name}.assert_in(")];
        tests.iter().any(|file| uses.iter().any(|text| file.text.contains(text)))
    };
    let entries = (1..).zip(table.text.lines()).skip_while(|(_, line)| *line != "remarks! {");
    let names = entries.take_while(|(_, line)| *line != "}").filter_map(|(number, line)| {
        let name = line.strip_prefix("    ")?.split(' ').next()?;
        name.starts_with(char::is_uppercase).then_some((number, name))
    });
    let remedy = "run a correct program that causes it, and call `RemarkKind::assert_in`; if there is none, make it a failure";
    let untested = names.filter(|(_, name)| !is_tested(name));
    untested
        .map(|(line, name)| table.violation(line, format!("the remark `{name}` has no test"), remedy))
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
}
