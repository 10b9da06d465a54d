//! Shrinks a failure, saves it and writes its HTML report, for campaigns, tests and `exec`.

use std::path::{Path, PathBuf};

use super::html::{FaultFreeRun, page_html, page_of};
use super::run_text::excerpt_of_trace;
use super::shrink::default_budget;
use super::single_run::{repeat, repeat_with_trace};
use crate::campaign::{
    Recipe, Reproduction, SavedRun, TimeBudget, Workers, free_path, ids_of, write_atomically,
};
use crate::diagnosis::shrink::{Minimality, RunSize, ShrinkBudget, shrink};
use crate::outcome::{Failure, RunResult, Tolerance, ViolationKind};
use crate::report::html::TraceExcerpt;
use crate::run::Catalog;
use crate::support::{CommandError, CommandResult, link, print_note, shell_word, wrapped};
use stormglass_checker::Sort;
use stormglass_sim::chance::Overrides;

/// A failed run, and what to do with it.
pub(crate) struct FailureJob<'a> {
    pub(crate) stories: &'a Catalog,
    pub(crate) recipe: Recipe,
    /// The failure to keep, if it is not the first.
    pub(crate) focus: Option<&'a Failure>,
    /// Its `time` is zero if the run is not to be shrunk.
    pub(crate) budget: ShrinkBudget,
    /// The file for the shrunk finding.
    pub(crate) finding: Option<PathBuf>,
    /// The arguments that replay the run if no finding is saved.
    pub(crate) reference: String,
    pub(crate) page: PathBuf,
}

/// The smallest run of a failure. Each step may have failed on its own.
pub(crate) struct HandledFailure {
    pub(crate) outcome: RunResult,
    /// What the failure needs, and how far that is minimal, if it was to be shrunk.
    pub(crate) shrunk: Option<CommandResult<(RunSize, Minimality)>>,
    /// The faults that the failure is shown to need, and how to leave them out.
    pub(crate) advice: Vec<String>,
    pub(crate) finding: Option<PathBuf>,
    /// The events that matter most.
    pub(crate) excerpt: TraceExcerpt,
    pub(crate) page: CommandResult<()>,
}

impl FailureJob<'_> {
    /// Does the job. `progress` gets each smaller size.
    pub(crate) fn handle(self, progress: &mut dyn FnMut(&RunSize)) -> CommandResult<HandledFailure> {
        let Self { stories, mut recipe, focus, budget, finding: file, mut reference, page } = self;
        let (ids, limits) = (Vec::from_iter(focus.map(|it| it.id())), budget.workers.limits());
        let shrunk =
            (!budget.time.amount().is_zero()).then(|| shrink(recipe.clone(), &ids, &budget, progress));
        let (mut summary, mut finding, mut follows) = (None, None, None);
        if let Some(Ok(shrunk)) = &shrunk {
            summary = shrunk.summary();
            let saved = SavedRun { summary: summary.clone(), ..shrunk.finding.clone() };
            follows = saved.expected.as_ref().and_then(|run| run.disputed_value.clone());
            recipe = saved.replay();
            if let Some(path) = file {
                // The baseline is how often similar runs fail, which `replay` needs to verify a fix.
                write_atomically(
                    &path,
                    &saved.text_with_inputs_and_rate(stories, &path, shrunk.baseline.clone())?,
                )?;
                reference = shell_word(&path.to_string_lossy());
                finding = Some(path);
            }
        }
        let fault_free = FaultFreeRun::new(&recipe, limits, Some(&page))?;
        let (mut outcome, trace) = repeat_with_trace(fault_free.logged_request().following(follows), limits)?;
        // The report explains the first failure.
        outcome
            .failures
            .order_by_key(|it| focus.is_some_and(|focus| !focus.recurs_as(it, Tolerance::SameBuild)));
        let (summary, trace) = (summary.as_deref(), trace.as_deref());
        let write_page = || {
            let trace = trace.ok_or_else(|| match outcome.violation() {
                Some(why) if why.kind() == ViolationKind::Harness => CommandError::usage(why.witness.clone()),
                _ => CommandError::usage("the run ends its process, so it has no trace"),
            })?;
            let passing = fault_free.trace_for(&outcome, Some(trace))?;
            let html = page_html(stories, &reference, trace, page_of(&outcome, summary, passing.as_deref()))?;
            Ok(write_atomically(&page, html.as_bytes())?)
        };
        let (page, excerpt) = (write_page(), excerpt_of_trace(&outcome, summary, trace).unwrap_or_default());
        let is_proved = matches!(&shrunk, Some(Ok(shrunk)) if shrunk.needs_its_faults);
        let mut advice = if is_proved { crate::report::needed_fault_lines(&outcome) } else { Vec::new() };
        advice.extend(shrunk.iter().flatten().filter_map(|shrunk| shrunk.stall_line()));
        let shrunk = shrunk.map(|shrunk| shrunk.map(|it| (it.after, it.minimal)));
        Ok(HandledFailure { outcome, shrunk, advice, finding, excerpt, page })
    }
}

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

/// Repeats a failed run with its overrides from its story file, and saves it as `NAME-SEED.json`. Then shrinks it within the budget
/// `time`, unless that is zero.
pub fn save_failure(
    stories: &Catalog,
    (mut outcome, overrides): (RunResult, Overrides),
    folder: &Path,
    name: &str,
    workers: Workers,
    time: TimeBudget,
) -> CommandResult<SavedFailure> {
    let recipe = Recipe { overrides, ..Recipe::of_seed(&outcome.story, outcome.seed, None) };
    // A run cannot be repeated if its process died, which leaves no digest, or it ran out of CPU time or memory.
    let is_repeatable = outcome.digest.is_some() && !outcome.is_cut_short();
    let story_kind = stories.file(&recipe.story).map_err(CommandError::Usage)?.profile();
    if is_repeatable {
        // This run records the programs and files that it reads, so that the finding replays elsewhere.
        let again = repeat(recipe.clone(), workers.limits())?;
        if again.verdict == outcome.verdict {
            outcome = again;
        }
    }
    let ids = ids_of(&outcome);
    let path = free_path(folder.join(format!("{name}-{}.json", recipe.seed)), &ids);
    let finding = SavedRun::new(&recipe, outcome);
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
    let (page, budget) =
        (path.with_extension("html"), ShrinkBudget { time, ..default_budget(story_kind, workers) });
    let (finding, reference) =
        (Some(free_path(path.with_extension("min.json"), &ids)), shell_word(&path.to_string_lossy()));
    let job = FailureJob { stories, recipe, focus: None, budget, finding, reference, page: page.clone() };
    let HandledFailure { outcome, shrunk, finding, excerpt, page: written, .. } = job.handle(&mut |_| {})?;
    let (Some(shrunk_path), Some(Ok((size, minimal)))) = (finding, &shrunk) else {
        shrunk
            .and_then(Result::err)
            .inspect(|why| print_note(format!("{} is not shrunk: {why}", path.display())));
        return Ok(SavedFailure { path, reduced: None });
    };
    written?;
    let is_minimal = *minimal >= Minimality::Operations;
    let advice = if is_minimal { "" } else { "; `shrink` may remove more" };
    let text = format!(
        "{}\n{}  report:  {}",
        wrapped(&format!("shrunk to: {size}{advice}"), 2),
        excerpt.text,
        link(&page)?
    );
    Ok(SavedFailure { path: shrunk_path, reduced: Some(ShrunkFinding { outcome, is_minimal, text }) })
}
