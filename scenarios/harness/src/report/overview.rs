//! The overview of a campaign, from which the terminal text, Markdown, JUnit and HTML are rendered.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use serde::Serialize;
use stormglass_checker::Sort;

use super::status::{OverallStatus, VerdictCounts};
use super::{command, tested, title};
use crate::campaign::{
    CampaignPlan, CampaignResult, FailureRate, FailureReport, Rejection, Shard, StoryTally, Timer,
};
use crate::outcome::{Remark, Verdict, pinning_options};
use crate::story::StoryDefinition;
use crate::support::{counted, shell_word};

/// The number of characters after which a list of seeds ends.
const SEEDS_WIDTH: usize = 36;

/// A campaign's result, with the sentences and commands that all output formats share.
pub(crate) struct Overview<'a> {
    pub(crate) result: &'a CampaignResult,
    pub(crate) stories: Vec<StoryOverview<'a>>,
    /// The clock of the campaign, unless it was merged. It keeps running while reports are written.
    pub(crate) timer: Option<Timer>,
    /// The warnings about no particular story, which change no verdict.
    pub(crate) warnings: Vec<String>,
    /// The result of replaying the corpus of saved findings, if it is short enough for the last line.
    pub(crate) corpus: Option<String>,
    /// How many of its sites a sweep has tried.
    pub(crate) sweep: Option<String>,
    /// The command that continues the campaign, if it has ended early.
    pub(crate) resume: Option<String>,
    /// The `rehearse` command to suggest if a test does not work even without faults.
    pub(crate) rehearse: Option<String>,
}

pub(crate) struct StoryOverview<'a> {
    pub(crate) name: &'a str,
    pub(crate) claim: Option<&'a str>,
    pub(crate) tally: &'a StoryTally,
    /// The distinct failures, the most frequent first. Those that the user has listed as known come last.
    pub(crate) failures: Vec<FailureOverview<'a>>,
    /// The failures that only the earlier campaign, given by `--compare`, has.
    pub(crate) gone: Vec<FailureOverview<'a>>,
    /// The warnings, beginning with those that make the story undecided.
    pub(crate) warnings: Vec<String>,
}

pub(crate) struct FailureOverview<'a> {
    pub(crate) report: FailureReport<'a>,
    pub(crate) title: String,
    /// How the failure compares with an earlier campaign, or `None` without `--compare`.
    pub(crate) change: Option<FailureChange>,
    /// Lines with its id, rate and seeds, and with what else is known about it.
    pub(crate) facts: Vec<String>,
    /// The saved run that is easiest to debug.
    pub(crate) finding: Option<PathBuf>,
    /// The commands that replay the failure. The first replays `report.outcome`, and the others findings of the corpus.
    pub(crate) replays: Vec<String>,
    /// The command with which to investigate it.
    pub(crate) next: Option<String>,
}

impl<'a> Overview<'a> {
    /// `findings` is the folder with the findings of `result`, if they are on the host.
    pub(crate) fn new(
        result: &'a CampaignResult,
        stories: &'a [StoryDefinition],
        findings: Option<&Path>,
    ) -> Overview<'a> {
        let story = |tally: &'a StoryTally| StoryOverview {
            claim: stories
                .iter()
                .find(|story| story.name() == tally.story)
                .and_then(StoryDefinition::stated_claim),
            ..StoryOverview::new(tally, findings)
        };
        let stories = result.stories.iter().map(story).collect();
        let unready = result.stories.iter().find(|tally| tally.needs_rehearsal());
        // The suggested command repeats the options that fixed the campaign's settings.
        let pins = pinning_options(&result.plan.settings);
        let rehearse = unready.map(|tally| command(&format!("rehearse {}{pins}", shell_word(&tally.story))));
        let warnings = result.notices().collect();
        Overview { result, stories, warnings, rehearse, timer: None, corpus: None, sweep: None, resume: None }
    }

    pub(crate) fn status(&self) -> OverallStatus {
        OverallStatus::of_campaign(self.result)
    }

    pub(crate) fn counts(&self) -> VerdictCounts {
        VerdictCounts::of(&self.result.stories)
    }

    pub(crate) fn failures(&self) -> impl Iterator<Item = &FailureOverview<'a>> {
        self.stories.iter().flat_map(|story| &story.failures)
    }

    /// Returns the reasons why the campaign cannot pass, whatever its runs have shown.
    pub(crate) fn obstacles(&self) -> Vec<String> {
        let result = self.result;
        let mut lines = Vec::new();
        if !result.missing.is_empty() {
            let missing: Vec<_> = result.missing.iter().map(Shard::to_string).collect();
            lines.push(format!("parts are missing: {}", missing.join(", ")));
        }
        for (shard, done) in &result.unfinished {
            let runs = match (CampaignPlan { shard: Some(*shard), ..result.plan.clone() }).total() {
                Some(total) => format!("{done} of {}", counted(total, "run")),
                None => counted(*done, "run"),
            };
            lines.push(match &result.incomplete {
                Some(why) => format!("the campaign is incomplete after {runs}: {why}"),
                None => format!("part {shard} has not finished: {runs}"),
            });
        }
        if result.is_nondeterministic {
            lines.push("one seed gave two different runs, so failures may not replay".to_owned());
        }
        lines
    }

    /// Describes the seeds of each story: `0 to 9`, or `from 0` if some of them have not run here.
    pub(crate) fn seeds(&self) -> String {
        let CampaignResult { plan, stories, .. } = self.result;
        let count = plan.seeds.filter(|count| *count > 0 && stories.iter().all(|tally| tally.runs == *count));
        match count.and_then(|count| plan.from.checked_add(count - 1)) {
            Some(last) => format!("{} to {last}", plan.from),
            None => format!("from {}", plan.from),
        }
    }
}

