//! The table at the end of a campaign, with one line per story.

use std::collections::BTreeMap;
use std::time::Duration;

use owo_colors::OwoColorize;
use stormglass_sim::Schedule;

use super::tested::tested_lines;
use super::{FailureOverview, Overview, StoryOverview, titles};
use crate::campaign::{CampaignResult, FailureReport, Plan, Rate, Rejection, Shard, StoryTally};
use crate::outcome::{Tested, Verdict};
use crate::support::terminal::printable;
use crate::support::units::{pace, span};

/// The most stories of which each gets its own lines about what it has tested.
const MAX_DETAILED: usize = 5;

/// Formats a campaign's summary table: stories, runs, distinct failures and warnings.
pub(crate) fn summary(Overview { result, stories }: &Overview<'_>, took: Option<Duration>) -> String {
    let tallies = &result.stories[..];
    let width = tallies.iter().map(|tally| tally.story.len()).max().unwrap_or(0);
    let mut text = String::new();
    let is_detailed = tallies.len() <= MAX_DETAILED;
    for StoryOverview { tally, verdict: shown, tested, failures, gone } in stories {
        let shown = match tally.verdict() {
            _ if tally.is_untried() => shown.yellow().to_string(),
            Verdict::Holds => shown.green().to_string(),
            Verdict::Undecided => shown.yellow().to_string(),
            _ => shown.red().to_string(),
        };
        let runs = runs_column(tally.runs);
        text.push_str(&format!("{:width$}  {runs}  {shown}{}\n", tally.story, extras(tally)));
        text.extend(tested.iter().filter(|_| is_detailed).map(|line| format!("  {line}\n")));
        for (replay, outcome) in &tally.corpus_failures {
            text.push_str(&format!("  still fails: {}  ({})\n", titles(outcome), printable(replay)));
        }
        text.extend(failures.iter().map(|it| heading(it) + &fact_lines(it)));
        text.extend(gone.iter().map(|it| format!("  no longer seen: {}\n{}", it.title, fact_lines(it))));
        for warning in &tally.warnings {
            text.push_str(&format!("  {warning}\n"));
        }
    }
    if !is_detailed {
        let mut all = Tested::default();
        tallies.iter().for_each(|tally| all.add(&tally.tested));
        text.push_str(&format!(
            "all stories\n{}",
            tested_lines(&all, tallies.iter().map(|it| it.runs).sum())
        ));
    }
    text.push_str(&schedules(tallies));
    text.push_str(&known_lines(result));
    for place in &result.unreached {
        text.push_str(&format!("no run reached: {place}\n"));
    }
    text.extend(result.notices().map(|line| printable(&line) + "\n"));
    open_parts(result).iter().for_each(|part| text.push_str(&format!("{part}\n")));
    let runs: u64 = tallies.iter().map(|tally| tally.runs).sum();
    if tallies.iter().all(StoryTally::is_untried) {
        text.push_str("no runs\n");
        return text;
    }
    let pace = took.map_or_else(String::new, |took| {
        let rate = runs as f64 / took.as_secs_f64().max(1e-9);
        format!(" in {}, {}", span(took), pace(rate))
    });
    text.push_str(&format!("{runs} runs{pace}; {}\n", standing(tallies, took)));
    text
}

fn heading(FailureOverview { report, title, .. }: &FailureOverview<'_>) -> String {
    let Some(runs) = report.runs else { return format!("  in the corpus: {title}\n") };
    let seeds = Vec::from_iter(runs.seeds.iter().take(5).map(u64::to_string)).join(", ");
    let more = if runs.count > 5 { ", …" } else { "" };
    format!("  {} × {title}  (seeds {seeds}{more})\n", runs.count)
}

fn fact_lines(failure: &FailureOverview<'_>) -> String {
    failure.facts.iter().map(|fact| format!("      {}\n", printable(fact))).collect()
}

/// Says how many failures a known rate rejects in a campaign of `runs` runs.
pub(super) fn threshold(rate: Rate, runs: u64) -> String {
    match rate.rejected_from(runs) {
        Some(count) => format!("the rate {rate} rejects {count} or more failures in {runs} runs"),
        None if rate.failed == rate.runs => format!("the rate {rate} never rejects"),
        None => format!("the rate {rate} never rejects in {runs} runs: measure it with more seeds"),
    }
}

/// Says what the file of known failures means for a failure that it lists.
pub(crate) fn acceptance(failure: &FailureReport<'_>) -> Option<String> {
    Some(match failure.rejection {
        None => format!("known: {}", failure.known?),
        Some(Rejection::AboveRate(rate)) => format!("listed as known, but clearly more frequent than {rate}: another bug may have the same symptom"),
        Some(Rejection::Regression) => "listed as known, but the corpus has it as a fixed bug; if it is open, take its finding out of the corpus".to_owned(),
    })
}

