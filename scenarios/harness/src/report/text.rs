//! The text of one run. A failure has three parts: the violated claim, the witness, and the command that replays it.

use owo_colors::{OwoColorize, Style};

use super::headlines::{failing_operation, repeated_error, witness_as_headline};
use super::{command, title, witness};
use crate::faults::AppliedFault;
use crate::outcome::result::run_name;
use crate::outcome::{Failure, FailureSignature, RunResult, StoryKind, Verdict, ViolationKind as Kind};
use crate::support::value_text::{cut, without_runs};
use crate::support::{WIDTH, printable, span, wrapped};
use crate::weather::conditions::{Condition, Dimension};

/// The maximum number of failed tests that are listed before the witness.
const MAX_TESTS: usize = 5;

/// The maximum number of settings that are listed without `-v`.
const MAX_SETTINGS: usize = 6;

/// Returns the text of a failure, with the command that replays it.
pub fn failure(outcome: &RunResult, replay: &str) -> String {
    let text = verdict(outcome, false);
    match outcome.violation() {
        Some(_) => format!("{text}\n{}", command_line("replay", &format!("replay {replay}"))),
        None => text,
    }
}

/// Formats a suggested command as an indented line, such as `next: stormglass shrink FILE`.
pub(crate) fn command_line(label: &str, arguments: &str) -> String {
    format!("  {:<9}{}", format!("{label}:"), command(arguments).cyan())
}

/// Returns the name of a run with its verdict, and below them the witness.
pub(crate) fn verdict(outcome: &RunResult, is_verbose: bool) -> String {
    let (result, style) = match outcome.verdict {
        _ if outcome.violation().is_some() => (printable(&headline(outcome)), Style::new().red().bold()),
        Verdict::Holds => (ending("ok", outcome), Style::new().green()),
        other => (ending(&other.to_string(), outcome), Style::new().yellow()),
    };
    let name = run_name(outcome);
    let fits = name.chars().count() + ": ".len() + result.chars().count() <= WIDTH;
    let result = if fits { format!(" {result}") } else { format!("\n{}", wrapped(&result, 2)) };
    let mut lines = evidence(outcome);
    if let (None, Some(reason)) = (outcome.violation(), &outcome.inconclusive) {
        lines.push(format!("inconclusive: {reason}"));
    }
    lines.extend(settings(outcome, is_verbose).into_iter().chain(conditions(outcome)));
    format!("{}:{}{}", name.bold(), result.style(style), indented(&lines))
}

fn ending(verdict: &str, outcome: &RunResult) -> String {
    let digest = outcome.digest.map(|digest| format!(", digest {digest:#018x}")).unwrap_or_default();
    format!("{verdict} after {} (simulated){digest}", span(outcome.at()))
}

/// Returns the lines of the witness that the headline does not have, each indented after a line break.
pub fn details(outcome: &RunResult) -> String {
    let mut lines = evidence(outcome);
    if outcome.violation().is_some() {
        lines.extend(settings(outcome, false).into_iter().chain(conditions(outcome)));
    }
    indented(&lines)
}

/// Puts each line after a line break, and wraps it unless it is the output of a program, which begins with `| `.
fn indented(lines: &[String]) -> String {
    let indent = |line: String| {
        // A long list, such as the states of all servers, gets a line for each item.
        let is_list = line.matches("; ").count() > 1 && !line.contains(['"', '`']);
        if line.starts_with("| ") {
            format!("\n  {line}")
        } else if is_list && line.chars().count() > WIDTH {
            format!("\n{}", wrapped(&line.replace("; ", ";\n    "), 2))
        } else {
            format!("\n{}", wrapped(&line, 2))
        }
    };
    lines.iter().map(|line| indent(printable(line))).collect()
}

pub(crate) fn clue_lines(outcome: &RunResult) -> impl Iterator<Item = String> {
    let relevant = outcome.clues.iter().filter(|clue| clue.is_relevant);
    relevant.flat_map(|clue| [format!("clue:    {}", clue.what), format!("         {}", clue.since)])
}

/// Returns the lines below the headline of a failure: its cause, its witness, clues, and the run's other failures.
fn evidence(outcome: &RunResult) -> Vec<String> {
    let Some(violation) = outcome.violation() else { return Vec::new() };
    let cause = |failure| failing_operation(failure).or_else(|| repeated_error(failure, outcome.profile));
    let mut lines: Vec<_> = outcome.failures.first().and_then(cause).into_iter().collect();
    let lines_in_headline = usize::from(witness_as_headline(violation, outcome.profile).is_some());
    lines.extend(failed_tests(outcome).into_iter().chain(witness(violation)).skip(lines_in_headline));
    lines.extend(clue_lines(outcome));
    lines.extend(other_failures(outcome).map(|title| format!("also: {title}")));
    lines.extend(super::file_system_line(outcome));
    lines.extend(super::disk_error_lines(outcome));
    lines.extend(max_down_line(outcome));
    lines
}

/// Returns the title of each failure that the first violation does not describe.
pub(crate) fn other_failures(outcome: &RunResult) -> impl Iterator<Item = String> {
    let others = outcome.failures.iter().filter(|failure| Some(&failure.violation) != outcome.violation());
    others.map(|failure| title(failure, outcome) + if outcome.rules.knows(failure) { " (known)" } else { "" })
}

