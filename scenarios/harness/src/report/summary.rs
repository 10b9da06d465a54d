//! The overview of a campaign as text for the terminal.

use std::collections::BTreeMap;

use owo_colors::OwoColorize;
use stormglass_sim::Schedule;

use super::overview::threshold;
use super::status::OverallStatus;
use super::tested::brief_error_lines;
use super::{FailureOverview, Overview, StoryOverview};
use crate::campaign::{CampaignPlan, FailureRate, StoryTally};
use crate::outcome::is_default;
use crate::support::{WIDTH, counted, first_that_fit, printable, real_time, wrapped};

/// In a campaign with more stories than this, only `--verbose` lists what each story has checked.
const MAX_DETAILED: usize = 5;

/// What a summary shows beyond verdicts, failures and warnings.
#[derive(Clone, Copy, Default)]
pub(crate) struct SummaryDetail {
    /// Whether to list faults, operations, exits, schedules and fault strategies.
    pub(crate) is_verbose: bool,
    /// Whether to print the lines that would accept the new failures if added to the `--known` file.
    pub(crate) suggests_known: bool,
}

/// Returns the first line of a campaign, which says what will run. `plural` is the word for its stories.
pub(crate) fn opening(plan: &CampaignPlan, plural: &str) -> String {
    let millis = |time| real_time(std::time::Duration::from_millis(time));
    let mut text = match &plan.stories[..] {
        [story] => format!("running {story}: "),
        stories => format!("running {} {plural}, each with ", stories.len()),
    };
    text += &plan.seeds.map_or_else(|| "seeds".to_owned(), |seeds| counted(seeds, "seed"));
    text += &format!(" from {}", plan.from);
    text.extend(plan.time_ms.map(|time| format!(", for up to {}", millis(time))));
    text.extend(plan.cpu_budget_ms.map(|time| format!(", for up to {} of CPU time", millis(time))));
    text.extend(plan.bug.as_ref().map(|bug| format!(", bug {bug}")));
    text.extend(plan.settings.iter().map(|(name, value)| format!(", {name} = {value}")));
    text.extend((!is_default(&plan.schedule)).then(|| format!(", schedule {}", plan.schedule)));
    text.extend(plan.shard.map(|shard| format!(", shard {shard}")));
    printable(&text)
}

