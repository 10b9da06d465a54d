//! Handles a test's failure: shrinks it, saves it, writes an HTML report and prints a summary.

use std::path::PathBuf;

use super::progress::TestProgress;
use super::{Settings, StoryTest};
use crate::campaign::{Reproduction, RunRequest, SavedRun, Workers, write_atomically};
use crate::diagnosis::shrink::{Minimality, ShrinkBudget, shrink};
use crate::outcome::{RunResult, ViolationKind};
use crate::report::html::HtmlReport;
use crate::report::{self, headline};
use crate::run::mode;
use crate::support::{CommandError, LIKELY_CAUSE, link, print_note, printable, shell_word};
use crate::testing::seeds::SEED_VARIABLE;

/// The maximum number of runs for shrinking a failure, as in the command `shrink`.
const MAX_SHRINK_RUNS: u64 = 5000;

/// A finding in the test's corpus, the folder of saved failures that run before its seeds.
pub(super) struct CorpusFinding {
    pub(super) path: PathBuf,
    pub(super) finding: SavedRun,
}

pub(super) struct FailedRun {
    pub(super) request: RunRequest,
    pub(super) outcome: RunResult,
    /// The run's finding in the corpus, if it has one.
    pub(super) kept: Option<CorpusFinding>,
}

impl FailedRun {
    /// Shrinks, saves and explains the failure where that applies, and returns the test's failure message.
    pub(super) fn report(mut self, test: &StoryTest, settings: &Settings) -> Result<String, CommandError> {
        // Shrinking may move the failure to another seed.
        let seed = self.request.seed;
        let by_seed = format!("{SEED_VARIABLE}={seed} {} {}", test.program.cargo_test(), test.program.test());
        let mut lines: Vec<_> =
            report::other_failures(&self.outcome).map(|title| format!("also: {title}")).collect();
        let has_wrong_setting = settings.native && mode::needs_fork(&self.outcome);
        if has_wrong_setting {
            lines.push("This code needs threads of its own: remove `native = true`.".to_owned());
        }
        let is_harness_error = self.outcome.violation_kind() == Some(ViolationKind::Harness);
        if has_wrong_setting || test.should_panic || is_harness_error {
            lines.push(format!("replay:  {by_seed}"));
            return Ok(self.message(seed, &lines));
        }
        let kept_line =
            if self.kept.is_none() { Some(self.shrink_and_keep(settings, &mut lines)) } else { None };
        // Prefer to replay the file, since the seed alone would give the original run and shrink it again.
        let replay = self.replay_of_file(settings).unwrap_or(by_seed);
        lines.extend(report::file_system_line(&self.outcome));
        lines.extend(report::disk_error_lines(&self.outcome));
        lines.extend(self.explain(settings, &replay)?);
        lines.push(format!("replay:  {replay}"));
        lines.extend(kept_line);
        lines.extend(self.id_line(settings));
        Ok(self.message(seed, &lines))
    }

    fn replay_of_file(&self, settings: &Settings) -> Option<String> {
        let kept = self.kept.as_ref().filter(|kept| kept.path.is_file())?;
        let mut words = vec![format!("replay {}", shell_word(&kept.path.to_string_lossy()))];
        words.extend(Workers::with(settings.limits).arguments());
        Some(report::command(&words.join(" ")))
    }

    /// Returns the line with the ids by which the setting `known` can accept the failures.
    fn id_line(&self, settings: &Settings) -> Option<String> {
        let unknown = self.outcome.failures.iter().filter(|failure| !self.outcome.rules.knows(failure));
        let ids: Vec<_> = unknown.filter_map(|failure| failure.listable_ids().next()).collect();
        if ids.is_empty() {
            return None;
        }
        let advice = match &self.kept {
            Some(kept) if ids.iter().all(|id| settings.knows(id)) => format!(
                "it is known, but a kept failure always fails the test: delete {} unless it was fixed",
                kept.path.display()
            ),
            _ => format!("to tolerate it for now, set known = {ids:?} and delete the kept file"),
        };
        let each = if ids.len() > 1 { " (one for each symptom)" } else { "" };
        Some(format!("id:      {}{each}\n         {advice}", ids.join(", ")))
    }

    fn message(&self, seed: u64, lines: &[String]) -> String {
        let witness = self.outcome.violation().map(report::witness).unwrap_or_default().join("\n");
        let text = format!("seed {seed}: {}\n{witness}\n{}", headline(&self.outcome), lines.join("\n"));
        printable(&text).replace('\n', "\n  ")
    }

