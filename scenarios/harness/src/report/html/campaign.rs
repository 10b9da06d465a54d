//! Builds a campaign's HTML report: the result of each story, links to its distinct failures, and what was tested.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::document;
use crate::campaign::FailureReport;
use crate::campaign::result::never_tested;
use crate::outcome::{ActionCounts, FailureSignature, Operations};
use crate::report::{self, FailureChange, FailureOverview, Overview, StoryOverview};
use crate::run::source_coverage::SourceCoverage;
use crate::support::real_time;

/// The input for a campaign's HTML overview, which links to the reports of its failures.
pub(crate) struct CampaignPage<'a> {
    pub(crate) overview: &'a Overview<'a>,
    /// Returns the file name of a failure's HTML report, if it has one.
    pub(crate) page_of: &'a dyn Fn(&FailureReport<'_>) -> Option<String>,
}

#[derive(Serialize)]
struct CampaignView<'a> {
    verdict: String,
    failed: bool,
    passed: bool,
    title: String,
    about: String,
    /// What keeps the campaign from passing, and the warnings about no particular story.
    open_parts: Vec<String>,
    stories: Vec<StoryData<'a>>,
    never_tested: Vec<never_tested::UntestedItem>,
    source_coverage: Option<String>,
}

#[derive(Serialize)]
struct StoryData<'a> {
    name: &'a str,
    claim: Option<&'a str>,
    verdict: String,
    /// The CSS class of the verdict.
    look: &'static str,
    runs: u64,
    passed: u64,
    failed: u64,
    undecided: u64,
    inconclusive: u64,
    failures: Vec<FailureData>,
    /// The failures that only an earlier campaign had.
    gone: Vec<FailureData>,
    /// What the runs have tested, a line for each subject.
    coverage: Vec<String>,
    faults: &'a BTreeMap<String, u64>,
    servers: &'a BTreeMap<String, Operations>,
    actions: &'a BTreeMap<String, ActionCounts>,
    warnings: &'a [String],
    /// Pairs of an event and the number of times that it occurred.
    seen: Vec<(&'a str, u64)>,
}

#[derive(Serialize)]
struct FailureData {
    status: Option<FailureChange>,
    facts: Vec<String>,
    headline: String,
    witness: String,
    replay: String,
    page: Option<String>,
}

impl CampaignPage<'_> {
    pub(crate) fn html(&self) -> String {
        let overview = self.overview;
        let result = overview.result;
        let mut about = vec![format!("seeds {}", overview.seeds())];
        let took = overview.timer.map(|timer| timer.read());
        let cpu = took.map_or(Duration::from_millis(result.cpu_ms), |took| took.cpu);
        about.extend(took.map(|took| format!("took {}", real_time(took.real))));
        if !cpu.is_zero() {
            about.push(format!("{} of CPU time", real_time(cpu)));
        }
        about.extend(result.plan.shard.map(|shard| format!("part {shard} of the campaign")));
        about.extend(result.plan.bug.as_ref().map(|bug| format!("planted bug {bug}")));
        about.push(format!("Stormglass {}", result.plan.stormglass));
        let data = CampaignView {
            verdict: overview.status().to_string().to_uppercase(),
            failed: result.verdict.is_failure(),
            passed: overview.status().is_pass(),
            title: overview.totals(),
            about: about.join(" · "),
            open_parts: [overview.obstacles(), overview.warnings.clone()].concat(),
            stories: self.overview.stories.iter().map(|story| self.story(story)).collect(),
            never_tested: result.never_tested(),
            source_coverage: result.coverage.as_ref().map(SourceCoverage::summary),
        };
        document::page("Stormglass campaign", &data, document::ReportKind::Campaign)
    }

    fn failure(&self, overview: &FailureOverview<'_>) -> FailureData {
        let FailureReport { failure, outcome, .. } = overview.report;
        FailureData {
            status: overview.change,
            facts: overview.report_facts(),
            headline: match failure.identity {
                FailureSignature::Check { .. } | FailureSignature::Rule { .. } => {
                    report::headline(&outcome.focused_on(failure))
                }
                _ => overview.title.clone(),
            },
            witness: report::witness(&failure.violation).join("\n"),
            page: (self.page_of)(&overview.report),
            replay: overview.replays[0].clone(),
        }
    }

    fn story<'a>(&'a self, story: &'a StoryOverview<'a>) -> StoryData<'a> {
        let tally = story.tally;
        let counts = story.counts();
        StoryData {
            name: story.name,
            claim: story.claim,
            verdict: story.status().to_string(),
            look: match story.status() {
                status if status.is_pass() => "good",
                status if status.is_failure() => "bad",
                _ => "unsure",
            },
            runs: counts.runs,
            passed: counts.passed,
            failed: counts.failed,
            undecided: counts.undecided(),
            inconclusive: counts.inconclusive,
            failures: story.failures.iter().map(|failure| self.failure(failure)).collect(),
            gone: story.gone.iter().map(|failure| self.failure(failure)).collect(),
            coverage: story.details(),
            faults: &tally.tested.faults,
            servers: &tally.tested.servers,
            actions: &tally.tested.actions,
            warnings: &story.warnings,
            seen: tally.seen.iter().map(|(event, times)| (event.as_str(), *times)).collect(),
        }
    }
}