impl Overview<'_> {
    /// Returns the stories with their failures, and all warnings.
    pub(crate) fn summary(&self, detail: SummaryDetail) -> String {
        let names_checks = self.stories.len() <= MAX_DETAILED;
        // In a long list, stories that did not run and have nothing to report are only counted.
        let is_blank = |it: &&StoryOverview<'_>| {
            !names_checks
                && !detail.is_verbose
                && it.tally.is_untried()
                && it.gone.is_empty()
                && it.warnings.is_empty()
        };
        let shown = self.stories.iter().filter(|it| !is_blank(it));
        let mut text = String::from_iter(shown.map(|it| it.summary(detail, names_checks)));
        if let count @ 1.. = self.stories.iter().filter(is_blank).count() {
            text += &format!("not run: {count} of {} (-v lists them)\n", self.stories.len());
        }
        if detail.is_verbose {
            text += &schedules(&self.result.stories);
        }
        if detail.suggests_known {
            text += &self.known_lines();
        }
        text.extend(self.result.coverage.iter().map(|it| line(&format!("coverage: {}", it.summary()), 0)));
        text += &self.never_tested(detail);
        text.extend(self.warnings.iter().chain(&self.obstacles()).map(|it| warning(it, 0)));
        text
    }

    /// Returns the commands to run next, and the line with the result.
    pub(crate) fn ending(&self) -> String {
        let unexpected = self.failures().filter(|it| !it.is_known());
        // Prefer the command for a failed run to that for an undecided one.
        let next = unexpected
            .min_by_key(|it| !it.report.failure.verdict.is_failure())
            .and_then(|it| it.next.as_ref());
        let mut text = String::from_iter(
            self.rehearse.as_ref().or(next).map(|next| format!("next: {}\n", printable(next).cyan())),
        );
        text.extend(self.resume.as_ref().map(|resume| format!("resume: {}\n", resume.cyan())));
        let corpus = self.corpus.as_ref().map(|it| format!("; corpus: {it}")).unwrap_or_default();
        let mut took = String::new();
        if let Some(times) = self.timer.map(|timer| timer.read()) {
            took = format!("; took {}", real_time(times.real));
            if self.result.plan.cpu_budget_ms.is_some() {
                took += &format!(" ({} of CPU time)", real_time(times.cpu));
            }
        }
        text + &verdict_line("result", self.status(), &(self.totals() + &corpus + &took))
    }

    /// Returns the numbers of passed and failed runs, and of distinct failures.
    pub(crate) fn totals(&self) -> String {
        match self.failures().filter(|it| it.report.failure.verdict.is_failure()).count() {
            0 => self.counts().to_string(),
            distinct => format!("{}; {}", self.counts(), counted(distinct as u64, "distinct failure")),
        }
    }

    /// Lists what was never tested: as much as fits on one line, or all of it with `--verbose`.
    fn never_tested(&self, detail: SummaryDetail) -> String {
        let items = self.result.never_tested();
        if items.is_empty() {
            return String::new();
        }
        if detail.is_verbose {
            return items
                .iter()
                .fold("never tested:\n".to_owned(), |text, it| text + &line(&it.to_string(), 2));
        }
        let assertions = items.iter().map(|it| Some(format!("\"{}\"", it.assertion()?)));
        if let Some(names) = assertions.collect::<Option<Vec<_>>>().filter(|_| self.stories.len() == 1) {
            return line(&first_that_fit("not reached: ", &names, WIDTH).replace('\n', " "), 0);
        }
        let titles = Vec::from_iter(
            items.iter().map(|it| if self.stories.len() > 1 { it.to_string() } else { it.title() }),
        );
        line(&first_that_fit("never tested: ", &titles, WIDTH).replace('\n', " "), 0)
    }

    /// Suggests a line of the `--known` file for each unlisted failure, unless a bug was planted.
    fn known_lines(&self) -> String {
        let plan = &self.result.plan;
        let mut lines = String::new();
        for tally in self.result.stories.iter().filter(|_| plan.bug.is_none()) {
            for report in tally.failure_reports().filter(|it| it.known.is_none() && it.rejection.is_none()) {
                if let Some((runs, id)) = report.runs.zip(report.failure.listable_ids().next()) {
                    let rate = FailureRate { failed: runs.count, runs: tally.runs };
                    lines += &format!("  {id} {rate} {}: REASON\n", printable(&tally.story));
                    // The next campaign runs all its seeds, even if this one has stopped at the failure.
                    let planned = plan.seeds.unwrap_or(tally.runs).min(u32::MAX.into());
                    lines += &format!("  # {}\n", threshold(rate, planned));
                }
            }
        }
        if lines.is_empty() {
            lines
        } else {
            format!("To accept an open bug, add its line to the --known file:\n{lines}")
        }
    }
}

