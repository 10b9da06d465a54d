//! Computes the result of a test as that of a campaign with one story, and prints its summary and warnings.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use anstream::adapter::strip_str;

use crate::campaign::{CampaignPlan, CampaignResult, KnownFailures, StoryTally, TimeSpent, Timer};
use crate::outcome::{RunResult, Verdict};
use crate::report::{Overview, SummaryDetail, notes};
use crate::story::StoryDefinition;
use crate::support::ci_log::inert;
use crate::support::printable;

pub(super) const PREFIX: &str = "stormglass: warning: ";

thread_local! {
    /// The warnings that this thread has shown, so that `check` in a loop does not repeat them.
    static SHOWN: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

/// Returns whether this run alone fails the test. It does not if the test lists all its failures as known.
pub(super) fn fails_test(outcome: &RunResult) -> bool {
    if !outcome.failures.is_empty() && outcome.failures.iter().all(|failure| outcome.rules.knows(failure)) {
        return false;
    }
    // An undecided run has either reached a limit, which fails the test, or has tested nothing. That may be bad luck,
    // so it matters only if most runs do.
    let has_tested_nothing = outcome.tested.untested_runs() > 0;
    outcome.verdict.is_failure() || outcome.verdict == Verdict::Undecided && !has_tested_nothing
}

/// Returns the result of a test's runs, in which the `known` failures do not count. Prints its warnings.
pub(super) fn conclude(tally: StoryTally, known: &KnownFailures) -> CampaignResult {
    let cpu_ms = 0;
    let mut result = CampaignResult::new(CampaignPlan::default(), vec![tally], cpu_ms).accepting(known);
    if result.verdict.is_failure() {
        // The test has stopped at its first failure, so warnings about what never occurred would mislead.
        result.unseen_known.clear();
        result.stories[0].warnings.clear();
    }
    show_warnings(&result);
    result
}

/// Prints what the user should know even if the test passes: the notes of its runs, the weaknesses that its rehearsal
/// has shown, the known failures that occurred, and the entries in `known` that are unused or too coarse.
fn show_warnings(result: &CampaignResult) {
    let tally = &result.stories[0];
    let mut warnings = notes(&tally.tested, tally.runs);
    warnings.extend(tally.rehearsal_warnings());
    for failure in overview(result, &[]).failures().filter(|failure| failure.is_known()) {
        let id_and_rate = &failure.facts[0];
        warnings.push(format!("known failure: {}; {id_and_rate}", failure.title));
    }
    let thread = std::thread::current();
    for warning in warnings {
        show_line(&format!("{PREFIX}{}: {}", thread.name().unwrap_or("a test"), printable(&warning)));
    }
    for about_entry in result.notices() {
        show_line(&format!("{PREFIX}{}", printable(&about_entry)));
    }
}

/// Returns why a test in which no run failed has too little evidence for a pass, or `None` if it passes.
pub(super) fn why_undecided(result: &CampaignResult) -> Option<String> {
    // These are not the warnings above: a tally stores only those that keep its story from passing.
    let reasons = &result.stories[0].warnings;
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Prints the summary of a campaign, which the test runner shows on failure and on request.
pub(super) fn print_summary(result: &CampaignResult, story: &StoryDefinition, took: Duration) {
    let mut overview = overview(result, std::slice::from_ref(story));
    overview.timer = Some(Timer::start_at(TimeSpent { real: took, ..TimeSpent::default() }));
    // Suggest no commands, since a test prints its rehearsal and shrinks its failure itself.
    overview.rehearse = None;
    for failure in &mut overview.stories[0].failures {
        failure.next = None;
    }
    print!("{}", strip_str(&inert(&(overview.summary(SummaryDetail::default()) + &overview.ending()))));
}

/// Prepares a result for printing. `stories` only add their claims.
fn overview<'a>(result: &'a CampaignResult, stories: &'a [StoryDefinition]) -> Overview<'a> {
    let folder_of_findings = None;
    Overview::new(result, stories, folder_of_findings)
}

/// Prints a line to stderr, unless this thread has already shown it.
pub(super) fn show_line(line: &str) {
    if SHOWN.with_borrow_mut(|shown| shown.insert(line.to_owned())) {
        // Write directly, because the test runner captures `eprintln!`. A closed stream must not fail the test.
        _ = std::io::stderr().write_all(format!("{}\n", inert(line)).as_bytes());
    }
}
