//! The overview of a campaign as text for the terminal.

use std::collections::BTreeMap;

use owo_colors::OwoColorize;
use stormglass_sim::Schedule;

use super::overview::threshold;
use super::status::OverallStatus;
use super::tested::{brief_error_lines, excuse_lines};
use super::{FailureOverview, Overview, StoryOverview};
use crate::campaign::{CampaignPlan, FailureRate, StoryTally};
use crate::outcome::is_default;
use crate::support::{WIDTH, counted, first_that_fit, printable, real_time, wrapped};

const MAX_CONDITION_LINES: usize = 8;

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
    if !is_default(&plan.schedule) {
        text += &format!(", schedule {}", plan.schedule);
    }
    text.extend(plan.shard.map(|shard| format!(", part {shard}")));
    printable(&text)
}

impl Overview<'_> {
    /// Returns the stories with their failures, and all warnings.
    pub(crate) fn summary(&self, detail: SummaryDetail) -> String {
        let is_short = self.stories.len() <= MAX_DETAILED;
        let (mut text, mut not_run) = (String::new(), 0);
        for story in &self.stories {
            // In a long list, stories that did not run and have nothing to report are only counted.
            let is_blank = story.tally.is_untried() && story.gone.is_empty() && story.warnings.is_empty();
            if is_blank && !is_short && !detail.is_verbose {
                not_run += 1;
            } else {
                text += &story.summary(detail, is_short);
            }
        }
        if not_run > 0 {
            text += &format!("not run: {not_run} of {} (-v lists them)\n", self.stories.len());
        }
        if detail.is_verbose {
            text += &schedules(&self.result.stories);
        }
        if detail.suggests_known && self.result.plan.bug.is_none() {
            text += &self.known_lines();
        }
        if let Some(coverage) = &self.result.coverage {
            text += &line(&format!("coverage: {}", coverage.summary()), 0);
        }
        text += &self.never_tested(detail);
        text.extend(self.warnings.iter().chain(&self.obstacles()).map(|text| warning(text, 0)));
        text
    }

    /// Returns the commands to run next, and the line with the result.
    pub(crate) fn ending(&self) -> String {
        let unexpected = self.failures().filter(|failure| !failure.is_known());
        // Prefer the command for a failed run to that for an undecided one.
        let worst = unexpected.min_by_key(|failure| !failure.report.failure.verdict.is_failure());
        let next = self.rehearse.as_ref().or(worst.and_then(|failure| failure.next.as_ref()));
        let mut text = next.map(|next| format!("next: {}\n", printable(next).cyan())).unwrap_or_default();
        text.extend(self.resume.as_ref().map(|resume| format!("resume: {}\n", resume.cyan())));
        let corpus = self.corpus.as_ref().map(|corpus| format!("; corpus: {corpus}")).unwrap_or_default();
        let sweep = self.sweep.as_ref().map(|sweep| format!("; {sweep}")).unwrap_or_default();
        let mut took = String::new();
        if let Some(times) = self.timer.map(|timer| timer.read()) {
            took = format!("; took {}", real_time(times.real));
            if self.result.plan.cpu_budget_ms.is_some() {
                took += &format!(" ({} of CPU time)", real_time(times.cpu));
            }
        }
        text + &verdict_line("result", self.status(), &(self.totals() + &corpus + &sweep + &took))
    }

    /// Returns the numbers of passed and failed runs, and of distinct failures.
    pub(crate) fn totals(&self) -> String {
        match self.failures().filter(|failure| failure.report.failure.verdict.is_failure()).count() {
            0 => self.counts().to_string(),
            distinct => format!("{}; {}", self.counts(), counted(distinct as u64, "distinct failure")),
        }
    }

    /// Lists what was never tested: as much as fits on one line, or all of it with `--verbose`.
    fn never_tested(&self, detail: SummaryDetail) -> String {
        let mut items = self.result.never_tested();
        // Each story counts its sites.
        items.retain(|item| detail.is_verbose || !item.is_site());
        if items.is_empty() {
            return String::new();
        }
        if detail.is_verbose {
            let lines: String = items.iter().map(|item| line(&item.to_string(), 2)).collect();
            return format!("never tested:\n{lines}");
        }
        // A condition has a line of its own, since it comes with a reason. Those of many stories would fill the screen.
        let has_room = items.iter().filter(|item| item.reason.is_some()).count() <= MAX_CONDITION_LINES;
        let (conditions, items): (Vec<_>, Vec<_>) =
            items.into_iter().partition(|item| has_room && item.reason.is_some());
        let mut text = String::new();
        // The reasons qualify a pass. Next to a failure, they would only distract.
        let has_failed = self.failures().any(|failure| failure.report.failure.verdict.is_failure());
        for item in conditions.into_iter().filter(|_| !has_failed) {
            let described = match (&item.reason, self.stories.len()) {
                (Some(reason), 1) => format!("{}, because {reason}", item.title()),
                _ => item.to_string(),
            };
            text += &line(&format!("never drawn: {described}"), 0);
        }
        if items.is_empty() {
            return text;
        }
        // This is `None` unless every item is an assertion.
        let assertions: Option<Vec<_>> =
            items.iter().map(|item| Some(format!("\"{}\"", item.assertion()?))).collect();
        let (label, names) = match (assertions, self.stories.len()) {
            (Some(assertions), 1) => ("not reached: ", assertions),
            (_, 0 | 1) => ("never tested: ", items.iter().map(|item| item.title()).collect()),
            _ => ("never tested: ", items.iter().map(|item| item.to_string()).collect()),
        };
        text + &line(&first_that_fit(label, &names, WIDTH).replace('\n', " "), 0)
    }

    /// Suggests a line of the `--known` file for each failure that it does not list.
    fn known_lines(&self) -> String {
        let mut lines = String::new();
        for tally in &self.result.stories {
            for report in
                tally.failure_reports().filter(|report| report.known.is_none() && report.rejection.is_none())
            {
                let (Some(runs), Some(id)) = (report.runs, report.failure.listable_id()) else {
                    continue;
                };
                let rate = FailureRate { failed: runs.count, runs: tally.runs };
                lines += &format!("  {id} {rate} {}: REASON\n", printable(&tally.story));
                // The next campaign runs all its seeds, even if this one has stopped at the failure.
                let planned = self.result.plan.seeds.unwrap_or(tally.runs).min(u32::MAX.into());
                lines += &format!("  # {}\n", threshold(rate, planned));
            }
        }
        if !lines.is_empty() {
            lines.insert_str(0, "To accept an open bug, add its line to the --known file:\n");
        }
        lines
    }
}

