//! The terminal output about one run: its verdict, the evidence, what was checked, and the next command.

use clap::Args;

use crate::outcome::{RunResult, StoryKind, Verdict};
use crate::report;
use crate::story::Story;
use crate::support::{counted, printable, wrapped};

#[derive(Args, Clone, Copy, Default)]
pub(super) struct Verbosity {
    /// Print more details, such as the schedule, the settings and every fault
    #[arg(long, short, help_heading = "Output")]
    pub(super) verbose: bool,
}

/// Returns the text of a run without an excerpt of its events.
pub fn describe(outcome: &RunResult, replay: &str) -> String {
    let replay = outcome.violation().map(|_| report::command_line("replay", &format!("replay {replay}")));
    body(outcome, "", &[], Verbosity::default()) + &replay.unwrap_or_default()
}

/// Returns the verdict, the witness, the `cause` and the counts of a run. Every line ends with a line break.
pub(super) fn body(
    outcome: &RunResult,
    cause: &str,
    stories: &[Story],
    Verbosity { verbose }: Verbosity,
) -> String {
    let mut text = format!("{}\n{cause}", report::verdict(outcome, verbose));
    // Without an excerpt, the faults are the only hint at why executables failed.
    if verbose || cause.is_empty() && outcome.violation().is_some() && outcome.profile == StoryKind::StoryFile
    {
        text += &report::weather(outcome);
    }
    // A run that killed its worker process has no counts.
    let Some(digest) = outcome.digest else { return text };
    // A Rust story need not name its checks. If it names none, print its claim instead.
    let is_unnamed = outcome.verdict == Verdict::Holds
        && outcome.tested.checks.is_empty()
        && outcome.tested.nothing.is_empty();
    let story = stories.iter().find(|story| is_unnamed && story.name() == outcome.story);
    if let Some(claim) = story.and_then(Story::stated_claim) {
        text += &format!("  checked: \"{}\"\n", printable(claim));
    }
    if verbose {
        // The last argument is the number of runs that the counts cover.
        text += &report::tested_lines(&outcome.tested, 1);
        text.extend(report::cost_lines(&outcome.costs).iter().map(|line| format!("  {line}\n")));
        text += &format!(
            "  {}, schedule {}, digest {digest:#018x}\n",
            counted(outcome.events, "event"),
            outcome.schedule
        );
    } else {
        let mut tested = outcome.tested.clone();
        // Below a failure, a list of checks would read as if they had passed.
        tested.checks.retain(|_, _| !outcome.verdict.is_failure());
        text += &report::brief_lines(&tested, 1);
    }
    for why in outcome.tested.nothing.keys().filter(|_| outcome.violation().is_none()) {
        text += &(wrapped(&format!("warning: this seed tested nothing: {}", printable(why)), 2) + "\n");
    }
    text
}

/// Returns the line with the command that most likely comes next, if there is one.
pub(super) fn next(
    outcome: &RunResult,
    reference: &str,
    is_shrunk: bool,
    stories: &[Story],
) -> Option<String> {
    let command = match &outcome.bug {
        _ if is_shrunk => return None,
        _ if outcome.failures.iter().any(|it| it.is_of_system()) => format!("shrink {reference}"),
        // This seed has missed the planted bug.
        Some(bug) if outcome.violation().is_none() => {
            let system = stories.iter().find(|story| story.name() == outcome.story)?.system();
            let catcher =
                stories.iter().find(|it| it.system() == system && it.bugs().contains(&bug.as_str()))?;
            format!("fuzz {} --bug {bug} --fail-fast", catcher.name())
        }
        _ => return None,
    };
    Some(report::command_line("next", &command))
}
