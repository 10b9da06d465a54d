//! Checks whether a finding is fixed, when `stormglass replay` no longer reproduces it with a changed program.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::progress::Progress;
use super::subject::{InputSource, replayable_manifest};
use crate::campaign::{
    Attachments, BudgetClock, FixStatus, Reproduction, SavedRun, TimeBudget, Workers, measure, verify,
    write_atomically,
};
use crate::outcome::{RunResult, Verdict};
use crate::report;
use crate::run::{Catalog, inputs};
use crate::support::{CommandError, duration, print_note, shell_word};

/// A stored reproduction rate based on fewer failures than this is measured again, if possible.
const FEW_FAILURES: u64 = 3;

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
    /// Real time for all runs together; if it ends before enough runs have passed, the result is undecided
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

    /// Tries runs similar to the finding at `path`, and saves a failing run as a new finding.
    pub(super) fn run(
        &self,
        stories: &Catalog,
        path: &Path,
        finding: &SavedRun,
        source: &InputSource,
        workers: Workers,
    ) -> Result<Verification, CommandError> {
        let time = self.time.map_or(DEFAULT_TIME, TimeBudget::Real);
        let pool = &mut workers.pool();
        let meter = BudgetClock::start(pool);
        let left = || meter.left(time);
        let progress = Progress::searching();
        // `baseline` is how often similar runs failed before the change, which decides how many must pass now.
        let mut baseline = Attachments::read(path).reproduction;
        // Without a manifest, the replay uses the host's programs rather than the recorded ones.
        if baseline.failed < FEW_FAILURES && self.tries.is_none() && source.manifest.is_none() {
            progress.message("measuring how often the recorded programs fail".to_owned());
            let measured = measure_recorded(path, workers, time.map(|it| it / 3))?;
            baseline = measured.filter(|it| it.tries > baseline.tries).unwrap_or(baseline);
        }
        progress.message("searching around the finding".to_owned());
        let show = |text| progress.message(text);
        let mut answer = verify(finding, &baseline, self.tries, pool, left(), &show)?;
        if self.tries.is_none() {
            let rest = meter.left(self.time.map_or(PLAIN_SEEDS_UNTIL, TimeBudget::Real));
            answer = answer.after_plain_seeds(finding, pool, rest, &show)?;
        }
        if is_unchanged(finding, source) {
            // Passing runs prove no fix here, so they give the status `Unchanged`.
            answer = answer.without_change();
        }
        let failure = finding.expected.as_ref().map(report::titles).unwrap_or_default();
        let Some(fresh) = answer.finding() else { return Ok(Verification { failure, answer, file: None }) };
        // Skip the measurement if the finding records its programs, because it can then be measured later.
        let time =
            left().map(|it| if fresh.profile().is_loaded_from_file() { Duration::ZERO } else { it / 10 });
        // Measure how often the new finding recurs, with no limit on the number of runs.
        let baseline = measure(fresh, pool, u64::MAX, time)?;
        let file = Path::new("findings").join(fresh.file_name());
        let saved = fresh
            .text_with_baseline(stories, &file, baseline)
            .and_then(|text| write_atomically(&file, &text));
        // Failing to save the finding must not hide the result of the search.
        let saved =
            saved.inspect_err(|error| print_note(format!("{} is not saved: {error}", file.display())));
        Ok(Verification { failure, answer, file: saved.ok().map(|()| file) })
    }
}

/// Returns whether an old finding that does not store its faults is replayed with unchanged programs. A pass then shows
/// only that this version plans different faults, not that the bug is fixed.
pub(super) fn is_unchanged(finding: &SavedRun, source: &InputSource) -> bool {
    finding.lacks_scripts() && finding.profile().is_loaded_from_file() && !source.differs
}

/// Measures a finding's reproduction rate using the programs recorded with it. Returns `None` if
/// the recording is missing, damaged or for another architecture.
fn measure_recorded(
    path: &Path,
    workers: Workers,
    time: TimeBudget,
) -> Result<Option<Reproduction>, CommandError> {
    let Some(manifest) = replayable_manifest(path) else {
        return Ok(None);
    };
    let original = SavedRun::load(path).map_err(CommandError::Usage)?;
    inputs::with_recorded(manifest, || measure(&original, &mut workers.pool(), u64::MAX, time))?.map(Some)
}

impl Verification {
    /// Returns the overall verdict of `replay`. If the replayed run itself has another failure, which
    /// was not known, the verdict is at least as severe as that failure's.
    pub(super) fn verdict(&self, replayed: &RunResult) -> Verdict {
        let verdict = match &self.answer {
            FixStatus::StillFails { finding, .. } => {
                finding.expected.as_ref().map_or(Verdict::Safety, |it| it.verdict)
            }
            FixStatus::NotSeen { .. } => Verdict::Holds,
            FixStatus::FailsDifferently { .. }
            | FixStatus::Undecided { .. }
            | FixStatus::Unchanged { .. } => Verdict::Undecided,
        };
        let others =
            replayed.failures.iter().filter(|it| it.verdict.is_failure() && !replayed.rules.knows(it));
        others.map(|it| it.verdict).fold(verdict, Verdict::max)
    }

    pub(super) fn text(&self) -> String {
        let reason = "the recorded run no longer shows its failure, so similar runs were tried";
        format!("{reason}\n  searched for: {}\n{}", self.failure, self.answer_text())
    }

    fn answer_text(&self) -> String {
        let answer = &self.answer;
        if let Some(outcome) = answer.finding().and_then(|fresh| fresh.expected.as_ref()) {
            return match &self.file {
                Some(file) => {
                    format!("{answer}\n{}", report::failure(outcome, &shell_word(&file.to_string_lossy())))
                }
                None => format!("{answer}\n  {}", report::titles(outcome)),
            };
        }
        match answer {
            FixStatus::Undecided { needed: None, .. } => {
                format!("{answer};\n  --tries N accepts N passing runs")
            }
            FixStatus::Undecided { .. } => {
                format!("{answer};\n  the others had no verdict or other failures, or --time was too short")
            }
            _ => answer.to_string(),
        }
    }
}
