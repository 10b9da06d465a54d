//! `stormglass shrink`: reduces a failing run to the faults and operations that it needs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::CommandResult;
use super::html::{print_cause, repeat_with_trace};
use super::progress::Progress;
use super::subject::{Named, Subject};
use crate::campaign::{Finding, OnExt4, TimeBudget, Workers, build};
use crate::cli::output::{is_stdout, output_file, output_or, write_output};
use crate::outcome::{Failure, Profile, RunResult, Tolerance};
use crate::run::catalog::Catalog;
use crate::shrink::{Effort, Limit, Minimal, shrink};
use crate::support::error::CommandError;
use crate::support::file_kind::FileKind;
use crate::support::terminal::{print_json, print_line};
use crate::support::units::{counted, duration};
use crate::{page, report};

#[derive(Args)]
pub(crate) struct Shrink {
    #[command(flatten)]
    run: Named,
    /// File for the shrunk finding; - is stdout [default: next to the given file, or in findings/]
    #[arg(long, short, value_name = "FILE", value_parser = output_file(FileKind::Finding))]
    output: Option<PathBuf>,
    /// Maximum number of runs [default: 5000]
    #[arg(long, value_name = "RUNS", value_parser = clap::value_parser!(u64).range(1..))]
    budget: Option<u64>,
    /// Real time after which the smallest run so far is taken [default: 1m of CPU time per job for a TOML file
    /// without --budget]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
    /// The id of the failure to keep, if the run has several [default: those of its first violation]
    #[arg(long, value_name = "ID")]
    failure: Option<String>,
    /// Also print the remaining faults as a `sequence` for the story file
    #[arg(long, conflicts_with = "json")]
    sequence: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    workers: Workers,
}

/// The output of `--json`.
#[derive(Serialize)]
struct Report<'a> {
    file: &'a Path,
    before: String,
    after: String,
    faults: usize,
    operations: usize,
    runs: u64,
    finished: bool,
    /// Whether no single fault or operation can be removed.
    finished_outside: bool,
    signature: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_by: Option<Limit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    on_ext4: Option<OnExt4>,
}

/// Returns the default effort for a story. A run of a story file takes seconds.
pub(super) fn effort(profile: Profile, workers: Workers) -> Effort {
    let effort = Effort {
        workers,
        budget: 5000,
        time: TimeBudget::UNLIMITED,
        is_costly: false,
        keeps_many_delays: false,
        locate: page::locate,
    };
    let time = TimeBudget::Cpu(Duration::from_secs(60));
    match profile {
        // The search for costly runs does not suit a command, whose only faults are stalls in many small streams.
        Profile::Command | Profile::Executables => Effort { time, ..effort },
        Profile::Cluster => Effort { time, is_costly: true, ..effort },
        Profile::Linked | Profile::Maelstrom => effort,
    }
}

/// Returns the ids of the failures that shrinking must preserve: `wanted` if set, or else the
/// finding's ids. Fails if the run lacks these failures, to avoid shrinking a different bug.
fn ids_to_keep(
    subject: &Subject,
    wanted: Option<String>,
    workers: Workers,
) -> Result<Vec<String>, CommandError> {
    let id = |failure: &Failure| failure.identity.id();
    let finding = subject.file.as_ref().map(|(_, finding)| finding).filter(|it| it.is_of_bug());
    let stored = finding.map(Finding::failures).unwrap_or_default();
    let has_changed = finding.is_some_and(|it| subject.source.differs || it.stormglass != build());
    if wanted.is_none() && !has_changed {
        return Ok(stored.into_iter().map(id).collect());
    }
    let outcome = workers.one().run_all(vec![subject.unit.clone()])?.remove(0);
    let is_meant = |now: &&Failure| match &wanted {
        Some(wanted) => now.ids().any(|id| id == *wanted),
        None => stored.iter().any(|it| it.recurs_as(now, Tolerance::OtherBuild)),
    };
    let ids = Vec::from_iter(outcome.failures.iter().filter(is_meant).map(id));
    match wanted {
        Some(wanted) if ids.is_empty() => Err(CommandError::usage(format!(
            "--failure {wanted}: the ids of this run's failures are [{}]",
            Vec::from_iter(outcome.failures.iter().map(id)).join(", ")
        ))),
        None if finding.is_some_and(|it| !it.is_repeated_by(&outcome)) => Err(CommandError::usage(
            "the programs have changed, and the run no longer has the finding's failure; `replay` searches for one that does",
        )),
        _ => Ok(ids),
    }
}

