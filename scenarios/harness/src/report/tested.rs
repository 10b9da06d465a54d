//! Formats what a run or a campaign has tested, such as its faults and operations, as lines for the terminal.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::activity::Cost;

use crate::campaign::StoryTally;
use crate::outcome::{ActionCounts, Operations, PhaseCosts, Remark, Tested};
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

/// Formats all details and warnings as indented lines.
pub(crate) fn tested_lines(tested: &Tested, runs: u64) -> String {
    indented(detail_lines(tested).into_iter().chain(warning_lines(tested, runs)))
}

/// Formats only the checks, faults, operations and warnings.
pub(crate) fn brief_lines(tested: &Tested, runs: u64) -> String {
    let mut lines = Vec::new();
    if !tested.checks.is_empty() {
        lines.push(format!("checked: {}", tested.checks.keys().cloned().collect::<Vec<_>>().join("; ")));
    }
    let phases = [tested.before_storm, tested.during_storm, tested.after_storm];
    let sum = |count: fn(&Operations) -> u64| phases.iter().map(count).sum::<u64>();
    let operations = match [sum(|phase| phase.ok), sum(|phase| phase.failed), sum(|phase| phase.unknown)] {
        [0, 0, 0] => "none recorded".to_owned(),
        [ok, failed, unknown] => format!("{ok} ok, {failed} failed, {unknown} unknown"),
    };
    lines.push(format!("{}; operations: {operations}", faults_line(tested)));
    indented(
        lines
            .into_iter()
            .chain(brief_error_lines(tested))
            .chain(excuse_lines(tested))
            .chain(warning_lines(tested, runs)),
    )
}

fn indented(lines: impl Iterator<Item = String>) -> String {
    lines.map(|line| wrapped(&printable(&line), 2) + "\n").collect()
}

fn faults_line(tested: &Tested) -> String {
    let faults: Vec<_> = tested.faults.iter().map(|(kind, number)| counted(*number, kind)).collect();
    let faults = if faults.is_empty() { "none".to_owned() } else { faults.join(", ") };
    format!("faults: {faults}; {}", counted(tested.restarts, "restart"))
}

fn operations_line(tested: &Tested) -> String {
    let phases = [tested.before_storm, tested.during_storm, tested.after_storm];
    let [before, during, after] = phases
        .map(|Operations { ok, failed, unknown, .. }| format!("{ok} ok, {failed} failed, {unknown} unknown"));
    match phases.map(|phase| phase != Operations::default()) {
        [false, false, false] => "operations: none recorded".to_owned(),
        [true, false, false] => format!("operations: {before}"),
        [false, ..] => format!("operations: in the storm {during}; after it {after}"),
        [true, ..] => {
            format!("operations: before the storm {before}; in the storm {during}; after it {after}")
        }
    }
}

/// Returns the lines about the runs' faults, operations, servers, actions, checks, errors and exits.
pub(super) fn detail_lines(tested: &Tested) -> Vec<String> {
    let mut lines = vec![faults_line(tested), operations_line(tested)];
    lines.extend(servers_line(tested));
    lines.extend(tested.actions.iter().take(MAX_LINES).map(|(name, counts)| action_line(name, *counts)));
    lines.extend(listed(&tested.checks, &times).map(|check| format!("checked: {check}")));
    lines.extend(tested.errors.ranked().iter().take(MAX_LINES).map(error_line));
    let mut exits = tested.exits.clone();
    // Exits that no fault explains are printed as warnings instead.
    exits.retain(|exit, _| {
        !tested.unexplained_exits.contains_key(exit) && !tested.excused_exits.contains_key(exit)
    });
    lines.extend(excuse_lines(tested));
    lines.extend(listed(&exits, &times).map(|exit| format!("exit: {exit}")));
    if tested.unread_writes > 0 {
        lines.push(format!("acknowledged writes that were not read back: {}", tested.unread_writes));
    }
    lines
}

/// Returns a line for each exit that a disk error or a loss of data has excused. Nodes with the same exit share one.
pub(super) fn excuse_lines(tested: &Tested) -> impl Iterator<Item = String> {
    let mut by_exit = BTreeMap::<&str, BTreeMap<&str, u64>>::new();
    for (text, count) in &tested.excused_exits {
        let (node, exit) = text.split_once(' ').unwrap_or((text, ""));
        by_exit.entry(exit).or_default().insert(node, *count);
    }
    let mut merged = BTreeMap::new();
    for (exit, nodes) in by_exit {
        let names = Vec::from_iter(nodes.keys().copied()).join(", ");
        merged.insert(format!("{names} {exit}"), nodes.values().sum());
    }
    listed(&merged, &times).map(|exit| format!("excused: {exit}"))
}

