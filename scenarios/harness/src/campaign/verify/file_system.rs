//! Checks whether a failure found with the POSIX or XFS model also occurs with the ext4 model.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use stormglass_sim::fs::FileSystem;

use super::{Reproduction, SimilarRuns, try_until};
use crate::campaign::{SavedRun, TimeBudget, Workers};
use crate::outcome::{Tolerance, Verdict};
use crate::support::CommandError;

/// The timeout for the ext4 check. Runs that have already started still finish.
const MAX_TIME: Duration = Duration::from_secs(30);

/// The minimum number of runs that must pass on ext4, where the failure may be rarer than with the other model.
const MIN_TRIES: u64 = 20;

/// The result of trying a finding under the ext4 model.
#[derive(Serialize)]
#[serde(rename_all = "snake_case", tag = "result")]
pub(crate) enum OnExt4 {
    Fails,
    /// The failure did not occur, and enough runs passed to meet the standard for verifying a fix.
    NotSeen {
        passed: u64,
        #[serde(skip)]
        model: FileSystem,
    },
    Undecided {
        passed: u64,
        #[serde(skip)]
        model: FileSystem,
    },
}

impl OnExt4 {
    /// Makes runs similar to the finding with the ext4 model, if the finding relies on another one.
    pub(crate) fn of(
        finding: &SavedRun,
        rate: &Reproduction,
        workers: Workers,
        time: TimeBudget,
    ) -> Result<Option<OnExt4>, CommandError> {
        let allows_more = |model: &FileSystem| *model != FileSystem::Ext4;
        let Some(model) =
            finding.expected.as_ref().and_then(|run| run.tested.file_system()).filter(allows_more)
        else {
            return Ok(None);
        };
        let mut finding = finding.clone();
        // Similar runs inherit the options of the finding's run.
        finding.recipe.rules.forces_ext4 = true;
        // If the failure rate under the other model is unknown, passing runs decide nothing.
        let needed = rate.needed_tries();
        let goal = needed.unwrap_or(0).max(MIN_TRIES);
        let mut passed = 0;
        let mut fails = false;
        // Allow twice the needed runs, since some neither pass nor have this failure.
        let max_tries = 2 * goal;
        let time = time.map(|amount| amount.min(MAX_TIME));
        try_until(
            &finding,
            SimilarRuns::nth,
            &mut workers.one(),
            0..max_tries,
            time,
            &mut |_, _, outcome| {
                fails = finding.recurs_in(&outcome, Tolerance::OtherBuild)
                    && outcome.tested.file_system().filter(allows_more).is_none();
                let has_tested_something = outcome.tested.nothing.is_empty();
                passed += u64::from(outcome.verdict == Verdict::Holds && has_tested_something);
                fails || passed >= goal
            },
        )?;
        if fails {
            return Ok(Some(OnExt4::Fails));
        }
        let is_decided = needed.is_some() && passed >= goal;
        Ok(Some(if is_decided {
            OnExt4::NotSeen { passed, model }
        } else {
            OnExt4::Undecided { passed, model }
        }))
    }
}

impl fmt::Display for OnExt4 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OnExt4::Fails => f.write_str("the same failure occurs under the ext4 model"),
            OnExt4::NotSeen { passed, model } => {
                write!(f, "the failure appears to need the {model} model: {passed} runs passed under ext4")
            }
            OnExt4::Undecided { passed, model } => {
                write!(
                    f,
                    "{passed} runs passed under ext4, too few to tell whether the failure needs {model}"
                )
            }
        }
    }
}