/// Returns the faults of a finding as a `sequence` for a story file.
fn sequence(outcome: &RunResult) -> String {
    if outcome.faults.is_empty() {
        return "the run has no faults that a `sequence` can express".to_owned();
    }
    let entries = String::from_iter(outcome.faults.iter().map(|fault| format!("  {},\n", fault.to_toml())));
    format!(
        "\n# For [faults], in place of `kinds`, `storm` and `max-down`. It lacks crash points and faults of\n\
         # single messages and blocks, so confirm with `fuzz` that it fails before you fix the bug.\n\
         sequence = [\n{entries}]"
    )
}

fn print_limit(ended_by: Option<Limit>) -> Result<(), CommandError> {
    match ended_by {
        Some(Limit::Time) => print_line("  shrinking ran out of time (--time)")?,
        Some(Limit::Runs) => print_line("  shrinking used up its budget of runs (--budget)")?,
        None => {}
    }
    Ok(())
}

impl Shrink {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let subject = self.run.subject(stories)?;
        let default = match &subject.file {
            Some((path, _)) => path.with_extension("min.json"),
            None => Path::new("findings").join(format!("{}.min.json", subject.unit.name())),
        };
        let path = output_or(self.output, default, FileKind::Finding)?;
        let mut effort = effort(subject.profile(stories), self.workers);
        if self.sequence && stories.profile(&subject.unit.story) != Profile::Cluster {
            return Err(CommandError::usage("--sequence: only a story file can have a `sequence`"));
        }
        if let Some(budget) = self.budget {
            (effort.budget, effort.time) = (budget, TimeBudget::UNLIMITED);
        }
        effort.time = self.time.map_or(effort.time, TimeBudget::Real);
        let ids = ids_to_keep(&subject, self.failure, self.workers)?;
        let progress = Progress::searching();
        let shrunk = shrink(subject.unit, &ids, &effort, &mut |size| progress.message(size.to_string()))?;
        drop(progress);

        let outcome = shrunk.finding.expected.clone().expect("a new finding has an outcome");
        let finding = Finding { summary: shrunk.summary(), ..shrunk.finding };
        write_output(&path, &finding.text_with_baseline(stories, &path, shrunk.baseline.clone())?)
            .map_err(|error| CommandError::Internal(format!("{}: {error}", path.display())))?;
        let on_ext4 = OnExt4::of(&finding, &shrunk.baseline, self.workers, effort.time)?;
        if self.json {
            print_json(&Report {
                file: &path,
                before: shrunk.before.to_string(),
                after: shrunk.after.to_string(),
                faults: shrunk.after.faults(),
                operations: shrunk.after.operations,
                runs: shrunk.runs,
                finished: shrunk.minimal == Minimal::Everything,
                finished_outside: shrunk.minimal >= Minimal::Operations,
                signature: finding.signature.as_deref(),
                ended_by: shrunk.ended_by,
                on_ext4,
            })?;
        } else {
            let replay = if is_stdout(&path) { "FILE".to_owned() } else { path.display().to_string() };
            print_line(&report::failure(&outcome, &replay))?;
            print_line(&format!("  before:  {}", shrunk.before))?;
            print_line(&format!("  after:   {}", shrunk.after))?;
            if effort.is_costly {
                report::weather(&outcome).lines().try_for_each(print_line)?;
            }
            let (_, trace) = repeat_with_trace(finding.unit(), self.workers.limits(), None)?;
            print_cause(&outcome, finding.summary.as_deref(), trace.as_deref())?;
            if let Some(on_ext4) = on_ext4 {
                print_line(&format!("  {on_ext4}"))?;
            }
            let remaining = match shrunk.minimal {
                Minimal::Everything => "none of these can be removed",
                Minimal::Faults | Minimal::Operations if effort.is_costly => {
                    "the failure did not recur in any run that lacked one of these faults"
                }
                _ if effort.time != TimeBudget::UNLIMITED => {
                    "fewer may be enough: shrink the result again, or give more --time"
                }
                Minimal::Operations => {
                    "no fault and no operation can be removed; for the rest the budget was too small, try a larger --budget"
                }
                _ => "the budget was too small, try a larger --budget",
            };
            print_line(&format!("  {}; {remaining}", counted(shrunk.runs, "run")))?;
            print_limit(shrunk.ended_by)?;
        }
        if self.sequence {
            print_line(&sequence(&outcome))?;
        }
        Ok(outcome.verdict.exit_code())
    }
}
