//! Sums up a story or a campaign as one status, such as passed or failed, with the number of runs for each verdict.

use std::fmt;

use owo_colors::OwoColorize;

use crate::campaign::{CampaignResult, StoryTally};
use crate::outcome::Verdict;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OverallStatus {
    Passed,
    OnlyKnownFailures,
    NotRun,
    /// One of the programs of `exec` has no tests, which is acceptable if another program has some.
    NoTests,
    Undecided,
    Incomplete,
    Failed,
    /// The test itself or Stormglass is broken.
    Error,
}

impl OverallStatus {
    pub(super) fn of_story(tally: &StoryTally) -> Self {
        match tally.verdict() {
            _ if tally.is_untried() => Self::NotRun,
            Verdict::Holds if !tally.known.is_empty() => Self::OnlyKnownFailures,
            Verdict::Holds if tally.is_mostly_untested() => Self::NoTests,
            verdict => verdict.into(),
        }
    }

    pub(super) fn of_campaign(result: &CampaignResult) -> Self {
        match result.verdict {
            Verdict::Undecided if !result.is_complete() => Self::Incomplete,
            Verdict::Holds if result.stories.iter().any(|tally| !tally.known.is_empty()) => {
                Self::OnlyKnownFailures
            }
            verdict => verdict.into(),
        }
    }

    pub(crate) fn is_pass(self) -> bool {
        matches!(self, Self::Passed | Self::OnlyKnownFailures)
    }

    pub(crate) fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Error)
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
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Holds => Self::Passed,
            // `Excused` means inconclusive: the faults exceeded what the protocol tolerates.
            Verdict::Excused | Verdict::Undecided => Self::Undecided,
            Verdict::Liveness | Verdict::Safety => Self::Failed,
            Verdict::Broken => Self::Error,
        }
    }
}

impl fmt::Display for OverallStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Passed => "ok",
            Self::OnlyKnownFailures => "ok, only known failures",
            Self::NotRun => "not run",
            Self::NoTests => "no tests",
            Self::Undecided => "UNDECIDED",
            Self::Incomplete => "INCOMPLETE",
            Self::Failed => "FAILED",
            Self::Error => "ERROR",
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
    pub(crate) fn of(tallies: &[StoryTally]) -> Self {
        let mut counts = Self::default();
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