impl<'a> StoryOverview<'a> {
    pub(crate) fn new(tally: &'a StoryTally, findings: Option<&Path>) -> StoryOverview<'a> {
        let mut reports: Vec<_> = tally.failure_reports().collect();
        reports.order_by_key(|report| (report.known.is_some(), Reverse(report.runs.map(|runs| runs.count))));
        let mut warnings = tally.warnings.clone();
        warnings.extend(tally.untested_lines().into_iter().filter(|line| !tally.warnings.contains(line)));
        if let Some(warning) = reports.iter().find_map(|report| super::dominant::warning(report, tally)) {
            warnings.push(warning);
        } else if tally.ended_early > 0 && !tally.known.is_empty() {
            let runs = counted(tally.ended_early, "run");
            warnings.push(Remark::EndedAtKnownFailure { runs: &runs }.to_string());
        }
        warnings.extend(tally.rehearsal_warnings());
        warnings.extend(tested::warnings(&tally.tested, tally.runs));
        let failure = |report| FailureOverview::new(report, tally.runs, findings);
        let failures = reports.into_iter().map(failure).collect();
        StoryOverview { name: &tally.story, claim: None, tally, failures, gone: Vec::new(), warnings }
    }

    pub(crate) fn status(&self) -> OverallStatus {
        OverallStatus::of_story(self.tally)
    }

    pub(crate) fn counts(&self) -> VerdictCounts {
        VerdictCounts::of(std::slice::from_ref(self.tally))
    }

    /// Returns what the runs have tested, a line for each subject.
    pub(crate) fn details(&self) -> Vec<String> {
        if self.tally.runs == 0 {
            return Vec::new();
        }
        [tested::detail_lines(&self.tally.tested), tested::campaign_lines(self.tally)].concat()
    }
}

impl<'a> FailureOverview<'a> {
    /// Describes a failure that some of a story's `runs` runs had. `findings` is the folder of the saved runs.
    pub(super) fn new(
        mut report: FailureReport<'a>,
        runs: u64,
        findings: Option<&Path>,
    ) -> FailureOverview<'a> {
        let mut facts = vec![format!("id {}, in {}", report.failure.id(), rate(&report, runs))];
        facts[0].extend(report.runs.map(|group| seed_list(&group.seeds, group.count)));
        facts.extend(acceptance(&report));
        facts.extend(report.failure.advice_on_id());
        facts.extend(report.known_rate.map(|rate| threshold(rate, runs)));
        let samples = report.runs.into_iter().flat_map(|group| &group.findings);
        // A full disk may have kept a finding from being saved.
        let files = samples.filter_map(|sample| Some((sample.seed, findings?.join(&sample.file))));
        let files = Vec::from_iter(files.filter(|(_, path)| path.is_file()));
        // The seed alone replays the first failure of its run, so a later one needs its finding.
        if !report.outcome.main_failures().contains(&report.failure)
            && let Some((_, path)) = files.iter().find(|(seed, _)| *seed == report.outcome.seed)
        {
            report.replay = shell_word(&path.to_string_lossy());
        }
        let finding = files.into_iter().next().map(|(_, path)| path);
        let saved = finding.as_ref().map(|path| shell_word(&path.to_string_lossy()));
        let best = saved.as_ref().unwrap_or(&report.replay);
        // `report.runs` is `None` if only the corpus has the failure.
        let next = match report.failure.verdict {
            Verdict::Safety | Verdict::Liveness if report.runs.is_some() => format!("shrink {best}"),
            _ => format!("replay {best} --logs"),
        };
        // `report.kept` has the `replay` arguments of the corpus's findings with this failure.
        let kept = report.kept.iter().copied().filter(|kept| *kept != report.replay);
        let replays = [report.replay.as_str()].into_iter().chain(kept);
        FailureOverview {
            title: title(report.failure, report.outcome),
            change: None,
            facts,
            finding,
            replays: replays.map(|run| command(&format!("replay {run}"))).collect(),
            next: Some(command(&next)),
            report,
        }
    }

