//! The text of one run. A failure has three parts: the violated claim, the witness, and the command that
//! replays it.

use owo_colors::OwoColorize;
use stormglass_sim::Schedule;

use super::values::{cut, without_runs};
use super::{command, title, witness};
use crate::outcome::{Failure, Identity, Profile, RunResult, Verdict, Violation, ViolationKind as Kind};
use crate::support::terminal::printable;
use crate::support::units::span;

/// The column at which the headline of a failure begins, if the text before it is short enough.
const HEADLINE: usize = 64;

/// The maximum number of failed tests that are listed before the witness.
const MAX_TESTS: usize = 5;

/// Returns the text of a failure.
pub fn failure(outcome: &RunResult, replay: &str) -> String {
    if outcome.violation().is_none() {
        return verdict_line(outcome);
    }
    let mut title = format!("{}  seed {}", outcome.story.bold(), outcome.seed.bold());
    let mut width = outcome.story.len() + 7 + outcome.seed.to_string().len();
    if let Some(bug) = &outcome.bug {
        title.push_str(&format!("  bug {bug}"));
        width += 6 + bug.len();
    }
    if outcome.schedule != Schedule::default() {
        let under = format!("  under {}", outcome.schedule);
        title.push_str(&under);
        width += under.len();
    }
    let gap = " ".repeat(HEADLINE.saturating_sub(width).max(2));
    let replay = command(&format!("replay {replay}"));
    format!(
        "{title}{gap}{}{}\n  replay:  {}",
        printable(&headline(outcome)).red().bold(),
        details(outcome),
        replay.cyan()
    )
}

/// Returns the lines of the witness that the headline does not have, each indented after a line break.
pub fn details(outcome: &RunResult) -> String {
    let Some(violation) = outcome.violation() else { return String::new() };
    let has_headline = event(violation, outcome.profile).is_some();
    let lines = failed_tests(outcome).into_iter().chain(witness(violation)).skip(usize::from(has_headline));
    let others = other_failures(outcome).map(|title| format!("also: {title}"));
    let clues = outcome.clues.iter().filter(|clue| clue.is_relevant);
    let clues =
        clues.flat_map(|clue| [format!("clue:    {}", clue.what), format!("         {}", clue.since)]);
    let lines = lines.chain(clues).chain(others).chain(super::file_system_line(outcome));
    lines.chain(settings(outcome)).map(|line| format!("\n  {}", printable(&line))).collect()
}

/// Returns the title of each failure that the first violation does not describe.
pub(crate) fn other_failures(outcome: &RunResult) -> impl Iterator<Item = String> {
    outcome
        .failures
        .iter()
        .filter(|it| Some(&it.violation) != outcome.violation())
        .map(|failure| title(failure, outcome) + if outcome.rules.knows(failure) { " (known)" } else { "" })
}

/// Returns a line with the name and assertion of each failed test of the first violation, up to
/// `MAX_TESTS`. Empty unless the run has the `Cluster` profile.
fn failed_tests(outcome: &RunResult) -> Vec<String> {
    let own = outcome.failures.iter().filter(|it| Some(&it.violation) == outcome.violation());
    let tests =
        own.filter(|it| matches!(it.identity, Identity::Test { .. }) && outcome.profile == Profile::Cluster);
    tests.take(MAX_TESTS).map(|test| title(test, outcome)).collect()
}

/// Returns what has happened, if the witness begins with that. The claims of executables are not their user's words, and would
/// read like the opposite.
pub(super) fn event(violation: &Violation, profile: Profile) -> Option<&str> {
    let is_built_in = profile.has_built_in_claims();
    let is_told = matches!(violation.kind(), Kind::Claim | Kind::History | Kind::Untested);
    violation.witness.lines().next().filter(|_| is_built_in && is_told)
}

/// Returns what has happened or the violated claim, with its node and time.
pub fn headline(outcome: &RunResult) -> String {
    let Some(Failure { verdict, violation, .. }) = outcome.failures.first() else {
        return outcome.verdict.to_string().to_uppercase();
    };
    let event = event(violation, outcome.profile);
    let mut headline = match (violation.kind(), *verdict) {
        (_, verdict) if event.is_some() => {
            let label = if verdict == Verdict::Undecided { "UNDECIDED" } else { "FAILED" };
            let test = failed_tests(outcome).into_iter().next();
            format!("{label}: {}", test.as_deref().or(event).unwrap_or_default())
        }
        (Kind::OutOfTime | Kind::OutOfMemory, _) => violation.oracle.to_uppercase(),
        (Kind::Linearizable, Verdict::Safety) => "NOT LINEARIZABLE".to_owned(),
        (Kind::History, Verdict::Safety) => labelled_claim(violation),
        (Kind::Panic, _) => "PANIC".to_owned(),
        (
            Kind::Always
            | Kind::Invariant
            | Kind::Claim
            | Kind::Unreachable
            | Kind::Converges
            | Kind::Harness,
            _,
        ) => labelled_claim(violation),
        (_, Verdict::Undecided) => format!("UNDECIDED ({})", violation.oracle),
        _ => violation.oracle.to_uppercase(),
    };
    if let Some(node) = &violation.node {
        headline.push_str(&format!(" on {node}"));
    }
    if outcome.digest.is_some() {
        headline.push_str(&format!(" after {} (simulated)", span(outcome.at())));
    }
    headline
}

fn labelled_claim(violation: &Violation) -> String {
    let label = match violation.kind() {
        Kind::Converges => "STALLED: waited in vain until",
        Kind::Harness => "BROKEN: expected that",
        Kind::Unreachable => "REACHED:",
        _ => "VIOLATED:",
    };
    format!("{label} {}", cut(&without_runs(&violation.claim), 200))
}

/// Returns the line with the settings that a run has drawn, if it has any.
fn settings(outcome: &RunResult) -> Option<String> {
    let settings = Vec::from_iter(
        outcome.settings.iter().map(|(name, value)| format!("{name} = {value}").replace('\n', "\\n")),
    );
    (!settings.is_empty()).then(|| format!("settings: {}", settings.join(", ")))
}

/// Returns the line for a run that did not fail.
pub(crate) fn verdict_line(outcome: &RunResult) -> String {
    let verdict = match outcome.verdict {
        Verdict::Holds => outcome.verdict.green().to_string(),
        verdict => verdict.yellow().to_string(),
    };
    let digest = outcome.digest.map_or_else(|| "none".into(), |digest| format!("{digest:#018x}"));
    let mut line = format!("{}  seed {}", outcome.story.bold(), outcome.seed.bold());
    if let Some(bug) = &outcome.bug {
        line.push_str(&format!("  bug {bug}"));
    }
    if outcome.schedule != Schedule::default() {
        line.push_str(&format!("  under {}", outcome.schedule));
    }
    line.push_str(&format!("  {verdict} after {} (simulated), digest {digest}", span(outcome.at())));
    line.extend(settings(outcome).map(|settings| format!("\n  {}", printable(&settings))));
    if let Some(reason) = &outcome.inconclusive {
        line.push_str(&format!("\n  inconclusive: {reason}"));
    }
    line
}

/// Returns the lines about the random faults of a run.
pub(crate) fn weather(outcome: &RunResult) -> String {
    outcome.weather.iter().map(|line| format!("  fault: {line}\n")).collect()
}