impl StoryOverview<'_> {
    /// Returns the story's verdict, failures and warnings.
    fn summary(&self, detail: SummaryDetail, lists_checks: bool) -> String {
        let mut text = verdict_line(self.name, self.status(), &self.activity());
        if detail.is_verbose {
            text.extend(self.claim.map(|claim| line(&format!("claim: {claim}"), 2)));
            text.extend(self.details().iter().map(|text| line(text, 2)));
        } else if lists_checks {
            let errors = brief_error_lines(&self.tally.tested);
            text.extend(self.checked().iter().chain(&errors).map(|text| format!("  {}\n", printable(text))));
        }
        text.extend(self.sites().filter(|_| lists_checks || detail.is_verbose).map(|text| line(&text, 2)));
        if !detail.is_verbose {
            text.extend(excuse_lines(&self.tally.tested).map(|text| line(&text, 2)));
        }
        for failure in &self.failures {
            // A failure without runs comes only from the corpus.
            let count = failure.report.runs.map(|runs| format!("{} ×", runs.count));
            text += &failure.summary(count.as_deref().unwrap_or("still fails:"), detail);
            for run in &failure.report.kept {
                text += &format!("    in the corpus: {}\n", printable(run));
            }
        }
        text.extend(self.gone.iter().map(|failure| failure.summary("no longer seen:", detail)));
        text.extend(self.warnings.iter().map(|text| warning(text, 2)));
        text
    }

    /// Counts the runs, and their faults and operations.
    fn activity(&self) -> String {
        let tested = &self.tally.tested;
        let faults = tested.faults.values().sum();
        let answered = tested.before_storm.ok + tested.during_storm.ok + tested.after_storm.ok;
        let actions = tested.actions.values().map(|counts| counts.ok).sum();
        let mut parts = vec![counted(self.tally.runs, "run")];
        for (count, noun) in [(faults, "fault"), (actions, "action"), (answered, "completed operation")] {
            if count > 0 {
                parts.push(counted(count, noun));
            }
        }
        parts.join(", ")
    }

    /// Counts the fault sites, if the runs have reached any.
    fn sites(&self) -> Option<String> {
        let sites = &self.tally.tested.exercised.sites;
        let struck = sites.values().filter(|runs| **runs > 0).count();
        (!sites.is_empty()).then(|| format!("fault sites: {} reached, {struck} struck", sites.len()))
    }

    /// Names as many of the checks that ran as fit on a line, or else quotes the story's claim.
    fn checked(&self) -> Option<String> {
        let checks: Vec<_> = self.tally.tested.checks.keys().cloned().collect();
        if checks.is_empty() {
            let claim = self.claim?;
            return (self.tally.fully_checked_runs() > 0).then(|| format!("checked: \"{claim}\""));
        }
        Some(first_that_fit("checked: ", &checks, WIDTH - 2))
    }
}

impl FailureOverview<'_> {
    fn summary(&self, label: &str, detail: SummaryDetail) -> String {
        let mut text = line(&format!("{label} {}", self.title), 2);
        let strategies = if detail.is_verbose { self.strategies() } else { None };
        text.extend(self.facts.iter().chain(&strategies).map(|fact| line(fact, 4)));
        text.extend(self.finding_line().map(|line| format!("    {}\n", printable(&line))));
        text
    }
}

fn line(text: &str, indent: usize) -> String {
    wrapped(&printable(text), indent) + "\n"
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
        if alone > 0 {
            text += &format!(" ({alone} found by no other schedule)");
        }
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
