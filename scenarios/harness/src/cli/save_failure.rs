//! Saves a failure that a front end found outside a campaign. Writes the original finding, the shrunk finding and an
//! HTML report.

use std::path::{Path, PathBuf};

use stormglass_sim::chance::Overrides;

use super::html::{cause, page_html, repeat_with_trace};
use super::shrink::effort;
use crate::campaign::{Reproduction, RunRequest, SavedRun, TimeBudget, Workers, write_atomically};
use crate::diagnosis::shrink::{Minimality, ShrinkBudget, shrink};
use crate::outcome::RunResult;
use crate::report::html::HtmlReport;
use crate::run::Catalog;
use crate::support::{CommandError, link, print_note, shell_word, wrapped};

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
) -> Result<SavedFailure, CommandError> {
    let request = RunRequest::new(&outcome.story, outcome.seed, None);
    // A run cannot be repeated if its process died, which leaves no digest, or it ran out of CPU time or memory.
    let is_repeatable = outcome.digest.is_some() && !outcome.is_cut_short();
    let profile = stories.file(&request.story).map_err(CommandError::Usage)?.profile();
    // This run also records the inputs.
    if is_repeatable {
        let again = workers.one().run_all(vec![request.clone()])?.remove(0);
        if again.verdict == outcome.verdict {
            outcome = again;
        }
    }
    // Here `baseline` is how often similar runs fail, which `replay` needs to verify a fix.
    let write = |path: &Path, finding: &SavedRun, baseline| {
        let text = if is_repeatable {
            finding.text_with_baseline(stories, path, baseline)
        } else {
            finding.text(None)
        };
        write_atomically(path, &text?)
    };
    let path = folder.join(format!("{name}-{}.json", request.seed));
    write(&path, &SavedRun::new(outcome, Overrides::default()), Reproduction::default())?;
    if time.amount().is_zero() || !is_repeatable {
        return Ok(SavedFailure { path, reduced: None });
    }
    print_note(format!("shrinking {}", path.display()));
    let effort = ShrinkBudget { time, ..effort(profile, workers) };
    let shrunk = match shrink(request, &[], &effort, &mut |_| {}) {
        Err(CommandError::Usage(why) | CommandError::Internal(why)) => {
            print_note(format!("{} is not shrunk: {why}", path.display()));
            return Ok(SavedFailure { path, reduced: None });
        }
        shrunk => shrunk?,
    };
    let is_minimal = shrunk.minimal >= Minimality::Operations;
    let finding = SavedRun { summary: shrunk.summary(), ..shrunk.finding };
    let (html, path) = (path.with_extension("html"), path.with_extension("min.json"));
    write(&path, &finding, shrunk.baseline)?;
    let (outcome, trace) = repeat_with_trace(finding.request(), workers.limits(), None)?;
    let trace = &trace.unwrap_or_default();
    let page = HtmlReport { trace, summary: finding.summary.as_deref(), ..HtmlReport::of(&outcome) };
    let rest = if is_minimal { "" } else { "; `shrink` may remove more" };
    let mut text = wrapped(&format!("shrunk to: {}{rest}", shrunk.after), 2) + "\n";
    text += &cause(&outcome, finding.summary.as_deref(), Some(trace))?.text;
    let replay = shell_word(&path.display().to_string());
    write_atomically(&html, page_html(stories, &replay, trace, page)?.as_bytes())?;
    text += &format!("  report:  {}", link(&html)?);
    Ok(SavedFailure { path, reduced: Some(ShrunkFinding { outcome, is_minimal, text }) })
}