    /// Saves the run in the corpus, shrinks it and saves it again. Returns the line that names the file.
    fn shrink_and_keep(&mut self, settings: &Settings, lines: &mut Vec<String>) -> String {
        let mut finding = SavedRun::new(self.outcome.clone(), self.request.overrides.clone());
        let path = finding.path_in(&settings.corpus);
        let save = |finding: &SavedRun, rate| write_atomically(&path, &finding.text_with_rate(rate)?);
        let mut saved = save(&finding, Reproduction::default());
        if self.outcome.verdict.is_failure() {
            // Report the failure at once, in case the test runner kills the test and its captured output is lost.
            let place = if saved.is_ok() { format!(", see {}", path.display()) } else { String::new() };
            let RunRequest { story, seed, .. } = &self.request;
            let failure = self.message(*seed, &[]);
            print_note(format!(
                "{story} fails with seed {seed}{place}; shrinking it\n  {}",
                failure.trim_end()
            ));
            match self.shrunk(settings) {
                Ok((shrunk, rate)) => {
                    finding = shrunk;
                    saved = save(&finding, rate);
                    self.outcome = finding.expected.clone().expect("a shrunk finding has its outcome");
                    self.request = finding.request();
                }
                Err(_) => lines.push(format!(
                    "This does not repeat: some code gets time, random numbers or an order from outside of the world. `{}` \
                     finds where.{LIKELY_CAUSE}",
                    report::command(&format!("determinism {}", self.outcome.reference()))
                )),
            }
        }
        let line = match saved {
            Ok(()) => format!("kept:    {}, which runs first from now on", path.display()),
            Err(error) => format!("not kept in {}: {error}", path.display()),
        };
        self.kept = Some(CorpusFinding { path, finding });
        line
    }

    /// Returns the smallest run that still fails, and how often similar runs reproduce its failure.
    fn shrunk(&self, settings: &Settings) -> Result<(SavedRun, Reproduction), CommandError> {
        let progress = TestProgress::start(&self.request.story);
        let budget = ShrinkBudget {
            workers: Workers::with(settings.limits),
            budget: MAX_SHRINK_RUNS,
            time: settings.shrink,
            is_costly: false,
            keeps_many_delays: true,
        };
        let shrunk = shrink(self.request.clone(), &[], &budget, &mut |size| progress.note(size.progress()))?;
        // Shrinking minimises the faults, then the operations, then all else. `minimal` is how far it got.
        let advice = if shrunk.minimal < Minimality::Operations {
            "; not minimal yet, raise the setting `shrink`"
        } else if shrunk.after.has_many_delays() {
            "; the command `shrink` may remove delays"
        } else {
            ""
        };
        let summary = Some(format!("{}{advice}", shrunk.after));
        Ok((SavedRun { summary, ..shrunk.finding }, shrunk.baseline))
    }

    /// Repeats the run with a trace and writes its HTML report. Returns lines for the test's failure message.
    fn explain(&mut self, settings: &Settings, replay: &str) -> Result<Vec<String>, CommandError> {
        let summary = self.kept.as_ref().and_then(|kept| kept.finding.summary.as_deref());
        let mut lines = Vec::from_iter(summary.map(|summary| format!("shrunk to: {summary}")));
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("trace.jsonl");
        let follows = self.outcome.disputed_value.clone();
        let traced =
            RunRequest { trace: Some(file.clone()), follows, lists_faults: true, ..self.request.clone() };
        let traced = settings.limits.pool(1).run_all(vec![traced])?.remove(0);
        // Prefer the outcome of the traced run, since only that says where threads wait.
        if traced.digest.is_some() && traced.digest == self.outcome.digest {
            self.outcome = traced;
        }
        // A run that has ended its process has no trace.
        let Ok(trace) = std::fs::read_to_string(file) else { return Ok(lines) };
        // The argument by which commands find this run.
        let reference = match &self.kept {
            Some(kept) => shell_word(&kept.path.to_string_lossy()),
            None => self.outcome.reference(),
        };
        let page = HtmlReport {
            reference: Some(&reference),
            trace: &trace,
            outcome: Some(&self.outcome),
            summary,
            replay: Some(replay),
            ..HtmlReport::default()
        };
        let excerpt = page.cause().unwrap_or_default();
        lines.extend(excerpt.text.lines().map(|line| format!("  {line}")));
        lines.extend(excerpt.debug(&reference).map(|words| format!("debug:   {}", report::command(&words))));
        let path = report_folder().join(format!("{}.html", self.request.story.replace('/', ".")));
        let written = page
            .html()
            .and_then(|html| write_atomically(&path, html.as_bytes()).map_err(|error| error.to_string()));
        lines.push(match written {
            Ok(()) => format!("report:  {}", link(&path)?),
            Err(error) => format!("no HTML report in {}: {error}", path.display()),
        });
        Ok(lines)
    }
}

/// Returns `stormglass` in Cargo's target folder, or in the temporary folder if the program is in none.
fn report_folder() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    let is_in_target = program.parent().is_some_and(|folder| folder.ends_with("deps"));
    // A test program is at `TARGET/PROFILE/deps/NAME`.
    match program.ancestors().nth(3) {
        Some(target) if is_in_target => target.join("stormglass"),
        _ => std::env::temp_dir().join("stormglass"),
    }
}
