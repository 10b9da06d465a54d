//! The result of `stormglass exec`, which runs a [`Campaign`] for one program after another, and reports them together.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::failure::{FailureJob, HandledFailure};
use super::progress::Progress;
use super::publish::ReportOptions;
use super::shrink::default_budget;
use crate::campaign::{
    Campaign, CampaignEvent, CampaignPlan, CampaignResult, KeptFinding, KnownFailures, Recipe, Reproduction,
    SavedRun, Schedules, StoryTally, TimeBudget, Timer, Workers, free_path,
};
use crate::diagnosis::shrink::{Minimality, ShrinkBudget};
use crate::outcome::{EXEC, Failure, RunResult, StoryKind, Tolerance, Verdict};
use crate::report::{self, Overview, VerdictCounts};
use crate::run::Catalog;
use crate::story::StoryDefinition;
use crate::support::{CommandError, CommandResult, interrupt, link, print_note, shell_word, wrapped};
use crate::sweep::SweepExtent;

/// A campaign over several programs. The front end calls `begin`, `run` for each program, and `publish`.
///
/// Each program takes the place of a story in the results. A `program` argument is its index in `plan.stories`, and
/// in the vectors below. *Known* failures are those that `--known` accepts.
pub struct ExecCampaign {
    pub(super) plan: CampaignPlan,
    /// Gives the counts and reports a name and a claim. It never runs.
    pub(super) story: StoryDefinition,
    known: KnownFailures,
    pub(super) reports: ReportOptions,
    pub(super) tallies: Vec<StoryTally>,
    pub(super) cpu_ms: Vec<u64>,
    /// The findings of each program, by the key of their failure.
    findings: Vec<BTreeMap<String, PathBuf>>,
    pub(super) timer: Timer,
    /// What remains of `--cpu` for the programs that have not run.
    pub(super) cpu_left: Option<Duration>,
    /// Whether to omit the warning that a program ran no tests, because another program has some.
    pub allows_no_tests: bool,
    /// Whether a seed has given two different runs.
    pub is_nondeterministic: bool,
    /// How far a sweep has come.
    pub extent: Option<SweepExtent>,
    /// Why the campaign cannot pass, whatever its runs show.
    pub obstacle: Option<&'static str>,
    /// The warnings about the test itself.
    pub warnings: Vec<String>,
    _signals: interrupt::SignalGuard,
}

/// Why a campaign ended before its last run, and how to continue it.
pub struct EarlyEnd {
    /// The cause.
    pub error: CommandError,
    /// The command that runs the remaining seeds.
    pub resume: String,
}

/// A failure of a program, and the run that is to become its finding.
pub struct ExecFailure<'a> {
    /// The index of the program.
    pub program: usize,
    /// The run, with the saved command as its story.
    pub recipe: Recipe,
    /// How the run has ended in the campaign.
    pub outcome: &'a RunResult,
    /// The one of its failures that the finding stands for.
    pub failure: &'a Failure,
    /// The usual path of the finding.
    pub path: PathBuf,
}