/// Returns a line with the name and assertion of each failed test of the first violation, up to `MAX_TESTS`. Only the
/// run of a story file has such lines.
fn failed_tests(outcome: &RunResult) -> Vec<String> {
    let own = outcome.failures.iter().filter(|failure| Some(&failure.violation) == outcome.violation());
    let tests = own.filter(|failure| {
        matches!(failure.identity, FailureSignature::Test { .. }) && outcome.profile == StoryKind::StoryFile
    });
    tests.take(MAX_TESTS).map(|test| title(test, outcome)).collect()
}

/// Returns the verdict in a word or two: `VIOLATED`, `NOT LINEARIZABLE`, `PANIC`.
pub(crate) fn label(outcome: &RunResult) -> String {
    let Some(Failure { verdict, violation, .. }) = outcome.failures.first() else {
        let is_ok = outcome.verdict == Verdict::Holds;
        return if is_ok { "OK".to_owned() } else { outcome.verdict.to_string().to_uppercase() };
    };
    let quotes_witness = witness_as_headline(violation, outcome.profile).is_some();
    match (violation.kind(), *verdict) {
        (_, Verdict::Undecided) if quotes_witness => "UNDECIDED",
        _ if quotes_witness => "FAILED",
        (Kind::Linearizable, Verdict::Safety) => "NOT LINEARIZABLE",
        (Kind::Converges, _) => "TIMEOUT",
        (Kind::Harness, _) => "BROKEN",
        (Kind::Unreachable, _) => "REACHED",
        (Kind::OutOfTime | Kind::OutOfMemory | Kind::Panic, _) => return violation.oracle.to_uppercase(),
        (_, Verdict::Undecided) => return format!("UNDECIDED ({})", violation.oracle),
        (Kind::Always | Kind::Invariant | Kind::Claim, _) => "VIOLATED",
        _ => return violation.oracle.to_uppercase(),
    }
    .to_owned()
}

/// Returns what has happened or the violated claim, with its node and time.
pub fn headline(outcome: &RunResult) -> String {
    let label = label(outcome);
    let Some(Failure { violation, .. }) = outcome.failures.first() else { return label };
    let node = violation.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    // A run whose process died has no digest, and its time is unknown.
    let time =
        outcome.digest.map(|_| format!(" after {} (simulated)", span(outcome.at()))).unwrap_or_default();
    let claim = cut(&without_runs(&violation.claim), 200);
    let what = match (witness_as_headline(violation, outcome.profile), violation.kind()) {
        (Some(first_line), _) => {
            let test = failed_tests(outcome).into_iter().next();
            return format!("{label}: {}{node}{time}", test.as_deref().unwrap_or(first_line));
        }
        (_, Kind::Converges) => return format!("{label}{node}{time}, waiting until {claim}"),
        (_, Kind::Harness) => format!("expected that {claim}"),
        (_, Kind::Always | Kind::Invariant | Kind::Claim | Kind::Unreachable) => claim,
        _ => return format!("{label}{node}{time}"),
    };
    // Without the comma, the time would read as a part of the claim.
    format!("{label}: {what}{node}{}{time}", if time.is_empty() { "" } else { "," })
}

/// Returns the line with the settings that a run has drawn. More than `MAX_SETTINGS` are listed only if `is_verbose`.
fn settings(outcome: &RunResult, is_verbose: bool) -> Option<String> {
    let setting = |(name, value)| format!("{name} = {value}").replace('\n', "\\n");
    match outcome.settings.len() {
        0 => None,
        count if count <= MAX_SETTINGS || is_verbose => {
            Some(format!("settings: {}", outcome.settings.iter().map(setting).collect::<Vec<_>>().join(", ")))
        }
        _ if outcome.violation().is_none() => None,
        count => Some(format!("settings: {count} drawn from the seed; `replay -v` lists them")),
    }
}

/// Returns the line with a run's *conditions*, such as the load that its seed drew, unless all have their defaults.
pub(super) fn conditions(outcome: &RunResult) -> Option<String> {
    Condition::describe_all(&outcome.conditions).map(|text| format!("conditions: {text}"))
}

/// Returns how to declare that only one server may be down, if a run has failed while several were.
fn max_down_line(outcome: &RunResult) -> Option<String> {
    let is_drawn =
        outcome.conditions.get(Dimension::MaxDown.name()).is_some_and(|it| it == Condition::AllDown.name());
    let outages = || outcome.steps.iter().filter(|fault| fault.kind.restarts());
    let overlaps = |one: &AppliedFault| {
        let is_during =
            |other: &AppliedFault| other.targets != one.targets && (one.at..one.end).contains(&other.at);
        one.targets.len() > 1 || outages().any(is_during)
    };
    let has_overlap = outages().any(overlaps) || outcome.scripts.iter().any(|it| it.final_restart.is_some());
    let declaration = match outcome.profile {
        StoryKind::StoryFile => "add to [faults]: `max-down = 1`",
        _ => "add to the weather: `.max_down(1)`",
    };
    (is_drawn && has_overlap)
        .then(|| format!("if the system need only survive one outage at a time, {declaration}"))
}

/// Returns the lines about the random faults of a run.
pub(crate) fn weather(outcome: &RunResult) -> String {
    outcome.weather.iter().map(|line| wrapped(&printable(&format!("fault: {line}")), 2) + "\n").collect()
}
