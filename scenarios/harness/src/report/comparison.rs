//! Compares the failures of a campaign with those of an earlier one, for `--compare`.

use super::overview::{FailureChange, rate};
use super::{FailureOverview, Overview, StoryOverview, title};
use crate::campaign::{CampaignResult, FailureReport, StoryTally, is_same_story};
use crate::outcome::{Remark, Tolerance};
use crate::support::counted;

impl<'a> Overview<'a> {
    pub(crate) fn compare(&mut self, earlier: &'a CampaignResult) {
        for story in &mut self.stories {
            let tally = earlier.stories.iter().find(|tally| is_same_story(&tally.story, &story.tally.story));
            story.compare(tally);
        }
    }
}

impl<'a> StoryOverview<'a> {
    /// Marks each failure as new or ongoing, and lists those that only the `earlier` campaign had.
    fn compare(&mut self, earlier: Option<&'a StoryTally>) {
        let mut reports = earlier.into_iter().flat_map(StoryTally::failure_reports).collect::<Vec<_>>();
        let runs = earlier.map_or(0, |tally| tally.runs);
        // The code may have changed between the campaigns, so the match allows for moved source lines.
        let recurs = |then: &FailureReport<'_>, now: &FailureOverview<'_>| {
            then.failure.recurs_as(now.report.failure, Tolerance::OtherBuild)
        };
        for failure in &mut self.failures {
            let then = reports.iter().find(|then| recurs(then, failure));
            failure.change = Some(if then.is_some() { FailureChange::Ongoing } else { FailureChange::New });
            failure.facts.push(match then {
                Some(then) => format!("ongoing: earlier in {}", rate(then, runs)),
                None if runs == 0 => "new: the earlier campaign did not run this story".to_owned(),
                None => format!("new: in none of the {runs} earlier runs"),
            });
        }
        reports.retain(|then| !self.failures.iter().any(|now| recurs(then, now)));
        for report in reports {
            self.add_gone(report, runs);
        }
    }

    /// Adds a failure that only the earlier campaign has. Only runs that reached all checks show that it is gone.
    fn add_gone(&mut self, report: FailureReport<'a>, earlier_runs: u64) {
        let runs = self.tally.fully_checked_runs();
        if runs == 0 {
            let title = title(report.failure, report.outcome);
            self.warnings.push(Remark::NotTestedAgain { title: &title }.to_string());
            return;
        }
        let mut facts =
            vec![format!("id {}, earlier in {}", report.failure.id(), rate(&report, earlier_runs))];
        // A failure that only the corpus had has no rate.
        if let Some(group) = report.runs {
            let chance = 100.0 * (1.0 - group.count as f64 / earlier_runs as f64).powf(runs as f64);
            let chance = if chance < 1.0 { "below 1".to_owned() } else { format!("{chance:.0}") };
            let checked = format!("{} reached all checks", counted(runs, "run"));
            facts.push(format!("{checked}; at that rate, the chance of missing it is {chance} %"));
        }
        let failure = FailureOverview::new(report, earlier_runs, None);
        self.gone.push(FailureOverview { change: Some(FailureChange::Gone), facts, ..failure });
    }
}
