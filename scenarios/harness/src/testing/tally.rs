//! Computes a test's result from its runs, using the same rules as a campaign. Also prints warnings, which `cargo test`
//! shows even if the test passes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use anstream::adapter::strip_str;

use crate::campaign::{CampaignPlan, CampaignResult, KnownFailures, StoryTally, TimeSpent, Timer};
use crate::outcome::{RunResult, Verdict};
use crate::report::{Overview, SummaryDetail, notes};
use crate::story::Story;
use crate::support::printable;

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

/// Returns the result of a test's runs, and prints its warnings.
pub(super) fn conclude(tally: StoryTally, known: &KnownFailures) -> CampaignResult {
    // Treat the test as a campaign of one story, with an empty plan and no CPU time.
    let mut result = CampaignResult::new(CampaignPlan::default(), vec![tally], 0).accepting(known);
    if result.verdict.is_failure() {
        // The test has stopped at its first failure, so warnings about what never occurred would mislead.
        result.unseen_known.clear();
        result.stories[0].warnings.clear();
    }
    let overview = Overview::new(&result, &[], None);
    let tally = &result.stories[0];
    let known = overview
        .failures()
        .filter(|it| it.is_known())
        .map(|it| format!("known failure: {}; {}", it.title, it.facts[0]));
    let thread = std::thread::current();
    for warning in notes(&tally.tested, tally.runs).into_iter().chain(tally.rehearsal_warnings()).chain(known)
    {
        show_line(&format!("{PREFIX}{}: {}", thread.name().unwrap_or("a test"), printable(&warning)));
    }
    overview.warnings.iter().for_each(|warning| show_line(&format!("{PREFIX}{}", printable(warning))));
    result
}

/// Returns why a test in which no run failed is undecided, or `None` if it passes.
pub(super) fn why_undecided(result: &CampaignResult) -> Option<String> {
    let warnings = &result.stories[0].warnings;
    (!warnings.is_empty()).then(|| warnings.join("; "))
}

/// Prints the summary of a campaign, which the test runner shows on failure and on request.
pub(super) fn print_summary(result: &CampaignResult, story: &Story, took: Duration) {
    let mut overview = Overview::new(result, std::slice::from_ref(story), None);
    overview.timer = Some(Timer::start_at(TimeSpent { real: took, ..TimeSpent::default() }));
    overview.rehearse = None;
    // Suggest no next command, since a test shrinks its failure itself.
    overview.stories[0].failures.iter_mut().for_each(|failure| failure.next = None);
    print!("{}", strip_str(&(overview.summary(SummaryDetail::default()) + &overview.ending())));
}

/// Prints a line to stderr, unless this thread has already shown it.
pub(super) fn show_line(line: &str) {
    if SHOWN.with_borrow_mut(|shown| shown.insert(line.to_owned())) {
        // Write directly, because the test runner captures `eprintln!`. A closed stream must not fail the
        // test.
        _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
    }
}
