//! Checks whether a finding is fixed, when `stormglass replay` no longer reproduces it with a changed program.
//!
//! One pass proves little, since any change of the code gives the seed another run. So *similar runs*, variations of the
//! finding, must pass too. Their number follows from the *old rate*: how often they failed before the change.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::progress::Progress;
use super::subject::InputSource;
use crate::campaign::{
    BudgetClock, FixRecord, FixStatus, SavedRun, TimeBudget, Workers, measure, measure_recorded, stored_rate,
    verify,
};
use crate::outcome::{Failure, RunResult, Verdict};
use crate::report;
use crate::run::Catalog;
use crate::support::{CommandResult, duration, print_note, shell_word};

const UNLIMITED_RUNS: u64 = u64::MAX;
const DEFAULT_TIME: TimeBudget = TimeBudget::Cpu(Duration::from_secs(180));

/// After the runs similar to the finding have passed, ordinary seeds run until the verification has used at most this
/// much time in total. They may expose an incomplete fix. `--time` overrides this limit.
const PLAIN_SEEDS_UNTIL: TimeBudget = TimeBudget::Cpu(Duration::from_secs(60));

/// The `replay` options for verifying a fix with runs similar to the finding.
#[derive(Args)]
pub(super) struct FixSearch {
    /// Number of similar runs that must pass if the programs have changed; 0 only replays [default:
    /// computed from how often such runs failed before the change]
    #[arg(long, value_name = "N")]
    tries: Option<u64>,
    /// Real time for all runs together; if it ends before enough runs have passed, the result is undecided,
    /// and the next replay continues
    /// [default: 3m of CPU time per job]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
}

/// The result of verifying a fix. `replay --json` prints it under the `verification` key.
#[derive(Serialize)]
pub(super) struct Verification {
    /// The headline of the failure that was searched for.
    #[serde(skip)]
    failure: String,
    #[serde(flatten)]
    answer: FixStatus,
    /// The path of the new finding, if one of the similar runs failed and was saved.
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
}

impl FixSearch {
    pub(super) fn is_wanted(&self) -> bool {
        self.tries != Some(0)
    }

    /// Determines the old rate, tries similar runs and then ordinary seeds, and saves a failing run as a new finding.
    pub(super) fn verify(
        &self,
        stories: &Catalog,
        path: &Path,
        finding: &SavedRun,
        source: &InputSource,
        workers: Workers,
    ) -> CommandResult<Verification> {
        let time = self.time.map_or(DEFAULT_TIME, TimeBudget::Real);
        let pool = &mut workers.pool();
        let clock = BudgetClock::start(pool);
        let progress = Progress::searching();
        let is_unchanged = is_only_upgraded(finding, source) || source.recording.is_some();
        let mut record = FixRecord::read(finding, path, stories).unless(is_unchanged);
        let mut old_rate = record.baseline().unwrap_or_else(|| stored_rate(finding, path));
        // Whatever another build has measured, this one may not find the failure at all.
        let is_upgraded = !finding.is_of_this_build() && !is_only_upgraded(finding, source);
        let is_vague = old_rate.is_vague() && self.tries.is_none();
        let mut measured = None;
        if (is_upgraded || is_vague) && source.recording.is_none() && record.baseline().is_none() {
            progress.message("measuring how often the recorded programs fail".to_owned());
            measured = measure_recorded(path, || workers.pool(), time.map(|total| total / 3))?;
            old_rate = measured
                .clone()
                .filter(|rate| is_upgraded || rate.tries > old_rate.tries)
                .unwrap_or(old_rate);
        }
        progress.message("searching around the finding".to_owned());
        let show = |text| progress.message(text);
        let mut answer = verify(finding, &mut record, &old_rate, self.tries, pool, clock.left(time), &show)?;
        if self.tries.is_none() {
            let rest = clock.left(self.time.map_or(PLAIN_SEEDS_UNTIL, TimeBudget::Real));
            answer = answer.after_plain_seeds(finding, pool, rest, &show)?;
        }
        if is_only_upgraded(finding, source) {
            // Passing runs prove no fix here, so they give the status `Unchanged`.
            answer = answer.into_unchanged();
        } else if is_upgraded {
            answer = answer.given_original(measured.as_ref());
        }
        record.conclude(&answer, &old_rate);
        let failure = finding.expected.as_ref().map(report::titles).unwrap_or_default();
        let Some(new_finding) = answer.finding() else {
            return Ok(Verification { failure, answer, file: None });
        };
        // Measure the new finding's rate, unless it records its programs, so that this can be done later.
        let can_wait = new_finding.profile().is_loaded_from_file();
        let measuring_time = clock.left(time).map(|left| if can_wait { Duration::ZERO } else { left / 10 });
        let new_rate = measure(new_finding, pool, UNLIMITED_RUNS, measuring_time)?;
        let usual = Path::new("findings").join(new_finding.file_name());
        let kept = new_finding.clone().keep(usual.clone(), Some(stories), new_rate);
        // Failing to save the finding must not hide the result of the search.
        let kept = kept.inspect_err(|error| print_note(format!("{} is not saved: {error}", usual.display())));
        Ok(Verification { failure, answer, file: kept.ok().map(|kept| kept.path) })
    }
}

/// Returns whether another build has saved the finding, and its programs are unchanged. A pass then shows only that this
/// build simulates other runs, not that the bug is fixed.
pub(super) fn is_only_upgraded(finding: &SavedRun, source: &InputSource) -> bool {
    !finding.is_of_this_build() && finding.profile().is_loaded_from_file() && !source.has_other_inputs
}

impl Verification {
    /// Returns the verdict of `replay`, which is at least as severe as any failure of its run that is not accepted.
    pub(super) fn verdict(&self, replayed: &RunResult) -> Verdict {
        let verdict = match &self.answer {
            FixStatus::StillFails { finding, .. } => {
                finding.expected.as_ref().map_or(Verdict::Safety, |it| it.verdict)
            }
            FixStatus::NotSeen { .. } | FixStatus::Verified { .. } => Verdict::Holds,
            FixStatus::FailsDifferently { .. }
            | FixStatus::Undecided { .. }
            | FixStatus::Unchanged { .. }
            | FixStatus::NeedsSweep
            | FixStatus::NoLongerFound { .. } => Verdict::Undecided,
        };
        let is_new = |failure: &&Failure| failure.verdict.is_failure() && !replayed.rules.knows(failure);
        replayed.failures.iter().filter(is_new).map(|failure| failure.verdict).fold(verdict, Verdict::max)
    }

    pub(super) fn text(&self) -> String {
        let reason = "the recorded run no longer shows its failure, so similar runs were tried";
        format!("{reason}\n  searched for: {}\n{}", self.failure, self.answer_text())
    }

    fn answer_text(&self) -> String {
        let answer = &self.answer;
        if let Some(outcome) = answer.finding().and_then(|finding| finding.expected.as_ref()) {
            let Some(file) = &self.file else { return format!("{answer}\n  {}", report::titles(outcome)) };
            return format!("{answer}\n{}", report::failure(outcome, &shell_word(&file.to_string_lossy())));
        }
        let advice = match answer {
            FixStatus::Undecided { needed: None, .. } => "--tries N accepts N passing runs",
            FixStatus::Undecided { .. } => {
                "the others had no verdict or other failures, or --time was too short; the next replay continues"
            }
            _ => return answer.to_string(),
        };
        format!("{answer};\n  {advice}")
    }
}
