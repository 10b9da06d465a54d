//! Writes a campaign's HTML reports: an overview, and one report for each distinct failure.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_checker::Sort;

use super::html::{FaultFreeRun, page_html, page_of, save};
use super::shrink::default_budget;
use super::single_run::repeat_with_trace;
use crate::campaign::{FailureReport, Limits, RunRequest, SavedRun, Workers, write_atomically};
use crate::diagnosis::shrink::{ShrinkBudget, ShrinkResult, shrink};
use crate::outcome::{Tolerance, ViolationKind};
use crate::report::Overview;
use crate::report::html::CampaignPage;
use crate::story::Story;
use crate::support::{CommandError, CommandResult, interrupt, print_wrapped_note};

const MAX_FAILURE_PAGES: usize = 20;
const SHRINK_RUNS_PER_PAGE: u64 = 500;

/// Writes `index.html` and the HTML reports of the failures into `folder`, and prints where they are.
pub(super) fn write_pages(
    folder: &Path,
    overview: &Overview<'_>,
    stories: &[Story],
    workers: Workers,
) -> CommandResult<()> {
    let key = |it: &FailureReport<'_>| [it.replay.clone(), it.failure.identity.key()];
    let mut pages = BTreeMap::new();
    for failure in overview.failures().map(|it| &it.report).take(MAX_FAILURE_PAGES) {
        // These reports need further runs, for which an early end leaves no time.
        if overview.result.incomplete.is_some() || interrupt::signal().is_some() {
            break;
        }
        match write_failure(folder, failure, stories, workers) {
            Ok(name) => _ = pages.insert(key(failure), name),
            Err(CommandError::StdoutClosed) => return Err(CommandError::StdoutClosed),
            Err(why) => print_wrapped_note(format!("{} has no HTML report: {why}", failure.replay)),
        }
    }
    let file_of = |failure: &FailureReport<'_>| pages.get(&key(failure)).cloned();
    let page = CampaignPage { overview, page_of: &file_of };
    save(&folder.join("index.html"), &page.html())
}

/// Shrinks a failure briefly, and writes its HTML report. Returns the report's file name.
fn write_failure(
    folder: &Path,
    FailureReport { failure, outcome, replay, runs, .. }: &FailureReport<'_>,
    stories: &[Story],
    workers: Workers,
) -> CommandResult<String> {
    // A failure has no count of `runs` if only a finding of the corpus had it.
    let request = match (&outcome.file, runs) {
        (Some(file), None) => SavedRun::load(Path::new(file)).map_err(CommandError::Usage)?.request(),
        _ => RunRequest::of(outcome),
    };
    let id = failure.identity.id();
    let suffix = if outcome.failures.first() == Some(failure) { String::new() } else { format!("-{id}") };
    let name = format!("{}{suffix}.html", request.name());
    let budget = ShrinkBudget { budget: SHRINK_RUNS_PER_PAGE, ..default_budget(outcome.profile, workers) };
    if failure.verdict.is_failure() || failure.is_of_system() {
        print_wrapped_note(format!("shrinking {replay} for its HTML report"));
    }
    let shrunk = shrink(request.clone(), &[id], &budget, &mut |_progress| {}).ok();
    let summary = shrunk.as_ref().and_then(ShrinkResult::summary);
    let request = shrunk.map_or(request, |shrunk| shrunk.finding.request());
    let path = folder.join(&name);
    let fault_free = FaultFreeRun::new(&request, Limits::default(), Some(&path))?;
    let (mut outcome, trace) = repeat_with_trace(fault_free.logged_request(), Limits::default())?;
    // Move this failure to the front, since the report explains the first one.
    outcome.failures.order_by_key(|it| !failure.recurs_as(it, Tolerance::SameBuild));
    let passing = fault_free.trace_for(&outcome, trace.as_deref())?;
    let trace = trace.ok_or_else(|| match outcome.violation() {
        Some(why) if why.kind() == ViolationKind::Harness => CommandError::usage(why.witness.clone()),
        _ => CommandError::usage("the run ends its process, so it has no trace"),
    })?;
    let page = page_of(&outcome, summary.as_deref(), passing.as_deref());
    write_atomically(&path, page_html(stories, replay, &trace, page)?.as_bytes())?;
    Ok(name)
}
