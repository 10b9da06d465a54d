//! Formats what a run or a campaign has tested, such as its faults and operations, as lines for the terminal.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::activity::Cost;

use crate::campaign::StoryTally;
use crate::outcome::{ActionCounts, Operations, PhaseCosts, Tested};
use crate::support::quotes::RankedError;
use crate::support::value_text::without_middle;
use crate::support::{counted, printable, span, wrapped};

/// The maximum number of checks, of exits and of notes that are printed.
const MAX_LINES: usize = 30;

/// The maximum number of the programs' errors that are quoted without `--verbose`, and the characters of their lines.
const MAX_BRIEF_ERRORS: usize = 5;
const MAX_ERROR_LINE: usize = 160;

/// The maximum number of servers whose requests are printed.
const MAX_SERVERS: usize = 7;

/// Formats what the runs tested as indented lines: the injected faults, the client operations and
/// any unsupported Linux features.
pub(crate) fn tested_lines(tested: &Tested, runs: u64) -> String {
    indented(detail_lines(tested).into_iter().chain(warning_lines(tested, runs)))
}

/// Formats only the checks, faults, operations and warnings.
pub(crate) fn brief_lines(tested: &Tested, runs: u64) -> String {
    let checks = Vec::from_iter(tested.checks.keys().map(String::as_str));
    let checked = (!checks.is_empty()).then(|| format!("checked: {}", checks.join("; ")));
    let phases = [tested.before_storm, tested.during_storm, tested.after_storm];
    let sum = |count: fn(&Operations) -> u64| phases.iter().map(count).sum::<u64>();
    let operations = match [sum(|it| it.ok), sum(|it| it.failed), sum(|it| it.unknown)] {
        [0, 0, 0] => "none recorded".to_owned(),
        [ok, failed, unknown] => format!("{ok} ok, {failed} failed, {unknown} unknown"),
    };
    let [faults, _] = activity_lines(tested);
    indented(
        checked
            .into_iter()
            .chain([format!("{faults}; operations: {operations}")])
            .chain(brief_error_lines(tested))
            .chain(warning_lines(tested, runs)),
    )
}

fn indented(lines: impl Iterator<Item = String>) -> String {
    lines.map(|line| wrapped(&printable(&line), 2) + "\n").collect()
}

/// Returns a line for the faults, and one for the operations.
fn activity_lines(tested: &Tested) -> [String; 2] {
    let list = |parts: Vec<String>, joint, empty: &str| {
        if parts.is_empty() { empty.into() } else { parts.join(joint) }
    };
    let faults =
        list(tested.faults.iter().map(|(kind, number)| counted(*number, kind)).collect(), ", ", "none");
    let has_storm = [tested.during_storm, tested.after_storm] != [Operations::default(); 2];
    let phase = |when: &str, Operations { ok, failed, unknown }| {
        format!("{when}{ok} ok, {failed} failed, {unknown} unknown")
    };
    let mut operations = Vec::new();
    if tested.before_storm != Operations::default() {
        operations.push(phase(if has_storm { "before the storm " } else { "" }, tested.before_storm));
    }
    if has_storm {
        operations
            .extend([phase("in the storm ", tested.during_storm), phase("after it ", tested.after_storm)]);
    }
    [
        format!("faults: {faults}; {}", counted(tested.restarts, "restart")),
        format!("operations: {}", list(operations, "; ", "none recorded")),
    ]
}

/// Returns the lines about the runs' faults, operations, servers, actions, checks, errors and exits.
pub(super) fn detail_lines(tested: &Tested) -> Vec<String> {
    let mut lines = Vec::from(activity_lines(tested));
    lines.extend(servers_line(tested));
    lines.extend(tested.actions.iter().take(MAX_LINES).map(|(name, counts)| action_line(name, *counts)));
    lines.extend(listed(&tested.checks, &times).map(|check| format!("checked: {check}")));
    lines.extend(tested.errors.ranked().iter().take(MAX_LINES).map(error_line));
    let mut exits = tested.exits.clone();
    // Exits that no fault explains are printed as warnings instead.
    exits.retain(|exit, _| !tested.unexplained_exits.contains_key(exit));
    lines.extend(listed(&exits, &times).map(|exit| format!("exit: {exit}")));
    if tested.unread_writes > 0 {
        lines.push(format!("acknowledged writes that were not read back: {}", tested.unread_writes));
    }
    lines
}

/// Describes an error. Only a program's own words are in quotes.
fn error_line(error: &RankedError<'_>) -> String {
    let RankedError { text, count, without_faults, .. } = error;
    let subjects = error.subjects.join(", ");
    match without_faults {
        _ if error.is_of_simulator => format!("no result of {subjects}: {count} × {text}"),
        0 => format!("errors of {subjects}: {count} × \"{text}\""),
        _ => format!("errors of {subjects}: {count} × \"{text}\" ({without_faults} without faults)"),
    }
}

/// Returns a line for each of the programs' most telling errors, and one for the simulator's commonest.
pub(super) fn brief_error_lines(tested: &Tested) -> Vec<String> {
    let all = tested.errors.ranked();
    let of_programs = all.iter().filter(|error| !error.is_of_simulator);
    let shown =
        of_programs.clone().take(MAX_BRIEF_ERRORS).chain(all.iter().find(|error| error.is_of_simulator));
    let mut lines = Vec::from_iter(shown.map(|error| without_middle(&error_line(error), MAX_ERROR_LINE)));
    if let omitted @ 1.. = of_programs.count().saturating_sub(MAX_BRIEF_ERRORS) {
        lines.push(format!("--verbose shows {}", counted(omitted as u64, "more error")));
    }
    lines
}