/// Returns the lines with which a file of known failures would accept the new failures.
fn known_lines(result: &CampaignResult) -> String {
    let mut lines = String::new();
    for tally in result.stories.iter().filter(|_| result.plan.bug.is_none()) {
        for report in tally.failure_reports().filter(|it| it.known.is_none() && it.rejection.is_none()) {
            if let Some((runs, id)) = report.runs.zip(report.failure.listable_ids().next()) {
                let rate = Rate { failed: runs.count, runs: tally.runs };
                lines.push_str(&format!("  {id} {rate} {}: REASON\n", printable(&tally.story)));
                // The next campaign runs all its seeds, even if this one has stopped at the failure.
                let planned = result.plan.seeds.unwrap_or(tally.runs).min(u32::MAX.into());
                lines.push_str(&format!("  # {}\n", threshold(rate, planned)));
            }
        }
    }
    if lines.is_empty() {
        lines
    } else {
        format!("to accept an open bug, add its line to the file of --known:\n{lines}")
    }
}

/// Returns one line that lists a campaign's missing shards, and one line for each unfinished shard.
pub(crate) fn open_parts(result: &CampaignResult) -> Vec<String> {
    let mut lines = Vec::new();
    if !result.missing.is_empty() {
        let missing: Vec<String> = result.missing.iter().map(Shard::to_string).collect();
        lines.push(format!("shards are missing: {}", missing.join(", ")));
    }
    lines.extend(result.unfinished.iter().map(|(shard, done)| {
        let total = Plan { shard: Some(*shard), ..result.plan.clone() }.total();
        let of = total.map_or_else(String::new, |total| format!(" of {total}"));
        format!("shard {shard} has not finished: {done}{of} runs")
    }));
    lines
}

/// Describes the progress of a campaign: virtual time, also per second of real time, and failures.
pub(crate) fn standing(tallies: &[StoryTally], took: Option<Duration>) -> String {
    let simulated = Duration::from_nanos(
        tallies.iter().fold(0, |sum: u64, tally| sum.saturating_add(tally.simulated_ns)),
    );
    let distinct: usize = tallies.iter().map(|tally| tally.failure_reports().count()).sum();
    let failures = if distinct == 1 { "failure" } else { "failures" };
    let pace = took.map_or_else(String::new, |took| {
        let rate = simulated.as_secs_f64() / took.as_secs_f64().max(1e-9);
        format!(" ({rate:.*} s a second)", if rate < 10.0 { 2 } else { 0 })
    });
    format!("{} simulated{pace}; {distinct} distinct {failures}", span(simulated))
}

fn runs_column(runs: u64) -> String {
    format!("{runs:>7} {}", if runs == 1 { "run " } else { "runs" })
}

/// Returns one line per schedule with its runs and failures, if there are several schedules.
fn schedules(tallies: &[StoryTally]) -> String {
    let shares = shares(tallies);
    if shares.len() < 2 {
        return String::new();
    }
    let mut text = String::new();
    for (schedule, Share { runs, found, alone, .. }) in &shares {
        let alone =
            if *alone > 0 { format!(", {alone} of them under no other schedule") } else { String::new() };
        let failures = if *found == 1 { "failure" } else { "failures" };
        let runs = runs_column(*runs);
        text.push_str(&format!("  under {schedule:8} {runs}  {found} distinct {failures}{alone}\n"));
    }
    text
}

/// The runs and failures of one schedule in a campaign.
#[derive(Default)]
pub(super) struct Share {
    pub(super) runs: u64,
    /// The number of runs that failed.
    pub(super) failed: u64,
    /// The number of distinct failures.
    pub(super) found: u64,
    /// The number of distinct failures that no other schedule found.
    pub(super) alone: u64,
}

/// Returns the runs and failures of each schedule.
pub(super) fn shares(tallies: &[StoryTally]) -> BTreeMap<Schedule, Share> {
    let mut shares: BTreeMap<Schedule, Share> = BTreeMap::new();
    for tally in tallies {
        for (schedule, runs) in &tally.schedules {
            shares.entry(*schedule).or_default().runs += runs;
        }
        for failure in tally.failures.values() {
            for (schedule, times) in &failure.schedules {
                let share = shares.entry(*schedule).or_default();
                share.failed += times;
                share.found += 1;
                share.alone += u64::from(failure.schedules.len() == 1);
            }
        }
    }
    shares
}

fn extras(tally: &StoryTally) -> String {
    let mut extras = String::new();
    if tally.inconclusive > 0 {
        extras.push_str(&format!("  {} inconclusive", tally.inconclusive));
    }
    if let untested @ 1.. = tally.tested.untested_runs() {
        extras.push_str(&format!("  {untested} tested nothing"));
    }
    // A run that is undecided may not have recovered at all.
    if tally.slowest_convergence_ns > 0 && tally.undecided == 0 {
        let slowest = span(Duration::from_nanos(tally.slowest_convergence_ns));
        extras.push_str(&format!("  final checks within {slowest}"));
    }
    extras
}
