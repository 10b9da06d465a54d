//! The results of mutation testing as Markdown.

use std::collections::BTreeMap;
use std::fmt::Write;

use stormglass_checker::Sort;

use super::report::{MutantCounts, MutantReport};
use super::{Mutant, MutantResult, TestedMutant};

/// Returns a table by part of the code, the mutants that were not noticed, and the checks that noticed the others.
pub(crate) fn markdown(report: &MutantReport) -> String {
    let mut text = format!("# Mutants\n\n{}.\n\n", report.summary());
    text.push_str("| code | mutants | noticed | not noticed | never reached | accepted |\n| --- | ---: | ---: | ---: | ---: | ---: |\n");
    let mut parts: BTreeMap<&str, Vec<&TestedMutant>> = BTreeMap::new();
    for tried in &report.mutants {
        parts.entry(tried.mutant.part()).or_default().push(tried);
    }
    for (part, mutants) in parts {
        let count = mutants.len();
        let MutantCounts { noticed, unnoticed, unreached, accepted } = MutantCounts::of(mutants);
        _ = writeln!(text, "| {part} | {count} | {noticed} | {unnoticed} | {unreached} | {accepted} |");
    }
    let survivors = report.survivors();
    if !survivors.is_empty() {
        text.push_str("\n## Not noticed\n");
    }
    for (mutant, unnoticed) in survivors {
        let Mutant { number, file, line, function, operator, removed, added, .. } = mutant;
        _ = writeln!(text, "\n{file}:{line}, `{function}`: {operator} (mutant {number})\n\n~~~~diff");
        text.extend(removed.iter().map(|line| format!("- {line}\n")));
        text.extend(added.iter().map(|line| format!("+ {line}\n")));
        _ = writeln!(text, "~~~~\n{}", unnoticed.evidence());
    }
    let mut checks: BTreeMap<String, usize> = BTreeMap::new();
    for tried in &report.mutants {
        if let MutantResult::Noticed { check, .. } = &tried.answer {
            *checks.entry(check.replace('|', "\\|")).or_default() += 1;
        }
    }
    let mut checks: Vec<(String, usize)> = checks.into_iter().collect();
    checks.order_by_key(|(_, count)| std::cmp::Reverse(*count));
    if !checks.is_empty() {
        text.push_str("\n## Checks that noticed mutants\n\n| check | mutants |\n| --- | ---: |\n");
        for (check, count) in checks.iter() {
            _ = writeln!(text, "| {check} | {count} |");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_counts_each_part_of_the_code() {
        let page = markdown(&super::super::report::tests::report());
        assert!(page.contains("\n| src/lib.rs | 6 | 1 | 2 | 2 | 1 |\n"), "{page}");
        assert!(page.contains("~~~~diff\n- log.sync();\n~~~~\n9 of 10 runs"), "{page}");
        assert!(page.contains("\n| linearizable: \\|  | 1 |\n"), "{page}");
    }

    #[test]
    fn a_part_is_a_subcrate_or_a_module() {
        let mut report = super::super::report::tests::report();
        report.mutants[0].mutant.file = "store/src/log/writer.rs".to_owned();
        report.mutants[1].mutant.subcrate = Some("systems/raft".to_owned());
        let page = markdown(&report);
        assert!(
            page.contains("\n| store/src/log | 1 |") && page.contains("\n| systems/raft | 1 |"),
            "{page}"
        );
    }
}
