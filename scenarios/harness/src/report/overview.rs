//! The overview of a campaign, from which the terminal, Markdown and HTML are rendered.

use std::cmp::Reverse;
use std::path::Path;

use serde::Serialize;
use stormglass_checker::Sort;

use super::summary::{acceptance, threshold};
use super::tested::{coverage_lines, tested_lines};
use super::title;
use crate::campaign::{CampaignResult, FailureReport, StoryTally, is_same_story};
use crate::outcome::{Tolerance, Verdict};

pub(crate) struct Overview<'a> {
    pub(crate) result: &'a CampaignResult,
    pub(crate) stories: Vec<StoryOverview<'a>>,
}

pub(crate) struct StoryOverview<'a> {
    pub(crate) tally: &'a StoryTally,
    pub(crate) verdict: String,
    /// What its runs have tested, a line for each subject.
    pub(crate) tested: Vec<String>,
    /// The most frequent first, and known ones last.
    pub(crate) failures: Vec<FailureOverview<'a>>,
    /// The failures of the earlier campaign that this one does not have.
    pub(crate) gone: Vec<FailureOverview<'a>>,
}

pub(crate) struct FailureOverview<'a> {
    pub(crate) report: FailureReport<'a>,
    pub(crate) title: String,
    /// `None` without an earlier campaign.
    pub(crate) status: Option<Status>,
    /// Lines with its id, rate and best finding, and with what else is known about it.
    pub(crate) facts: Vec<String>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    New,
    Ongoing,
    #[serde(rename = "no longer seen")]
    Gone,
}

impl<'a> Overview<'a> {
    /// `folder` has the findings of `result`.
    pub(crate) fn new(
        result: &'a CampaignResult,
        folder: &Path,
        earlier: Option<&'a CampaignResult>,
    ) -> Overview<'a> {
        let story = |tally| {
            let mut story = StoryOverview::new(tally, folder);
            if let Some(earlier) = earlier {
                story.compare(earlier.stories.iter().find(|it| is_same_story(&it.story, &story.tally.story)));
            }
            story
        };
        Overview { result, stories: result.stories.iter().map(story).collect() }
    }
}

impl<'a> StoryOverview<'a> {
    fn new(tally: &'a StoryTally, folder: &Path) -> StoryOverview<'a> {
        let mut reports = Vec::from_iter(tally.failure_reports());
        reports.order_by_key(|it| (it.known.is_some(), Reverse(it.runs.map(|runs| runs.count))));
        let tested = if tally.runs > 0 {
            coverage_lines(tally) + &tested_lines(&tally.tested, tally.runs)
        } else {
            String::new()
        };
        StoryOverview {
            tally,
            verdict: match tally.verdict() {
                _ if tally.is_untried() => "not run".to_owned(),
                Verdict::Holds if !tally.known.is_empty() => "only known failures".to_owned(),
                verdict => verdict.to_string(),
            },
            tested: tested.lines().map(|line| line.trim_start().to_owned()).collect(),
            failures: reports.into_iter().map(|it| FailureOverview::new(it, tally, folder)).collect(),
            gone: Vec::new(),
        }
    }

    fn compare(&mut self, earlier: Option<&'a StoryTally>) {
        let reports = Vec::from_iter(earlier.into_iter().flat_map(StoryTally::failure_reports));
        let runs = earlier.map_or(0, |it| it.runs);
        let recurs = |then: &FailureReport<'_>, now: &FailureOverview<'_>| {
            then.failure.recurs_as(now.report.failure, Tolerance::OtherBuild)
        };
        for failure in &mut self.failures {
            let (status, fact) = match reports.iter().find(|then| recurs(then, failure)) {
                Some(then) => (Status::Ongoing, format!("ongoing: earlier in {}", rate(then, runs))),
                None if runs == 0 => {
                    (Status::New, "new: the earlier campaign did not run this story".to_owned())
                }
                None => (Status::New, format!("new: in none of the {runs} earlier runs")),
            };
            failure.status = Some(status);
            failure.facts.push(fact);
        }
        if self.tally.tested_runs() == 0 {
            let untested =
                |it: &FailureReport<'_>| format!("not tested again: {}", title(it.failure, it.outcome));
            self.tested.extend(
                reports
                    .iter()
                    .filter(|then| !self.failures.iter().any(|now| recurs(then, now)))
                    .map(untested),
            );
            return;
        }
        for report in reports.into_iter().filter(|then| !self.failures.iter().any(|now| recurs(then, now))) {
            let mut fact = format!("id {}, earlier in {}", report.failure.identity.id(), rate(&report, runs));
            if let Some(group) = report.runs {
                let tested = self.tally.tested_runs();
                let chance = 100.0 * (1.0 - group.count as f64 / runs as f64).powf(tested as f64);
                fact.push_str(&format!("; at that rate, the {tested} runs that tested something miss it with a chance of {chance:.0} %"));
            }
            let title = title(report.failure, report.outcome);
            self.gone.push(FailureOverview { report, title, status: Some(Status::Gone), facts: vec![fact] });
        }
    }
}

impl<'a> FailureOverview<'a> {
    fn new(report: FailureReport<'a>, tally: &StoryTally, folder: &Path) -> FailureOverview<'a> {
        let mut facts = vec![format!("id {}", report.failure.identity.id())];
        if let Some(runs) = report.runs {
            facts[0].push_str(&format!(", {}", rate(&report, tally.runs)));
            facts[0].extend(
                runs.findings
                    .first()
                    .map(|best| format!(", best finding {}", folder.join(&best.file).display())),
            );
            let strategies =
                Vec::from_iter(runs.strategies.iter().map(|(name, count)| format!("{name} ({count})")));
            facts.extend((!strategies.is_empty()).then(|| format!("found by {}", strategies.join(", "))));
        }
        facts.extend(acceptance(&report));
        facts.extend(report.known_rate.map(|rate| threshold(rate, tally.runs)));
        FailureOverview { title: title(report.failure, report.outcome), report, status: None, facts }
    }
}

fn rate(report: &FailureReport<'_>, runs: u64) -> String {
    report.runs.map_or_else(|| "the corpus".to_owned(), |group| format!("{} of {runs} runs", group.count))
}
