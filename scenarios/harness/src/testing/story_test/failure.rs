//! Handles a test's failure: shrinks it, saves it, writes an HTML report and prints a summary.

use std::path::{Path, PathBuf};

use super::progress::TestProgress;
use super::{Settings, StoryTest};
use crate::campaign::{Attachments, Reproduction, RunRequest, SavedRun, Workers, write_atomically};
use crate::diagnosis::shrink::{Minimality, RunSize, ShrinkBudget, shrink};
use crate::outcome::{RunResult, ViolationKind};
use crate::report::html::HtmlReport;
use crate::report::{self, headline};
use crate::run::mode;
use crate::support::{CommandError, LIKELY_CAUSE, link, print_note, printable, shell_word};
use crate::testing::seeds::VARIABLE;

/// The maximum number of runs for shrinking a failure, as in the command `shrink`.
const BUDGET: u64 = 5000;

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
        // `VARIABLE` is `STORMGLASS_SEED`, which makes a test run only that seed.
        let by_seed = format!("{VARIABLE}={seed} {} {}", test.program.cargo_test(), test.program.test());
        let mut lines =
            Vec::from_iter(report::other_failures(&self.outcome).map(|title| format!("also: {title}")));
        // Nothing is shrunk or saved for a wrong setting, an expected failure or an error of the harness.
        if mode::needs_fork(&self.outcome) && !settings.has_threads() {
            lines.push("This code needs threads of its own: remove `native = true`.".to_owned());
        } else if !test.should_panic && self.outcome.violation_kind() != Some(ViolationKind::Harness) {
            let kept = if self.kept.is_none() { self.reduce_and_keep(settings, &mut lines) } else { None };
            // Prefer to replay the file, since the seed alone would give the original run and shrink it again.
            let replay = match self.kept.as_ref().filter(|kept| kept.path.is_file()) {
                Some(kept) => {
                    let mut words = vec![format!("replay {}", shell_word(&kept.path.to_string_lossy()))];
                    words.extend(Workers::with(settings.limits).arguments());
                    report::command(&words.join(" "))
                }
                None => by_seed,
            };
            lines.extend(report::file_system_line(&self.outcome));
            lines.extend(self.explain(settings, &replay)?);
            lines.push(format!("replay:  {replay}"));
            lines.extend(kept);
            lines.extend(self.id_line(settings));
            return Ok(self.message(seed, &lines));
        }
        lines.push(format!("replay:  {by_seed}"));
        Ok(self.message(seed, &lines))
    }

    /// Returns the line with the ids by which the setting `known` can accept the failures.
    fn id_line(&self, settings: &Settings) -> Option<String> {
        let failures = self.outcome.failures.iter().filter(|it| !self.outcome.rules.knows(it));
        let ids = Vec::from_iter(failures.filter_map(|it| it.listable_ids().next()));
        let advice = match &self.kept {
            _ if ids.is_empty() => return None,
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

    /// Shrinks the run, and saves it in the corpus. Returns the line of the failure message that names the file.
    fn reduce_and_keep(&mut self, settings: &Settings, lines: &mut Vec<String>) -> Option<String> {
        let mut finding = SavedRun::new(self.outcome.clone(), self.request.overrides.clone());
        let path = settings.corpus.join(finding.file_name());
        let save = |finding: &SavedRun, baseline| {
            write_atomically(&path, &finding.text(Some(Attachments::of(baseline)))?)
        };
        let mut saved = save(&finding, Reproduction::default());
        if self.outcome.verdict.is_failure() {
            // Report the failure before shrinking, in case the test runner kills the test meanwhile
            // and its captured output is lost.
            let place = if saved.is_ok() { format!(", see {}", path.display()) } else { String::new() };
            let story = &self.request.story;
            let failure = self.message(self.request.seed, &[]);
            print_note(format!(
                "{story} fails with seed {}{place}; shrinking it\n  {}",
                self.request.seed,
                failure.trim_end()
            ));
            let notes = TestProgress::start(story);
            let mut progress = |size: &RunSize| notes.note(size.progress());
            let effort = ShrinkBudget {
                workers: Workers::with(settings.limits),
                budget: BUDGET,
                time: settings.shrink,
                is_costly: false,
                keeps_many_delays: true,
            };
            match shrink(self.request.clone(), &[], &effort, &mut progress) {
                Ok(shrunk) => {
                    // Shrinking minimises the faults, then the operations, then all else. `minimal` is how far it got.
                    let rest = match shrunk.minimal >= Minimality::Operations {
                        false => "; not minimal yet, raise the setting `shrink`",
                        true if shrunk.after.has_many_delays() => "; the command `shrink` may remove delays",
                        true => "",
                    };
                    finding = SavedRun { summary: Some(format!("{}{rest}", shrunk.after)), ..shrunk.finding };
                    saved = save(&finding, shrunk.baseline);
                    self.outcome = finding.expected.clone()?;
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
        Some(line)
    }

    /// Repeats the run with a trace and writes its HTML report. Returns the lines to add to the
    /// test's failure message.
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
        let reference = self
            .kept
            .as_ref()
            .map_or_else(|| self.outcome.reference(), |it| shell_word(&it.path.to_string_lossy()));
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
        lines.extend(excerpt.debug(&reference).map(|it| format!("debug:   {}", report::command(&it))));
        let path = pages().join(format!("{}.html", self.request.story.replace('/', ".")));
        let written = page
            .html()
            .and_then(|html| write_atomically(&path, html.as_bytes()).map_err(|it| it.to_string()));
        lines.push(match written {
            Ok(()) => format!("report:  {}", link(&path)?),
            Err(error) => format!("no HTML report in {}: {error}", path.display()),
        });
        Ok(lines)
    }
}

/// Returns the folder for HTML reports: `stormglass` in Cargo's target folder, or in the temporary
/// folder if the test binary is not under a target folder.
fn pages() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    let is_in_target = program.parent().is_some_and(|folder| folder.ends_with("deps"));
    let target = program.ancestors().nth(3).filter(|_| is_in_target);
    target.map_or_else(std::env::temp_dir, Path::to_owned).join("stormglass")
}

pub(super) struct CorpusFinding {
    pub(super) path: PathBuf,
    pub(super) finding: SavedRun,
}
