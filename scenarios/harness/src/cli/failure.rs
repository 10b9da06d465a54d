//! Shrinks a failure, saves the result and writes its HTML report, for campaigns, tests and `exec`.

use std::path::PathBuf;

use super::html::{FaultFreeRun, page_html, page_of};
use super::run_text::excerpt_of_trace;

use super::single_run::repeat_with_trace;
use crate::campaign::{Recipe, SavedRun, write_atomically};
use crate::diagnosis::shrink::{Minimality, RunSize, ShrinkBudget, shrink};
use crate::outcome::{RunResult, ViolationKind};
use crate::report::html::TraceExcerpt;
use crate::run::Catalog;
use crate::support::{CommandError, CommandResult, shell_word};

/// A failed run, and what to do with it.
pub(crate) struct FailureJob<'a> {
    pub(crate) stories: &'a Catalog,
    /// The run, whose focus names the failure if that is not the first.
    pub(crate) recipe: Recipe,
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
    pub(crate) recipe: Recipe,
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
        let Self { stories, mut recipe, budget, finding: file, mut reference, page } = self;
        let limits = budget.workers.limits();
        let shrunk = (!budget.time.amount().is_zero())
            .then(|| shrink(recipe.clone(), &budget, progress, &mut |_| Ok(())));
        let (mut summary, mut finding, mut follows) = (None, None, None);
        if let Some(Ok(shrunk)) = &shrunk {
            summary = shrunk.summary();
            let saved = SavedRun { summary: summary.clone(), ..shrunk.finding.clone() };
            follows = saved.expected.as_ref().and_then(|run| run.disputed_value.clone());
            recipe = saved.replay();
            if let Some(path) = file {
                saved.write(&path, Some(stories), shrunk.baseline.clone())?;
                reference = shell_word(&path.to_string_lossy());
                finding = Some(path);
            }
        }
        let fault_free = FaultFreeRun::new(&recipe, limits, Some(&page))?;
        let (outcome, trace) = repeat_with_trace(fault_free.logged_request().following(follows), limits)?;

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
        Ok(HandledFailure { recipe, outcome, shrunk, advice, finding, excerpt, page })
    }
}
