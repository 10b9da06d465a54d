//! Saves a failure that a front end found outside a campaign: as a finding, a shrunk finding and an HTML report.

use std::path::{Path, PathBuf};

use stormglass_sim::chance::Overrides;

use super::html::page_html;
use super::run_text::excerpt_of_trace;
use super::shrink::default_budget;
use super::single_run::{repeat, repeat_with_trace};
use crate::campaign::{
    Reproduction, RunRequest, SavedRun, TimeBudget, Workers, free_path, ids_of, write_atomically,
};
use crate::diagnosis::shrink::{Minimality, ShrinkBudget, ShrinkResult, shrink};
use crate::outcome::RunResult;
use crate::report::html::HtmlReport;
use crate::run::Catalog;
use crate::support::{CommandError, CommandResult, link, print_note, shell_word, wrapped};

#[doc(hidden)]
pub struct SavedFailure {
    /// The path of the shrunk finding, or of the original one if it was not shrunk.
    pub path: PathBuf,
    pub reduced: Option<ShrunkFinding>,
}

#[doc(hidden)]
pub struct ShrunkFinding {
    pub outcome: RunResult,
    /// Whether the failure needs each of the remaining faults and preemptions.
    pub is_minimal: bool,
    /// The lines that summarize the shrunk failure and give the location of its HTML report.
    pub text: String,
}

/// Repeats a failed run from its story file, and saves it as `NAME-SEED.json`. Then shrinks it within the budget
/// `time`, unless that is zero.
pub fn save_failure(
    stories: &Catalog,
    mut outcome: RunResult,
    folder: &Path,
    name: &str,
    workers: Workers,
    time: TimeBudget,
) -> CommandResult<SavedFailure> {
    let request = RunRequest::new(&outcome.story, outcome.seed, None);
    // A run cannot be repeated if its process died, which leaves no digest, or it ran out of CPU time or memory.
    let is_repeatable = outcome.digest.is_some() && !outcome.is_cut_short();
    let story_kind = stories.file(&request.story).map_err(CommandError::Usage)?.profile();
    if is_repeatable {
        // This run records the programs and files that it reads, so that the finding replays elsewhere.
        let again = repeat(request.clone(), workers.limits())?;
        if again.verdict == outcome.verdict {
            outcome = again;
        }
    }
    let ids = ids_of(&outcome);
    let path = free_path(folder.join(format!("{name}-{}.json", request.seed)), &ids);
    let finding = SavedRun::new(outcome, Overrides::default());
    let text = if is_repeatable {
        finding.text_with_inputs_and_rate(stories, &path, Reproduction::default())?
    } else {
        finding.text(None)?
    };
    write_atomically(&path, &text)?;
    if time.amount().is_zero() || !is_repeatable {
        return Ok(SavedFailure { path, reduced: None });
    }
    print_note(format!("shrinking {}", path.display()));
    let budget = ShrinkBudget { time, ..default_budget(story_kind, workers) };
    let any_failure = &[];
    match shrink(request, any_failure, &budget, &mut |_progress| {}) {
        Err(CommandError::Usage(why) | CommandError::Internal(why)) => {
            print_note(format!("{} is not shrunk: {why}", path.display()));
            Ok(SavedFailure { path, reduced: None })
        }
        shrunk => save_shrunk(shrunk?, &path, stories, workers),
    }
}

/// Writes a shrunk finding and its HTML report next to the `original` finding.
fn save_shrunk(
    shrunk: ShrinkResult,
    original: &Path,
    stories: &Catalog,
    workers: Workers,
) -> CommandResult<SavedFailure> {
    let is_minimal = shrunk.minimal >= Minimality::Operations;
    let finding = SavedRun { summary: shrunk.summary(), ..shrunk.finding };
    let summary = finding.summary.as_deref();
    let path = free_path(
        original.with_extension("min.json"),
        &finding.expected.as_ref().map(ids_of).unwrap_or_default(),
    );
    // The baseline is how often similar runs fail, which `replay` needs to verify a fix.
    write_atomically(&path, &finding.text_with_inputs_and_rate(stories, &path, shrunk.baseline)?)?;

    let (outcome, trace) = repeat_with_trace(finding.request(), workers.limits())?;
    let trace = &trace.unwrap_or_default();
    let advice = if is_minimal { "" } else { "; `shrink` may remove more" };
    let mut text = wrapped(&format!("shrunk to: {}{advice}", shrunk.after), 2) + "\n";
    text += &excerpt_of_trace(&outcome, summary, Some(trace))?.text;

    let page = HtmlReport { summary, ..HtmlReport::of(&outcome) };
    let html = page_html(stories, &shell_word(&path.display().to_string()), trace, page)?;
    let html_path = original.with_extension("html");
    write_atomically(&html_path, html.as_bytes())?;
    text += &format!("  report:  {}", link(&html_path)?);
    Ok(SavedFailure { path, reduced: Some(ShrunkFinding { outcome, is_minimal, text }) })
}