/// The smallest run of a failure of a program.
pub struct ShrunkFinding {
    /// How it ends.
    pub outcome: RunResult,
    /// Whether the failure needs each of the remaining faults and preemptions.
    pub is_minimal: bool,
    /// The lines that summarize the shrunk failure and give the location of its HTML report.
    pub text: String,
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl ExecCampaign {
    /// Begins a campaign. From now on, a signal makes [`run`](ExecCampaign::run) fail.
    pub fn begin(
        names: Vec<String>,
        from: u64,
        seeds: Option<u64>,
        cpu: Option<Duration>,
        reports: &ReportOptions,
    ) -> CommandResult<Self> {
        let mut story = StoryDefinition::new(EXEC, crate::outcome::verdict::COMMAND_CLAIM, |_| async {});
        story.kind = StoryKind::Command;
        let mut known = reports.known_failures()?.unwrap_or_default();
        // A known failure that is listed under the name of one program applies to all of them.
        for name in &names {
            known.add_alias(name, EXEC);
        }
        let cpu_budget_ms = cpu.map(millis);
        Ok(Self {
            tallies: vec![StoryTally::new(&story); names.len()],
            cpu_ms: vec![0; names.len()],
            findings: vec![BTreeMap::new(); names.len()],
            plan: CampaignPlan { stories: names, from, seeds, cpu_budget_ms, ..CampaignPlan::default() },
            story,
            known,
            reports: reports.clone(),
            timer: Timer::start(),
            cpu_left: cpu,
            allows_no_tests: false,
            is_nondeterministic: false,
            extent: None,
            obstacle: None,
            warnings: Vec::new(),
            _signals: interrupt::catch(),
        })
    }

    /// Returns the line that says what will run.
    pub fn opening(&self) -> String {
        report::opening(&self.plan, "programs")
    }

    /// Runs the seeds of a program, within an equal share of the remaining budget. `done` gets each result, with its
    /// text if it has a failure that is new and not known.
    pub fn run(
        &mut self,
        program: usize,
        command: Option<serde_json::Value>,
        workers: Workers,
        done: &mut dyn FnMut(RunResult, Option<String>) -> std::io::Result<()>,
    ) -> CommandResult<()> {
        let cpu_budget_ms = self.cpu_left.map(|left| millis(left) / (self.tallies.len() - program) as u64);
        let plan =
            CampaignPlan { cpu_budget_ms, schedule: Schedules::One(Default::default()), ..self.plan.clone() };
        let mut campaign = Campaign::in_memory(plan, &self.story, command);
        let progress =
            Progress::of_campaign(self.plan.seeds.filter(|_| cpu_budget_ms.is_none()), self.reports.verbose);
        let (mut pool, mut text) = (workers.pool(), None);
        let ran = campaign.run(&mut pool, &self.known, &Cell::new(false), &mut |event| match event {
            CampaignEvent::Failure(outcome) => {
                let named = RunResult { story: self.plan.stories[program].clone(), ..outcome.clone() };
                text = Some(report::verdict(&named, false));
                Ok(())
            }
            CampaignEvent::Passed(..) => unreachable!("executables run in no batches"),
            CampaignEvent::Counted(_, outcome, tallies) => {
                progress.step_and(|| format!("{} failed", VerdictCounts::of(tallies).failed));
                progress.aside(|| done(outcome.clone(), text.take()))
            }
        });
        // One seed runs again, to check its determinism.
        let spent = campaign.timer().read().cpu.mul_f64(1.0 + 1.0 / campaign.done().max(1) as f64);
        self.cpu_left = self.cpu_left.map(|left| left.saturating_sub(spent));
        self.cpu_ms[program] = (pool.cpu_seconds().get() * 1e3) as u64;
        self.tallies[program] = campaign.tally().clone();
        ran
    }

    /// Returns whether `--known` lists a failure.
    pub fn knows(&self, failure: &Failure) -> bool {
        self.known.rules(EXEC).knows(failure)
    }

    /// Returns whether most runs of a program have tested something.
    pub fn has_tested(&self, program: usize) -> bool {
        let tally = &self.tallies[program];
        !crate::outcome::verdict::is_mostly_untested(tally.runs, tally.tested.untested_runs())
    }

    /// Saves the finding of a failure, and shrinks it within `time`, unless that is zero.
    pub fn keep(
        &mut self,
        stories: &Catalog,
        failed: ExecFailure<'_>,
        workers: Workers,
        time: TimeBudget,
    ) -> CommandResult<Option<ShrunkFinding>> {
        let ExecFailure { program, recipe, outcome, failure, path } = failed;
        let story_kind = stories.file(&recipe.story).map_err(CommandError::Usage)?.profile();
        // A run cannot be repeated if its process died, which leaves no digest, or it ran out of CPU time or memory.
        let is_repeatable = outcome.digest.is_some() && !outcome.is_cut_short();
        // This run records the programs and files that it reads, so that the finding replays elsewhere.
        let again = is_repeatable.then(|| workers.one().run(recipe.clone())).transpose()?;
        let repeated =
            again.iter().find_map(|run| Some((run, run.recurrences(failure, Tolerance::SameBuild).next()?)));
        let (outcome, own) = repeated.unwrap_or((outcome, failure));
        let (focus, mut outcome) =
            (vec![own.id()], RunResult { story: recipe.story.clone(), ..outcome.clone() });
        outcome.put_first(&focus);
        let finding = SavedRun::new(&recipe, outcome);
        let KeptFinding { path, .. } =
            finding.keep(path, is_repeatable.then_some(stories), Reproduction::default())?;
        self.findings[program].insert(failure.key(), path.clone());
        if time.amount().is_zero() || !is_repeatable {
            return Ok(None);
        }
        print_note(format!("shrinking {}", path.display()));
        let page = path.with_extension("html");
        let job = FailureJob {
            stories,
            finding: Some(free_path(path.with_extension("min.json"), &focus)),
            recipe: Recipe { focus, ..recipe },
            budget: ShrinkBudget { time, ..default_budget(story_kind, workers) },
            reference: shell_word(&path.to_string_lossy()),
            page: page.clone(),
        };
        let HandledFailure { outcome, shrunk, finding, excerpt, page: written, .. } =
            job.handle(&mut |_| {})?;
        self.findings[program].extend(finding.map(|shrunk| (failure.key(), shrunk)));
        let note = |why: &CommandError| print_note(format!("{} is not shrunk: {why}", path.display()));
        let Some((size, minimal)) = shrunk.and_then(|shrunk| shrunk.inspect_err(note).ok()) else {
            return Ok(None);
        };
        written?;
        let is_minimal = minimal >= Minimality::Operations;
        let advice = if is_minimal { "" } else { "; `shrink` may remove more" };
        let size = wrapped(&format!("shrunk to: {size}{advice}"), 2);
        let text = format!("{size}\n{}  report:  {}", excerpt.text, link(&page)?);
        Ok(Some(ShrunkFinding { outcome, is_minimal, text }))
    }

    /// Returns the finding of a failure, which is the shrunk one if there is one.
    pub fn finding(&self, program: usize, failure: &Failure) -> Option<&Path> {
        self.findings[program].get(&failure.key()).map(PathBuf::as_path)
    }

    /// Returns the verdict of the runs so far.
    pub fn verdict(&self, end: Option<&EarlyEnd>) -> Verdict {
        self.result(end).verdict
    }

    fn result(&self, end: Option<&EarlyEnd>) -> CampaignResult {
        let mut result =
            CampaignResult::new(self.plan.clone(), self.tallies.clone(), self.cpu_ms.iter().sum());
        let obstacle = self.obstacle.map(str::to_owned).or_else(|| self.extent.as_ref()?.obstacle());
        if let Some(why) = end.map(|end| end.error.to_string()).or(obstacle) {
            result = result.ended_early(why);
        }
        result = result.accepting(&self.known);
        // All programs share the known failures, so one is unseen only if none of them has it.
        let unseen = std::mem::take(&mut result.unseen_known);
        for line in &unseen {
            let is_in_none = unseen.iter().filter(|it| *it == line).count() == self.tallies.len();
            if is_in_none && !result.unseen_known.contains(line) {
                result.unseen_known.push(line.clone());
            }
        }
        for tally in &mut result.stories {
            // Unlike a story file, a program need not reach every assertion that it declares.
            tally.add_warnings(false);
            if self.allows_no_tests {
                let untested = tally.untested_lines();
                tally.warnings.retain(|warning| !untested.contains(warning));
            }
        }
        result.verdict = result.stories.iter().map(StoryTally::verdict).fold(Verdict::Holds, Verdict::max);
        result.story_cpu_ms.clone_from(&self.cpu_ms);
        result.is_nondeterministic = self.is_nondeterministic;
        // An incomplete or nondeterministic campaign cannot pass.
        result.with_obstacles()
    }

    /// Writes the reports and prints the summary. `repeat` returns the command that runs a seed of a program.
    pub fn publish(&self, end: Option<EarlyEnd>, repeat: &dyn Fn(usize, u64) -> String) -> CommandResult {
        let result = self.result(end.as_ref());
        let mut overview = Overview::new(&result, std::slice::from_ref(&self.story), None);
        overview.timer = Some(self.timer);
        overview.sweep = self.extent.as_ref().map(SweepExtent::summary);
        overview.warnings.extend_from_slice(&self.warnings);
        overview.resume = end.as_ref().map(|end| end.resume.clone());
        for (program, story) in overview.stories.iter_mut().enumerate() {
            story.name = &self.plan.stories[program];
            for failure in &mut story.failures {
                failure.finding = self.finding(program, failure.report.failure).map(Path::to_owned);
                if let Some(extent) = &self.extent {
                    // All trials have the same seed, so their faults take its place.
                    failure.facts[0] = format!("id {}", failure.report.failure.id());
                    failure.facts.extend(extent.causes(failure.report.failure));
                }
                failure.replays = vec![repeat(program, failure.report.outcome.seed)];
                let file = failure.finding.as_ref().map(|path| shell_word(&path.to_string_lossy()));
                failure.replays.extend(file.map(|file| report::command(&format!("replay {file}"))));
                failure.next = failure.replays.last().cloned();
            }
        }
        self.reports.publish(&overview, || Ok(()))?;
        end.map_or(Ok(result.verdict.exit_code()), |end| Err(end.error))
    }
}
