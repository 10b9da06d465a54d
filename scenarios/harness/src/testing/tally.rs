//! Computes a test's result from its runs, using the same rules as a campaign. Also prints
//! warnings, which `cargo test` shows even if the test passes.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io::Write;

use stormglass_checker::Sort;

use crate::campaign::{Known, StoryTally};
use crate::outcome::{RunResult, Verdict};
use crate::report::title;
use crate::support::terminal::printable;

/// The maximum number of warnings shown per test. Without a limit, a message that contains varying
/// values would be printed for every run.
const MAX_WARNINGS: usize = 5;

/// The prefix of each warning.
pub(super) const PREFIX: &str = "stormglass: warning: ";

thread_local! {
    /// The warnings already shown on this thread, so that calling `check` in a loop does not repeat
    /// them.
    static SHOWN: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

/// Returns whether this outcome alone fails the test. A run that tested nothing does not, and neither does one
/// whose failures are all known.
pub(super) fn fails_test(outcome: &RunResult) -> bool {
    match outcome.verdict {
        _ if !outcome.failures.is_empty() && outcome.failures.iter().all(|it| outcome.rules.knows(it)) => {
            false
        }
        Verdict::Undecided => outcome.tested.untested_runs() == 0,
        verdict => verdict.is_failure(),
    }
}

/// Prints the warnings of a test in which no run failed. Returns the reason why the test is
/// undecided, or `None` if it passes.
pub(super) fn why_undecided(mut tally: StoryTally) -> Option<String> {
    show_warnings(&tally);
    tally.add_warnings(false);
    tally.warn_of_missed_assertions();
    (!tally.warnings.is_empty()).then(|| tally.warnings.join("; "))
}

/// Prints the notes that the runs recorded as warnings, the most frequent first.
pub(super) fn show_warnings(tally: &StoryTally) {
    let mut notes = Vec::from_iter(&tally.tested.notes);
    notes.order_by_key(|(_, runs)| Reverse(**runs));
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    for (note, runs) in notes {
        show_line(&format!("{PREFIX}{test}, in {runs} of {} runs: {}", tally.runs, printable(note)));
    }
}

/// Prints how often each known failure has occurred, or that it has not.
pub(super) fn show_known(tally: &StoryTally, known: &Known) {
    for report in tally.failure_reports().filter(|it| it.known.is_some()) {
        let (id, count) = (report.failure.identity.id(), report.runs.map_or(0, |it| it.count));
        let title = printable(&title(report.failure, report.outcome));
        show_line(&format!(
            "{PREFIX}{}, in {count} of {} runs: the known failure {id}: {title}",
            tally.story, tally.runs
        ));
    }
    known.unseen(tally).iter().for_each(|note| show_line(&format!("{PREFIX}{note}")));
}

pub(super) fn show_line(line: &str) {
    if SHOWN.with_borrow_mut(|shown| shown.len() < MAX_WARNINGS && shown.insert(line.to_owned())) {
        // Write directly, because the test runner captures `eprintln!`. A closed stream must not fail the
        // test.
        _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
    }
}