/// Describes an error. Only a program's own words are in quotes.
fn error_line(error: &RankedError<'_>) -> String {
    let RankedError { text, count, without_faults, .. } = error;
    let subjects = error.subjects.join(", ");
    match without_faults {
        _ if error.is_of_simulator => format!("no result of {subjects}: {count} × {text}"),
        0 => format!("errors of {subjects}: {count} × \"{text}\""),
        _ => {
            format!("errors of {subjects}: {count} × \"{text}\" ({without_faults} while no fault was active)")
        }
    }
}

/// Returns a line for each of the programs' most telling errors, and one for the simulator's commonest.
pub(super) fn brief_error_lines(tested: &Tested) -> Vec<String> {
    let all = tested.errors.ranked();
    let of_programs = all.iter().filter(|error| !error.is_of_simulator);
    let shown =
        of_programs.clone().take(MAX_BRIEF_ERRORS).chain(all.iter().find(|error| error.is_of_simulator));
    let mut lines: Vec<_> = shown.map(|error| without_middle(&error_line(error), MAX_ERROR_LINE)).collect();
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
    let mut parts = Vec::new();
    for (name, Operations { ok, failed, unknown, .. }) in servers.iter().take(MAX_SERVERS) {
        parts.push(format!("{name} {ok}/{failed}/{unknown}"));
    }
    if omitted > 0 {
        parts.push(format!("and {omitted} with more answers"));
    }
    (servers.len() > 1).then(|| format!("requests (ok/failed/unknown): {}", parts.join(", ")))
}

fn action_line(name: &str, ActionCounts { ok, failed, unknown, struck, .. }: ActionCounts) -> String {
    format!("action {name}: {ok} ok, {failed} failed, {unknown} unknown; a fault struck during {struck}")
}

fn times(count: u64) -> String {
    if count == 1 { String::new() } else { format!(" ({count} times)") }
}

/// Lists texts with their counts, the most frequent first.
fn listed(counts: &BTreeMap<String, u64>, suffix: &dyn Fn(u64) -> String) -> std::vec::IntoIter<String> {
    let mut sorted = Vec::from_iter(counts);
    sorted.order_by_key(|(_, count)| Reverse(**count));
    sorted.truncate(MAX_LINES);
    let mut lines: Vec<_> = sorted.iter().map(|(text, count)| format!("{text}{}", suffix(**count))).collect();
    if counts.len() > MAX_LINES {
        lines.push(format!("{} more are in the output of --json", counts.len() - MAX_LINES));
    }
    lines.into_iter()
}

/// Returns the notes that the runs have recorded.
pub(crate) fn notes(tested: &Tested, runs: u64) -> Vec<String> {
    // A note about one run must not read as one about the campaign.
    let share = |count: u64| if runs > 1 { format!(" (in {count} of {runs} runs)") } else { String::new() };
    // If a story has asked for faults, a line about the runs that tested nothing says why it got none.
    let lacks_faults =
        tested.exercised.passed_without_faults && tested.faults.is_empty() && tested.nothing.is_empty();
    listed(&tested.notes, &share).chain(lacks_faults.then(|| Remark::NoFaults.to_string())).collect()
}

/// Returns what users should know although it changes no verdict: notes, exits that no fault explains, and
/// unsupported Linux features.
pub(super) fn warnings(tested: &Tested, runs: u64) -> Vec<String> {
    let exits = listed(&tested.unexplained_exits, &times);
    notes(tested, runs).into_iter().chain(exits).chain(unsupported_line(tested)).collect()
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
        let counts =
            values.iter().map(|(value, count)| format!("{value} ({} of {})", count.failed, count.runs));
        lines.push(format!("failed runs by {name}: {}", counts.collect::<Vec<_>>().join(", ")));
    }
    for (cause, runs) in &tally.tested.threads {
        lines.push(format!("{} needed threads, which are slower, for {cause}", counted(*runs, "run")));
    }
    if let starts @ 1.. = tally.tested.shared_starts.len() {
        let bound = if starts == Tested::MAX_STARTS { "at least " } else { "" };
        lines.push(format!("the runs started from {bound}{}", counted(starts as u64, "boot snapshot")));
    }
    lines
}

/// Returns the line about the features of Linux that programs asked for and did not get, if there are any.
fn unsupported_line(tested: &Tested) -> Option<String> {
    let features: Vec<_> = tested.absent.keys().map(|feature| printable(feature)).collect();
    (!features.is_empty()).then(|| Remark::UnsupportedFeatures { features: &features.join(", ") }.to_string())
}

/// Returns only the excused exits and the warnings of one run, for commands that print no counts.
pub fn remark_lines(tested: &Tested) -> Vec<String> {
    excuse_lines(tested).chain(warning_lines(tested, 1)).map(|line| printable(&line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_says_that_it_is_about_some_runs() {
        let mut tested = Tested::default();
        tested.notes.insert("it never succeeded".into(), 1);
        assert_eq!(notes(&tested, 1), ["it never succeeded"]);
        assert_eq!(notes(&tested, 8), ["it never succeeded (in 1 of 8 runs)"]);
    }
}
