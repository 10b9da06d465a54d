//! Keeps a test's failure in its corpus, and builds the message with which the test fails.

use std::path::PathBuf;
use std::time::Duration;

use super::progress::TestProgress;
use super::{Settings, StoryTest, TestFunction, runtime};
use crate::campaign::{
    Corpus, KeptFinding, Recipe, SavedRun, TimeBudget, Workers, cores, measure_rare_finding,
};
use crate::cli::failure::FailureJob;
use crate::diagnosis::shrink::{Minimality, ShrinkBudget};
use crate::outcome::{RunResult, ViolationKind};
use crate::report::{self, headline};
use crate::run::Catalog;
use crate::support::{CommandError, LIKELY_CAUSE, link, print_note, printable, shell_word};
use crate::testing::seeds::is_replay;

/// The maximum number of runs for shrinking a failure, as in the command `shrink`.
const MAX_SHRINK_RUNS: u64 = 5000;

pub(super) struct FailedRun {
    pub(super) recipe: Recipe,
    pub(super) outcome: RunResult,
    /// The run's finding in the corpus, if it has one.
    pub(super) kept: Option<KeptFinding>,
}

impl FailedRun {
    /// Shrinks, saves and explains the failure where that applies, and returns the test's failure message.
    pub(super) fn report(mut self, test: &StoryTest, settings: &Settings) -> Result<String, CommandError> {
        // Shrinking may move the failure to another seed.
        let seed = self.recipe.seed;
        let by_seed = replay(&self.outcome.reference(), settings);
        let mut lines: Vec<_> =
            report::other_failures(&self.outcome).map(|title| format!("also: {title}")).collect();
        let has_wrong_setting = settings.process.is_native && self.outcome.lacks_isolation();
        if has_wrong_setting {
            lines.push("This code needs threads of its own: remove `native = true`.".to_owned());
        }
        let is_harness_error = self.outcome.violation_kind() == Some(ViolationKind::Harness);
        if has_wrong_setting || test.should_panic || is_harness_error {
            lines.push(format!("replay:  {by_seed}"));
            return Ok(self.message(seed, &lines));
        }
        let earlier = if is_replay() { self.earlier_finding(settings) } else { None };
        let kept_line = (self.kept.is_none() && earlier.is_none()).then(|| self.announce_and_keep(settings));
        lines.extend(self.explain(test.function, settings, kept_line.is_some())?);
        lines.extend(earlier.map(|path| format!("not shrunk again: {} has this failure", path.display())));
        // Prefer to replay the file, since the seed alone would give the original run and shrink it again.
        lines.push(format!("replay:  {}", self.file().map_or(by_seed, |file| replay(&file, settings))));
        lines.extend(kept_line);
        lines.extend(self.id_line(settings));
        Ok(self.message(seed, &lines))
    }

    /// Returns the path of a finding in the corpus that belongs to this test and has the same failure id.
    fn earlier_finding(&self, settings: &Settings) -> Option<PathBuf> {
        let id = |run: &RunResult| run.failures.first().map(|failure| failure.id());
        let is_same = |saved: SavedRun| {
            saved.recipe.story == self.recipe.story
                && saved.expected.as_ref().map(id) == Some(id(&self.outcome))
        };
        Corpus::files(&settings.corpus).ok()?.into_iter().find(|path| SavedRun::load(path).is_ok_and(is_same))
    }

    /// Returns the path of the finding, for a command line.
    fn file(&self) -> Option<String> {
        self.kept.as_ref().map(|kept| shell_word(&kept.path.to_string_lossy()))
    }

    /// Returns the line with the ids by which the setting `known` can accept the failures.
    fn id_line(&self, settings: &Settings) -> Option<String> {
        let unknown = self.outcome.failures.iter().filter(|failure| !self.outcome.rules.knows(failure));
        let ids: Vec<_> = unknown.clone().filter_map(|failure| failure.listable_id()).collect();
        if ids.is_empty() {
            return None;
        }
        let former = unknown
            .flat_map(|failure| failure.former_ids())
            .find(|id| settings.knows(id) && !ids.contains(id));
        let advice = match (&self.kept, former) {
            (Some(kept), _) if ids.iter().all(|id| settings.knows(id)) => format!(
                "it is known, but a kept failure always fails the test: delete {} unless it was fixed",
                kept.path.display()
            ),
            (_, Some(former)) => format!(
                "the id {former} does not tell causes apart; if this is the same bug, replace it by {ids:?} and delete the kept file"
            ),
            _ => format!("to tolerate it for now, set known = {ids:?} and delete the kept file"),
        };
        let each = if ids.len() > 1 { " (one for each symptom)" } else { "" };
        Some(format!("id:      {}{each}\n         {advice}", ids.join(", ")))
    }

    fn message(&self, seed: u64, lines: &[String]) -> String {
        let mut evidence = self.outcome.violation().map(report::witness).unwrap_or_default();
        evidence.extend(report::clue_lines(&self.outcome));
        let witness = evidence.join("\n");
        let text = format!("seed {seed}: {}\n{witness}\n{}", headline(&self.outcome), lines.join("\n"));
        printable(&text).replace('\n', "\n  ")
    }