    pub(crate) fn is_known(&self) -> bool {
        self.report.known.is_some()
    }

    /// Names the fault strategies of the runs that had the failure.
    pub(super) fn strategies(&self) -> Option<String> {
        let strategies = self.report.runs?.strategies.iter();
        let names: Vec<_> = strategies.map(|(name, count)| format!("{name} ({count})")).collect();
        (!names.is_empty()).then(|| format!("fault strategies: {}", names.join(", ")))
    }

    pub(super) fn finding_line(&self) -> Option<String> {
        self.finding.as_ref().map(|path| format!("saved as {}", path.display()))
    }

    /// Returns the facts for a report that shows one run of the failure, with the settings of that run.
    pub(crate) fn report_facts(&self) -> Vec<String> {
        let run = self.report.outcome;
        let mut facts = self.facts.clone();
        if !run.settings.is_empty() {
            let settings: Vec<_> =
                run.settings.iter().map(|(name, value)| format!("{name} = {value}")).collect();
            facts.push(format!("settings of this run: {}", settings.join(", ")));
        }
        facts.extend(super::text::conditions(run).into_iter().chain(self.finding_line()));
        facts
    }
}

/// Says where a failure occurred: in `3 of 100 runs`, or only in `the corpus`.
pub(super) fn rate(report: &FailureReport<'_>, runs: u64) -> String {
    match report.runs {
        Some(group) => format!("{} of {}", group.count, counted(runs, "run")),
        None => "the corpus".to_owned(),
    }
}

/// Lists the lowest of `count` seeds.
fn seed_list(seeds: &[u64], count: u64) -> String {
    let mut shown = Vec::new();
    for seed in seeds {
        shown.push(seed.to_string());
        if shown.join(", ").len() > SEEDS_WIDTH {
            shown.pop();
            break;
        }
    }
    let more = if (shown.len() as u64) < count { ", …" } else { "" };
    format!(" ({} {}{more})", if count == 1 { "seed" } else { "seeds" }, shown.join(", "))
}

/// Says how many failures in `runs` runs exceed the accepted rate of a known failure, and so fail the campaign.
pub(super) fn threshold(rate: FailureRate, runs: u64) -> String {
    match rate.rejected_from(runs) {
        Some(count) => {
            format!("with the rate {rate}, a campaign fails at {count} or more failures in {runs} runs")
        }
        None if rate.failed == rate.runs => format!("the rate {rate} accepts any number of failures"),
        None => format!(
            "the rate {rate} accepts any number of failures in {}; measure it with more seeds",
            counted(runs, "run")
        ),
    }
}

/// Says what the file of known failures means for a failure that it lists.
fn acceptance(failure: &FailureReport<'_>) -> Option<String> {
    Some(match failure.rejection {
        None => format!("known: {}", failure.known?),
        Some(Rejection::AboveRate(rate)) => {
            format!("listed as known, but clearly more frequent than {rate}: another bug may have the same symptom")
        }
        Some(Rejection::Regression) => {
            "listed as known, but the corpus has it as a fixed bug; if it is open, take its finding out of the corpus".to_owned()
        }
    })
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FailureChange {
    New,
    Ongoing,
    #[serde(rename = "no longer seen")]
    Gone,
}
