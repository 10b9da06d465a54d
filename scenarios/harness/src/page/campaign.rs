//! Builds a campaign's HTML report: the result of each story, links to the reports of its distinct
//! failures, and what was tested.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::html;
use crate::campaign::FailureReport;
use crate::outcome::{ActionCounts, Identity, Operations};
use crate::report::{self, FailureOverview, Overview, Status, StoryOverview};
use crate::story::Story;
use crate::support::units::{pace, span};

/// The input for a campaign's HTML overview, which links to the reports of its failures.
pub(crate) struct CampaignPage<'a> {
    pub(crate) overview: &'a Overview<'a>,
    pub(crate) stories: &'a [Story],
    /// Real time of the whole campaign, if it is known.
    pub(crate) took: Option<Duration>,
    /// Maps a failure's `replay` arguments to the file name of its HTML report.
    pub(crate) page_of: &'a dyn Fn(&FailureReport<'_>) -> Option<String>,
}

#[derive(Serialize)]
struct Data<'a> {
    verdict: String,
    failed: bool,
    title: String,
    about: String,
    /// Shards of the campaign that are missing or not finished.
    open_parts: Vec<String>,
    stories: Vec<StoryData<'a>>,
    unreached: &'a [String],
}

#[derive(Serialize)]
struct StoryData<'a> {
    name: &'a str,
    claim: Option<&'a str>,
    verdict: String,
    runs: u64,
    tested: u64,
    failed: u64,
    undecided: u64,
    inconclusive: u64,
    recovered: Option<String>,
    failures: Vec<FailureData<'a>>,
    gone: Vec<FailureData<'a>>,
    /// What the runs have tested, a line for each subject.
    coverage: &'a [String],
    faults: &'a BTreeMap<String, u64>,
    servers: &'a BTreeMap<String, Operations>,
    actions: &'a BTreeMap<String, ActionCounts>,
    warnings: &'a [String],
    /// Pairs of an event and the number of times that it occurred.
    seen: Vec<(&'a str, u64)>,
}

#[derive(Serialize)]
struct FailureData<'a> {
    status: Option<Status>,
    facts: &'a [String],
    headline: String,
    witness: String,
    replay: String,
    page: Option<String>,
}

impl CampaignPage<'_> {
    /// Returns the HTML.
    pub(crate) fn html(&self) -> String {
        let result = self.overview.result;
        let runs: u64 = result.stories.iter().map(|tally| tally.runs).sum();
        let failures: usize = result.stories.iter().map(|tally| tally.failure_reports().count()).sum();
        let simulated =
            result.stories.iter().fold(0, |sum: u64, tally| sum.saturating_add(tally.simulated_ns));
        let mut about = vec![format!("{} simulated", span(Duration::from_nanos(simulated)))];
        about.extend(self.took.map(|took| {
            format!("{}, seeds: {}", span(took), pace(runs as f64 / took.as_secs_f64().max(1e-9)))
        }));
        if self.took.is_none() && result.cpu_ms > 0 {
            let cpu = Duration::from_millis(result.cpu_ms);
            let rate = runs as f64 / cpu.as_secs_f64();
            about.push(format!("{} of CPU time, seeds: {}", span(cpu), pace(rate)));
        }
        about.push(format!("seeds from {}", result.plan.from));
        about.extend(result.plan.shard.map(|shard| format!("shard {shard} of the campaign")));
        about.extend(result.plan.bug.as_ref().map(|bug| format!("planted bug {bug}")));
        about.push(format!("Stormglass {}", result.plan.stormglass));
        let named =
            |count: usize, one: &str, many: &str| format!("{count} {}", if count == 1 { one } else { many });
        let failures = named(failures, "distinct failure", "distinct failures");
        let stories = named(result.stories.len(), "story", "stories");
        let data = Data {
            verdict: result.verdict.to_string().to_uppercase(),
            failed: result.verdict.is_failure(),
            title: format!("{failures} in {runs} runs of {stories}"),
            about: about.join(" · "),
            open_parts: report::open_parts(result).into_iter().chain(result.notices()).collect(),
            stories: self.overview.stories.iter().map(|story| self.story(story)).collect(),
            unreached: &result.unreached,
        };
        html::page("Stormglass campaign", &data, html::Kind::Campaign)
    }

    fn story<'a>(&'a self, story: &'a StoryOverview<'a>) -> StoryData<'a> {
        let tally = story.tally;
        let failure = |FailureOverview { report: failure, title, status, facts }: &'a FailureOverview<'a>| {
            FailureData {
                status: *status,
                facts,
                headline: match failure.failure.identity {
                    Identity::Check { .. } => report::headline(&failure.outcome.focused_on(failure.failure)),
                    _ => title.clone(),
                },
                witness: report::witness(&failure.failure.violation).join("\n"),
                page: (self.page_of)(failure),
                replay: report::command(&format!("replay {}", failure.replay)),
            }
        };
        let slowest = Duration::from_nanos(tally.slowest_convergence_ns);
        StoryData {
            name: &tally.story,
            claim: self.stories.iter().find(|story| story.name() == tally.story).map(Story::claim),
            verdict: story.verdict.clone(),
            runs: tally.runs,
            tested: tally.tested_runs(),
            failed: tally.safety_violated + tally.liveness_violated + tally.broken,
            undecided: tally.undecided,
            inconclusive: tally.inconclusive,
            recovered: (!slowest.is_zero()).then(|| span(slowest)),
            failures: story.failures.iter().map(failure).collect(),
            gone: story.gone.iter().map(failure).collect(),
            coverage: &story.tested,
            faults: &tally.tested.faults,
            servers: &tally.tested.servers,
            actions: &tally.tested.actions,
            warnings: &tally.warnings,
            seen: tally.seen.iter().map(|(event, times)| (event.as_str(), *times)).collect(),
        }
    }
}
