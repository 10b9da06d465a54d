//! The word and the numbers that sum up a story or a campaign in every report.

use std::fmt;

use owo_colors::OwoColorize;

use crate::campaign::{CampaignResult, StoryTally};
use crate::outcome::Verdict;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OverallStatus {
    Passed,
    OnlyKnownFailures,
    NotRun,
    /// One of the programs of `exec` has no tests, which is in order if another has.
    NoTests,
    Undecided,
    Incomplete,
    Failed,
    /// The test itself or Stormglass is broken.
    Error,
}

impl OverallStatus {
    pub(super) fn of_story(tally: &StoryTally) -> OverallStatus {
        match tally.verdict() {
            _ if tally.is_untried() => OverallStatus::NotRun,
            Verdict::Holds if !tally.known.is_empty() => OverallStatus::OnlyKnownFailures,
            Verdict::Holds if tally.is_mostly_untested() => OverallStatus::NoTests,
            verdict => verdict.into(),
        }
    }

    pub(super) fn of_campaign(result: &CampaignResult) -> OverallStatus {
        match result.verdict {
            Verdict::Undecided if !result.is_complete() => OverallStatus::Incomplete,
            Verdict::Holds if result.stories.iter().any(|it| !it.known.is_empty()) => {
                OverallStatus::OnlyKnownFailures
            }
            verdict => verdict.into(),
        }
    }

    pub(crate) fn is_pass(self) -> bool {
        matches!(self, OverallStatus::Passed | OverallStatus::OnlyKnownFailures)
    }

    pub(crate) fn is_failure(self) -> bool {
        matches!(self, OverallStatus::Failed | OverallStatus::Error)
    }

    pub(super) fn coloured(self) -> String {
        match self {
            _ if self.is_pass() => self.green().to_string(),
            _ if self.is_failure() => self.red().to_string(),
            _ => self.yellow().to_string(),
        }
    }
}

impl From<Verdict> for OverallStatus {
    fn from(verdict: Verdict) -> OverallStatus {
        match verdict {
            Verdict::Holds => OverallStatus::Passed,
            Verdict::Excused | Verdict::Undecided => OverallStatus::Undecided,
            Verdict::Liveness | Verdict::Safety => OverallStatus::Failed,
            Verdict::Broken => OverallStatus::Error,
        }
    }
}

impl fmt::Display for OverallStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            OverallStatus::Passed => "ok",
            OverallStatus::OnlyKnownFailures => "ok, only known failures",
            OverallStatus::NotRun => "not run",
            OverallStatus::NoTests => "no tests",
            OverallStatus::Undecided => "UNDECIDED",
            OverallStatus::Incomplete => "INCOMPLETE",
            OverallStatus::Failed => "FAILED",
            OverallStatus::Error => "ERROR",
        })
    }
}

/// The numbers of runs, by their verdicts.
#[derive(Clone, Copy, Default)]
pub(crate) struct VerdictCounts {
    pub(crate) runs: u64,
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) inconclusive: u64,
}

impl VerdictCounts {
    pub(crate) fn of(tallies: &[StoryTally]) -> VerdictCounts {
        let mut counts = VerdictCounts::default();
        for tally in tallies {
            counts.runs += tally.runs;
            counts.passed += tally.holds;
            counts.failed += tally.safety_violated + tally.liveness_violated + tally.broken;
            counts.inconclusive += tally.inconclusive;
        }
        counts
    }

    pub(crate) fn undecided(self) -> u64 {
        self.runs.saturating_sub(self.passed + self.failed + self.inconclusive)
    }
}

impl fmt::Display for VerdictCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)?;
        if self.undecided() > 0 {
            write!(f, ", {} undecided", self.undecided())?;
        }
        if self.inconclusive > 0 {
            write!(f, ", {} inconclusive", self.inconclusive)?;
        }
        Ok(())
    }
}
