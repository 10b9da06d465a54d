//! Writes a campaign's HTML reports: an overview, and one report for each distinct failure.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_checker::Sort;

use super::html::{FaultFreeRun, WITHOUT_FAULTS, page_html, repeat_with_trace, save};
use crate::campaign::{FailureReport, Limits, RunRequest, SavedRun, Workers, write_atomically};
use crate::diagnosis::shrink::{ShrinkBudget, ShrinkResult, shrink};
use crate::outcome::{Tolerance, ViolationKind};
use crate::report::Overview;
use crate::report::html::{CampaignPage, HtmlReport};
use crate::story::Story;
use crate::support::{CommandError, interrupt, print_wrapped_note};

/// The maximum number of failures that get an HTML report.
const MAX_PAGES: usize = 20;

/// The maximum number of runs spent on shrinking a failure for its HTML report.
const RUNS_PER_PAGE: u64 = 500;

/// Writes `index.html` and the HTML reports of the failures into `folder`, and prints where they are.
pub(super) fn write_pages(
    folder: &Path,
    overview: &Overview<'_>,
    stories: &[Story],
    workers: Workers,
) -> Result<(), CommandError> {
    let key = |it: &FailureReport<'_>| [it.replay.clone(), it.failure.identity.key()];
    let mut pages = BTreeMap::new();
    for failure in overview.failures().map(|it| &it.report).take(MAX_PAGES) {
        // These reports need further runs, for which an early end leaves no time.
        if overview.result.incomplete.is_some() || interrupt::signal().is_some() {
            break;
        }
        match write_failure(folder, failure, stories, workers) {
            Ok(name) => _ = pages.insert(key(failure), name),
            Err(
                CommandError::Usage(why)
                | CommandError::NoStory { text: why, .. }
                | CommandError::Internal(why),
            ) => {
                print_wrapped_note(format!("{} has no HTML report: {why}", failure.replay));
            }
            Err(error) => return Err(error),
        }
    }
    let page_of = |failure: &FailureReport<'_>| pages.get(&key(failure)).cloned();
    let page = CampaignPage { overview, page_of: &page_of };
    save(&folder.join("index.html"), &page.html())
}

/// Shrinks a failure with at most `RUNS_PER_PAGE` runs and writes its HTML report. Returns the
/// report's file name.
fn write_failure(
    folder: &Path,
    FailureReport { failure, outcome, replay, runs, .. }: &FailureReport<'_>,
    stories: &[Story],
    workers: Workers,
) -> Result<String, CommandError> {
    // `runs` is `None` if only a finding of the corpus had this failure.
    let request = match outcome.file.as_ref().filter(|_| runs.is_none()) {
        Some(file) => SavedRun::load(Path::new(file)).map_err(CommandError::Usage)?.request(),
        None => RunRequest::of(outcome),
    };
    let id = failure.identity.id();
    let suffix = if outcome.failures.first() == Some(failure) { String::new() } else { format!("-{id}") };
    let name = format!("{}{suffix}.html", request.name());
    let effort = ShrinkBudget { budget: RUNS_PER_PAGE, ..super::shrink::effort(outcome.profile, workers) };
    if failure.verdict.is_failure() || failure.is_of_system() {
        print_wrapped_note(format!("shrinking {replay} for its HTML report"));
    }
    let shrunk = shrink(request.clone(), &[id], &effort, &mut |_| {}).ok();
    let summary = shrunk.as_ref().and_then(ShrinkResult::summary);
    let request = shrunk.map_or(request, |shrunk| shrunk.finding.request());
    let comparison = FaultFreeRun::new(true)?;
    let (mut outcome, trace) = repeat_with_trace(comparison.recording(&request), Limits::default(), None)?;
    // Move this failure to the front, since the report explains the first one.
    outcome.failures.order_by_key(|it| !failure.recurs_as(it, Tolerance::SameBuild));
    let other = comparison.run_if_needed(&request, Limits::default(), &outcome, trace.as_deref())?;
    let other = other.as_deref().map(|trace| (WITHOUT_FAULTS, trace));
    let trace = trace.ok_or_else(|| match outcome.violation() {
        Some(why) if why.kind() == ViolationKind::Harness => CommandError::usage(why.witness.clone()),
        _ => CommandError::usage("the run ends its process, so it has no trace"),
    })?;
    let summary = summary.as_deref();
    let page = HtmlReport { summary, other, hides_other: true, ..HtmlReport::of(&outcome) };
    let html = page_html(stories, replay, &trace, page)?;
    write_atomically(&folder.join(&name), html.as_bytes())?;
    Ok(name)
}