/// Returns the line with the outcomes of the requests to each server, if there are several.
fn servers_line(tested: &Tested) -> Option<String> {
    let mut servers = Vec::from_iter(&tested.servers);
    let omitted = servers.len().saturating_sub(MAX_SERVERS);
    if omitted > 0 {
        servers.order_by_key(|(_, outcomes)| outcomes.ok);
    }
    let describe =
        |(name, it): &(&String, &Operations)| format!("{name} {}/{}/{}", it.ok, it.failed, it.unknown);
    let mut parts = Vec::from_iter(servers.iter().take(MAX_SERVERS).map(describe));
    parts.extend((omitted > 0).then(|| format!("and {omitted} with more answers")));
    (servers.len() > 1).then(|| format!("requests (ok/failed/unknown): {}", parts.join(", ")))
}

fn action_line(name: &str, ActionCounts { ok, failed, unknown, struck }: ActionCounts) -> String {
    format!("action {name}: {ok} ok, {failed} failed, {unknown} unknown; a fault struck during {struck}")
}

fn times(count: u64) -> String {
    if count == 1 { String::new() } else { format!(" ({count} times)") }
}

/// Lists texts with their counts, the most frequent first.
fn listed(counts: &BTreeMap<String, u64>, suffix: &dyn Fn(u64) -> String) -> std::vec::IntoIter<String> {
    let mut sorted = Vec::from_iter(counts);
    sorted.order_by_key(|(_, count)| Reverse(**count));
    let mut lines = Vec::from_iter(
        sorted.iter().take(MAX_LINES).map(|(text, count)| format!("{text}{}", suffix(**count))),
    );
    if counts.len() > MAX_LINES {
        lines.push(format!("{} more are in the output of --json", counts.len() - MAX_LINES));
    }
    lines.into_iter()
}

/// Returns the notes that the runs have recorded.
pub(crate) fn notes(tested: &Tested, runs: u64) -> Vec<String> {
    // A note about one run must not read as one about the campaign.
    let share = |count: u64| if runs > 1 { format!(" (in {count} of {runs} runs)") } else { String::new() };
    listed(&tested.notes, &share).collect()
}

/// Returns what users should know although it changes no verdict: notes, exits that no fault explains, and
/// unsupported Linux features.
pub(super) fn warnings(tested: &Tested, runs: u64) -> Vec<String> {
    let exits = listed(&tested.unexplained_exits, &times);
    notes(tested, runs).into_iter().chain(exits).chain(absent_line(tested)).collect()
}

fn warning_lines(tested: &Tested, runs: u64) -> impl Iterator<Item = String> {
    warnings(tested, runs).into_iter().map(|text| format!("warning: {text}"))
}

/// Returns a line for each phase, or none if there was no storm.
pub(crate) fn cost_lines(costs: &PhaseCosts) -> Vec<String> {
    if costs.storm == Cost::default() {
        return Vec::new();
    }
    let line = |phase: &str, cost: Cost| {
        let mut parts = vec![span(Duration::from_nanos(cost.simulated_ns)), counted(cost.events, "event")];
        if cost.system_calls > 0 {
            parts.push(counted(cost.system_calls, "system call"));
        }
        parts.extend([counted(cost.restarts, "restart"), counted(cost.operations, "operation")]);
        format!("cost of the {phase}: {}", parts.join(", "))
    };
    vec![line("start", costs.start), line("storm", costs.storm), line("ending", costs.ending)]
}

/// Returns the lines about virtual time, settings and boot snapshots.
pub(super) fn campaign_lines(tally: &StoryTally) -> Vec<String> {
    let time = |nanos| span(Duration::from_nanos(nanos));
    let mut lines = vec![format!("simulated time: {}", time(tally.simulated_ns))];
    lines.extend(cost_lines(&tally.costs));
    // A run that is undecided may not have recovered at all.
    if tally.slowest_convergence_ns > 0 && tally.undecided == 0 && !tally.tested.faults.is_empty() {
        lines.push(format!("slowest recovery after the faults: {}", time(tally.slowest_convergence_ns)));
    }
    for (name, values) in tally.tested.exercised.settings.iter().chain(&tally.tested.exercised.conditions) {
        let counts = Vec::from_iter(
            values.iter().map(|(value, it)| format!("{value} ({} of {})", it.failed, it.runs)),
        );
        lines.push(format!("failed runs by {name}: {}", counts.join(", ")));
    }
    if let starts @ 1.. = tally.tested.shared_starts.len() {
        let bound = if starts == Tested::MAX_STARTS { "at least " } else { "" };
        lines.push(format!("the runs started from {bound}{}", counted(starts as u64, "boot snapshot")));
    }
    lines
}

/// Returns the line about the features of Linux that programs asked for and did not get, if there are any.
fn absent_line(tested: &Tested) -> Option<String> {
    let features = Vec::from_iter(tested.absent.keys().map(|feature| printable(feature)));
    (!features.is_empty())
        .then(|| format!("unsupported, as in a kernel without them: {}", features.join(", ")))
}

/// Returns only the warnings of one run, for commands that do not print fault and operation counts.
pub fn remark_lines(tested: &Tested) -> Vec<String> {
    warning_lines(tested, 1).map(|line| printable(&line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_says_that_it_is_about_some_runs() {
        let tested = Tested { notes: [("it never succeeded".into(), 1)].into(), ..Tested::default() };
        assert_eq!(notes(&tested, 1), ["it never succeeded"]);
        assert_eq!(notes(&tested, 8), ["it never succeeded (in 1 of 8 runs)"]);
    }
}
