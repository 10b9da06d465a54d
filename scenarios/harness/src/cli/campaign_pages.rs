//! Writes a campaign's HTML reports: an overview, and one report for each distinct failure.

use std::collections::BTreeMap;
use std::path::Path;

use super::failure::FailureJob;
use super::html::save;
use super::shrink::default_budget;
use crate::campaign::{FailureReport, Recipe, SavedRun, Workers};
use crate::diagnosis::shrink::ShrinkBudget;
use crate::report::Overview;
use crate::report::html::CampaignPage;
use crate::run::Catalog;
use crate::support::{CommandError, CommandResult, interrupt, print_wrapped_note};

const MAX_FAILURE_PAGES: usize = 20;
const SHRINK_RUNS_PER_PAGE: u64 = 500;

/// Writes `index.html` and the HTML reports of the failures into `folder`, and prints where they are.
pub(super) fn write_pages(
    folder: &Path,
    overview: &Overview<'_>,
    stories: &Catalog,
    workers: Workers,
) -> CommandResult<()> {
    let key = |it: &FailureReport<'_>| [it.replay.clone(), it.failure.key()];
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
    stories: &Catalog,
    workers: Workers,
) -> CommandResult<String> {
    // A failure has no count of `runs` if only a finding of the corpus had it.
    let recipe = match (&outcome.file, runs) {
        (Some(file), None) => SavedRun::load(Path::new(file)).map_err(CommandError::Usage)?.replay(),
        _ => Recipe::of(outcome),
    };
    let id = failure.id();
    // The failures of one violation are shrunk one by one, since each has its own report.
    let recipe = Recipe { focus: vec![id.clone()], ..recipe };
    // A finding of the corpus may be one of several of its run.
    let suffix = if runs.is_some() && outcome.failures.first() == Some(failure) {
        String::new()
    } else {
        format!("-{id}")
    };
    let name = format!("{}{suffix}.html", recipe.name());
    let budget = ShrinkBudget { budget: SHRINK_RUNS_PER_PAGE, ..default_budget(outcome.profile, workers) };
    if failure.verdict.is_failure() || failure.is_of_system() {
        print_wrapped_note(format!("shrinking {replay} for its HTML report"));
    }
    let (reference, page) = (replay.clone(), folder.join(&name));
    FailureJob { stories, recipe, budget, finding: None, reference, page }.handle(&mut |_| {})?.page?;
    Ok(name)
}