    /// Saves the run in the corpus, and returns the line that names the file.
    fn announce_and_keep(&mut self, settings: &Settings) -> String {
        let saved = SavedRun::new(&self.recipe, self.outcome.clone()).keep_in(&settings.corpus, None);
        if self.outcome.verdict.is_failure() {
            // Report the failure at once, in case the test runner kills the test and its captured output is lost.
            let place =
                saved.as_ref().map(|kept| format!(", see {}", kept.path.display())).unwrap_or_default();
            let (Recipe { story, seed, .. }, text) = (&self.recipe, self.message(self.recipe.seed, &[]));
            print_note(format!("{story} fails with seed {seed}{place}; shrinking it\n  {}", text.trim_end()));
        }
        match saved {
            Ok(kept) => {
                format!("kept:    {}, which runs first from now on", self.kept.insert(kept).path.display())
            }
            Err(error) => format!("not kept in {}: {error}", settings.corpus.display()),
        }
    }

    /// Shrinks the run if it `is_new`, and writes its HTML report. Returns lines for the test's failure message.
    fn explain(
        &mut self,
        function: TestFunction,
        settings: &Settings,
        is_new: bool,
    ) -> Result<Vec<String>, CommandError> {
        let file = self.kept.as_ref().map(|kept| kept.path.clone());
        let reference = self.file().unwrap_or_else(|| self.outcome.reference());
        let time = if is_new && self.outcome.verdict.is_failure() {
            settings.shrink
        } else {
            TimeBudget::Real(Duration::ZERO)
        };
        let workers = Workers::with(settings.limits);
        let budget = ShrinkBudget {
            workers,
            budget: MAX_SHRINK_RUNS,
            time,
            is_costly: false,
            keeps_many_delays: true,
        };
        let page = report_folder().join(format!("{}.html", self.recipe.story.replace('/', ".")));
        let (stories, recipe, progress) =
            (&Catalog::default(), self.recipe.clone(), TestProgress::start(&self.recipe.story));
        let job = FailureJob {
            stories,
            recipe,

            budget,
            finding: file,
            reference: reference.clone(),
            page: page.clone(),
        };
        let handled = job.handle(&mut |size| progress.note(size.progress()))?;
        if let Some(path) = &handled.finding {
            progress.note("measuring how often similar runs fail");
            measure_rare_finding(path, &mut settings.limits.pool(cores()), time.map(|time| time / 2))?;
        }
        let (mut lines, mut summary) =
            (Vec::new(), self.kept.as_ref().and_then(|kept| kept.finding.summary.clone()));
        match &handled.shrunk {
            // Shrinking minimises the faults, then the operations, then all else.
            Some(Ok((size, minimal))) if *minimal < Minimality::Operations => {
                summary = Some(format!("{size}; not minimal yet, raise the setting `shrink`"));
            }
            Some(Ok((size, _))) if size.has_many_delays() => summary = Some(format!("{size}; the command `shrink` may remove delays")),
            Some(Ok((size, _))) => summary = Some(size.to_string()),
            Some(Err(_)) => lines.push(format!(
                "This does not repeat: some code gets time, random numbers or an order from outside of the world. `{}` \
                 finds where.{LIKELY_CAUSE}",
                report::command(&format!("determinism {}", self.outcome.reference()))
            )),
            None => {}
        }
        // Prefer the outcome of the traced run, since only that says where threads wait.
        let is_same = matches!(handled.shrunk, Some(Ok(_))) || handled.outcome.digest == self.outcome.digest;
        if is_same && !handled.outcome.failures.is_empty() {
            self.outcome = handled.outcome;
        }

        lines.extend(report::file_system_line(&self.outcome));
        lines.extend(report::disk_error_lines(&self.outcome));
        lines.extend(handled.advice);
        if !matches!(function, TestFunction::Story(_)) && !settings.process.is_native {
            let may_choose =
                matches!(function, TestFunction::AsyncMain(_)) && settings.process.runtime.is_none();
            lines.extend(runtime::remedy(&handled.recipe, may_choose, &mut settings.limits.pool(1))?);
        }
        lines.extend(summary.map(|summary| format!("shrunk to: {summary}")));
        lines.extend(
            handled.excerpt.text.lines().map(|line| line.strip_prefix("  ").unwrap_or(line).to_owned()),
        );
        lines.extend(
            handled.excerpt.debug(&reference).map(|words| format!("debug:   {}", report::command(&words))),
        );
        lines.push(match handled.page {
            Ok(()) => format!("report:  {}", link(&page)?),
            Err(error) => format!("no HTML report in {}: {error}", page.display()),
        });
        Ok(lines)
    }
}

/// Returns the command that replays a run within the limits of its test.
fn replay(run: &str, settings: &Settings) -> String {
    let mut words = vec![format!("replay {run}")];
    words.extend(Workers::with(settings.limits).arguments());
    report::command(&words.join(" "))
}

/// Returns `stormglass` in Cargo's target folder, or in the temporary folder if the program is in none.
fn report_folder() -> PathBuf {
    crate::support::cargo_build::target_folder().unwrap_or_else(std::env::temp_dir).join("stormglass")
}
