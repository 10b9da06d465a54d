//! The word and the numbers that sum up a story or a campaign in every report.

use std::fmt;

use owo_colors::OwoColorize;

use crate::campaign::{CampaignResult, StoryTally};
use crate::outcome::Verdict;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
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

impl Standing {
    pub(super) fn of_story(tally: &StoryTally) -> Standing {
        match tally.verdict() {
            _ if tally.is_untried() => Standing::NotRun,
            Verdict::Holds if !tally.known.is_empty() => Standing::OnlyKnownFailures,
            Verdict::Holds if tally.is_mostly_untested() => Standing::NoTests,
            verdict => verdict.into(),
        }
    }

    pub(super) fn of_campaign(result: &CampaignResult) -> Standing {
        match result.verdict {
            Verdict::Undecided if !result.is_complete() => Standing::Incomplete,
            Verdict::Holds if result.stories.iter().any(|it| !it.known.is_empty()) => {
                Standing::OnlyKnownFailures
            }
            verdict => verdict.into(),
        }
    }

    pub(crate) fn is_pass(self) -> bool {
        matches!(self, Standing::Passed | Standing::OnlyKnownFailures)
    }

    pub(crate) fn is_failure(self) -> bool {
        matches!(self, Standing::Failed | Standing::Error)
    }

    pub(super) fn coloured(self) -> String {
        match self {
            _ if self.is_pass() => self.green().to_string(),
            _ if self.is_failure() => self.red().to_string(),
            _ => self.yellow().to_string(),
        }
    }
}

impl From<Verdict> for Standing {
    fn from(verdict: Verdict) -> Standing {
        match verdict {
            Verdict::Holds => Standing::Passed,
            Verdict::Excused | Verdict::Undecided => Standing::Undecided,
            Verdict::Liveness | Verdict::Safety => Standing::Failed,
            Verdict::Broken => Standing::Error,
        }
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Standing::Passed => "ok",
            Standing::OnlyKnownFailures => "ok, only known failures",
            Standing::NotRun => "not run",
            Standing::NoTests => "no tests",
            Standing::Undecided => "UNDECIDED",
            Standing::Incomplete => "INCOMPLETE",
            Standing::Failed => "FAILED",
            Standing::Error => "ERROR",
        })
    }
}

/// The numbers of runs, by their verdicts.
#[derive(Clone, Copy, Default)]
pub(crate) struct Counts {
    pub(crate) runs: u64,
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) inconclusive: u64,
}

impl Counts {
    pub(crate) fn of(tallies: &[StoryTally]) -> Counts {
        let mut counts = Counts::default();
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

impl fmt::Display for Counts {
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