impl StoryOverview<'_> {
    /// Returns the story's verdict, failures and warnings.
    fn summary(&self, detail: SummaryDetail, names_checks: bool) -> String {
        let mut text = verdict_line(self.name, self.status(), &self.activity());
        if detail.is_verbose {
            text.extend(self.claim.map(|claim| line(&format!("claim: {claim}"), 2)));
            text.extend(self.details().iter().map(|it| line(it, 2)));
        } else if names_checks {
            let errors = brief_error_lines(&self.tally.tested);
            text.extend(self.checked().iter().chain(&errors).map(|it| unwrapped_line(it)));
        }
        for failure in &self.failures {
            // A failure without runs comes only from the corpus.
            let label =
                failure.report.runs.map_or_else(|| "still fails:".to_owned(), |it| format!("{} ×", it.count));
            text += &failure.summary(&label, detail);
            text.extend(
                failure.report.kept.iter().map(|run| format!("    in the corpus: {}\n", printable(run))),
            );
        }
        text.extend(self.gone.iter().map(|it| it.summary("no longer seen:", detail)));
        text.extend(self.warnings.iter().map(|it| warning(it, 2)));
        text
    }

    /// Counts the runs, and their faults and operations.
    fn activity(&self) -> String {
        let tested = &self.tally.tested;
        let faults = tested.faults.values().sum();
        let answered = tested.before_storm.ok + tested.during_storm.ok + tested.after_storm.ok;
        let mut parts = vec![counted(self.tally.runs, "run")];
        parts.extend((faults > 0).then(|| counted(faults, "fault")));
        let actions = tested.actions.values().map(|it| it.ok).sum();
        parts.extend((actions > 0).then(|| counted(actions, "action")));
        parts.extend((answered > 0).then(|| counted(answered, "completed operation")));
        parts.join(", ")
    }

    /// Names as many of the checks that ran as fit on a line, or else quotes the story's claim.
    fn checked(&self) -> Option<String> {
        let checks = Vec::from_iter(self.tally.tested.checks.keys().cloned());
        if checks.is_empty() {
            let claim = self.claim.filter(|_| self.tally.fully_checked_runs() > 0)?;
            return Some(format!("checked: \"{claim}\""));
        }
        Some(first_that_fit("checked: ", &checks, WIDTH - 2))
    }
}

impl FailureOverview<'_> {
    fn summary(&self, label: &str, detail: SummaryDetail) -> String {
        let mut text = line(&format!("{label} {}", self.title), 2);
        let strategies = self.strategies().filter(|_| detail.is_verbose);
        text.extend(self.facts.iter().chain(&strategies).map(|fact| line(fact, 4)));
        text.extend(self.finding_line().map(|it| format!("    {}\n", printable(&it))));
        text
    }
}

fn line(text: &str, indent: usize) -> String {
    wrapped(&printable(text), indent) + "\n"
}

fn unwrapped_line(text: &str) -> String {
    format!("  {}\n", printable(text))
}

fn warning(text: &str, indent: usize) -> String {
    line(&format!("warning: {text}"), indent).replacen("warning", &"warning".yellow().to_string(), 1)
}

fn verdict_line(subject: &str, status: OverallStatus, counts: &str) -> String {
    let subject = printable(subject);
    let fits = format!("{subject}: {status}. {counts}").chars().count() <= WIDTH;
    format!("{}: {}.{}{counts}\n", subject.bold(), status.coloured(), if fits { " " } else { "\n    " })
}

/// Returns one line per schedule with its runs and failures, if there are several schedules.
fn schedules(tallies: &[StoryTally]) -> String {
    let shares = shares(tallies);
    if shares.len() < 2 {
        return String::new();
    }
    let mut text = "schedules of all runs:\n".to_owned();
    for (schedule, ScheduleShare { runs, found, alone, .. }) in shares {
        text += &format!("  {schedule}: {}, {}", counted(runs, "run"), counted(found, "distinct failure"));
        text.extend((alone > 0).then(|| format!(" ({alone} found by no other schedule)")));
        text.push('\n');
    }
    text
}

/// The runs and failures of one schedule in a campaign.
#[derive(Default)]
pub(super) struct ScheduleShare {
    pub(super) runs: u64,
    /// The number of runs that failed.
    pub(super) failed: u64,
    /// The number of distinct failures.
    pub(super) found: u64,
    /// The number of distinct failures that no other schedule found.
    pub(super) alone: u64,
}

/// Returns the runs and failures of each schedule.
pub(super) fn shares(tallies: &[StoryTally]) -> BTreeMap<Schedule, ScheduleShare> {
    let mut shares: BTreeMap<Schedule, ScheduleShare> = BTreeMap::new();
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
