//! The terminal output about one run: its verdict, the evidence, what was checked, and the next command.

use clap::Args;

use super::single_run::repeat_with_trace;
use crate::campaign::{Limits, Recipe};
use crate::outcome::FailureSignature::{Assertion, Signal};
use crate::outcome::{RunResult, StoryKind, Verdict};
use crate::report;
use crate::report::html::{HtmlReport, TraceExcerpt};
use crate::story::StoryDefinition;
use crate::support::{CommandError, CommandResult, counted, printable, wrapped};

#[derive(Args, Clone, Copy, Default)]
pub(super) struct Verbosity {
    /// Print more details, such as the schedule, the settings and every fault
    #[arg(long, short, help_heading = "Output")]
    pub(super) verbose: bool,
}

/// Returns the text of a run without an excerpt of its events. `run_arguments` name the run on a command line.
pub fn describe(outcome: &RunResult, run_arguments: &str) -> String {
    let mut text = body(outcome, "", &[], Verbosity::default());
    if outcome.violation().is_some() {
        text += &report::command_line("replay", &format!("replay {run_arguments}"));
    }
    text
}

/// Returns the events of a trace that matter most to its failure, as indented lines.
pub(super) fn excerpt_of_trace(
    outcome: &RunResult,
    shrink_summary: Option<&str>,
    trace: Option<&str>,
) -> CommandResult<TraceExcerpt> {
    let Some(trace) = trace else { return Ok(TraceExcerpt::default()) };
    // An outage that leaves a run undecided has causes too.
    let is_shrunk_outage = shrink_summary.is_some() && outcome.failures.iter().any(|it| it.is_of_system());
    if !outcome.verdict.is_failure() && !is_shrunk_outage {
        return Ok(TraceExcerpt::default());
    }
    let page = HtmlReport { trace, summary: shrink_summary, ..HtmlReport::of(outcome) };
    let mut excerpt = page.cause().map_err(CommandError::Internal)?;
    excerpt.text = excerpt.text.lines().map(|line| wrapped(line, 4) + "\n").collect();
    Ok(excerpt)
}

/// Returns the excerpt that `run` and `replay` print. Without a trace, it repeats the run to get one, but only for a
/// violated history, an assertion or a crash, whose witnesses say little about the cause.
pub(super) fn excerpt_of_run(
    recipe: &Recipe,
    limits: Limits,
    outcome: &RunResult,
    shrink_summary: Option<&str>,
    trace: Option<&str>,
) -> CommandResult<TraceExcerpt> {
    if let Some(summary) = shrink_summary
        && outcome.violation().is_some()
    {
        let mut excerpt = excerpt_of_trace(outcome, shrink_summary, trace)?;
        excerpt.text.insert_str(0, &(wrapped(&printable(&format!("shrunk to: {summary}")), 2) + "\n"));
        return Ok(excerpt);
    }
    let is_story_file = outcome.profile == StoryKind::StoryFile;
    let violates_history =
        outcome.failures.iter().any(|it| it.verdict == Verdict::Safety && it.violation.is_of_history());
    if trace.is_some() && (violates_history || is_story_file) {
        return excerpt_of_trace(outcome, None, trace);
    }
    let has_crashed =
        is_story_file && matches!(outcome.identities()[..], [Assertion { .. } | Signal { .. }, ..]);
    if !(violates_history || has_crashed) || outcome.is_cut_short() {
        return Ok(TraceExcerpt::default());
    }
    let request = recipe.clone().request().following(outcome.disputed_value.clone());
    let (again, trace) = repeat_with_trace(request, limits)?;
    excerpt_of_trace(outcome, None, if again.digest == outcome.digest { trace.as_deref() } else { None })
}

/// Returns the verdict with its witness, the `excerpt`, and what the run has tested. Every line ends with a line break.
pub(super) fn body(
    outcome: &RunResult,
    excerpt: &str,
    stories: &[StoryDefinition],
    verbosity: Verbosity,
) -> String {
    const RUNS: u64 = 1;
    let verbose = verbosity.verbose;
    let has_violation = outcome.violation().is_some();
    let mut text = format!("{}\n{excerpt}", report::verdict(outcome, verbose));
    // Without an excerpt, the faults are the only hint at why executables failed.
    if verbose || (excerpt.is_empty() && has_violation && outcome.profile == StoryKind::StoryFile) {
        text += &report::weather(outcome);
    }
    // A run that killed its worker process has no counts.
    let Some(digest) = outcome.digest else { return text };
    // A Rust story need not name its checks. If it names none, print its claim instead.
    let reasons_untested = &outcome.tested.nothing;
    if outcome.verdict == Verdict::Holds
        && outcome.tested.checks.is_empty()
        && reasons_untested.is_empty()
        && let Some(story) = stories.iter().find(|story| story.name() == outcome.story)
        && let Some(claim) = story.stated_claim()
    {
        text += &format!("  checked: \"{}\"\n", printable(claim));
    }
    if verbose {
        text += &report::tested_lines(&outcome.tested, RUNS);
        text.extend(report::cost_lines(&outcome.costs).iter().map(|line| format!("  {line}\n")));
        let events = counted(outcome.events, "event");
        text += &format!("  {events}, schedule {}, digest {digest:#018x}\n", outcome.schedule);
    } else {
        let mut tested = outcome.tested.clone();
        // Below a failure, a list of checks would read as if they had passed.
        if outcome.verdict.is_failure() {
            tested.checks.clear();
        }
        text += &report::brief_lines(&tested, RUNS);
    }
    if !has_violation {
        for why in reasons_untested.keys() {
            text += &(wrapped(&format!("warning: this seed tested nothing: {}", printable(why)), 2) + "\n");
        }
    }
    text
}

/// Returns the line with the command that most likely comes next, if there is one.
pub(super) fn next(outcome: &RunResult, run_arguments: &str, stories: &[StoryDefinition]) -> Option<String> {
    if outcome.failures.iter().any(|failure| failure.is_of_system()) {
        return Some(report::command_line("next", &format!("shrink {run_arguments}")));
    }
    // If this seed has missed a planted bug, suggest a story that is known to catch it.
    let (Some(bug), None) = (&outcome.bug, outcome.violation()) else { return None };
    let system = stories.iter().find(|story| story.name() == outcome.story)?.system();
    let catcher =
        stories.iter().find(|story| story.system() == system && story.bugs().contains(&bug.as_str()))?;
    Some(report::command_line("next", &format!("fuzz {} --bug {bug} --fail-fast", catcher.name())))
}
