//! Shortens the evidence of a failure for the terminal, to one sentence and a few lines below it.

use crate::outcome::{Violation, ViolationKind};
use crate::support::value_text::{cut, sentence, without_runs};

/// The most characters of a line.
const LONGEST: usize = 240;

/// The number of clauses that are kept when a long line is split.
const CLAUSES: usize = 5;
/// The number of lines that are kept of a witness without thread stacks, and of one with them.
const LINES: usize = 30;
const LINES_OF_STACKS: usize = 200;

/// Returns the lines of a violation's *witness*, the text that shows what went wrong, the most important one first.
pub(crate) fn witness(violation: &Violation) -> Vec<String> {
    use ViolationKind::{Always, Claim, Converges, Invariant, Linearizable, Unreachable};
    // These are the checks whose witnesses print values. Others give advice, or are the program's own words.
    let has_values =
        matches!(violation.kind(), Always | Invariant | Claim | Unreachable | Converges | Linearizable);
    let mut lines = Vec::new();
    // The long values that a workload writes get short names, such as `v12`.
    let text = if violation.is_of_history() {
        super::with_aliases(&violation.witness)
    } else {
        violation.witness.clone()
    };
    for line in text.lines() {
        // A quoted line is the output of a program.
        if has_values && !line.starts_with("| ") {
            lines.extend(clauses(&sentence(line)));
        } else {
            lines.push(cut(&without_runs(line), 4 * LONGEST));
        }
    }
    let has_stacks = lines.iter().any(|line| line.starts_with("| thread "));
    limit(lines, if has_stacks { LINES_OF_STACKS } else { LINES })
}

/// Splits a long line before a final struct value, such as `Row (version 3)`, or else at its semicolons.
fn clauses(line: &str) -> Vec<String> {
    let is_record = |rest: &str| {
        let name = rest.split_once(" (").map_or("", |(name, _)| name);
        name.starts_with(char::is_uppercase) && name.chars().all(char::is_alphanumeric) && rest.ends_with(')')
    };
    if let Some((head, record)) = line.split_once(": ")
        && line.len() > LONGEST / 2
        && is_record(record)
    {
        return vec![cut(head, LONGEST), cut(record, LONGEST)];
    }
    if line.chars().count() <= LONGEST {
        return vec![line.to_owned()];
    }
    limit(line.split("; ").map(|clause| cut(clause, LONGEST)).collect(), CLAUSES)
}

fn limit(mut lines: Vec<String>, most: usize) -> Vec<String> {
    if lines.len() > most + 1 {
        let more = lines.split_off(most).len();
        lines.push(format!("and {more} more"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_divided_and_a_panic_keeps_its_values() {
        let states = ["s1 follows s4 in term 4, and has applied 17 entries"; 9].join("; ");
        let lines = witness(&Violation::new("converges", "c", states));
        assert_eq!((lines.len(), &*lines[CLAUSES]), (CLAUSES + 1, "and 4 more"));
        let panic = "left: Some(4455950914082868241)";
        assert_eq!(witness(&Violation::new("panic", "c", panic)), [panic]);
    }
}
