//! `stormglass explore`: runs a small story in every order of its events, as a model checker does. Each order is called
//! a *schedule*, and the simulator's `Search` chooses the next one.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_sim::Schedule;
use stormglass_sim::schedule::search::{Explored, Search};

use super::progress::Progress;
use super::run_name::RunName;
use super::select;
use super::subject::RunArgs;
use crate::campaign::{Recipe, SavedRun};
use crate::outcome::{RunOrigin, RunResult, Verdict};
use crate::run::Catalog;
use crate::support::{CommandError, CommandResult, Stopwatch, print_json, print_line, shell_word, span};
use crate::{report, run};

#[derive(Args)]
#[command(
    mut_arg("what", |it| it.help("A story with few nodes and messages, STORY:SEED[:BUG], or a finding of one")),
    mut_arg("seed", |it| it.help("Seed for all random decisions except the order of events [default: 0]"))
)]
pub(crate) struct ExploreCommand {
    #[command(flatten)]
    name: RunName,
    /// Maximum number of runs
    #[arg(long, value_name = "RUNS", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    budget: u64,
    /// Folder for the finding, if an order fails
    #[arg(long, value_name = "DIR", default_value = "findings")]
    findings: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The output of `--json`.
#[derive(Serialize)]
struct ExploreJson<'a> {
    story: &'a str,
    seed: u64,
    schedules: u64,
    redundant: u64,
    longest: usize,
    complete: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<&'a RunResult>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
}

impl ExploreCommand {
    pub(crate) fn execute(mut self, stories: &Catalog) -> CommandResult {
        let run_args = RunArgs { name: std::mem::take(&mut self.name), ..RunArgs::default() };
        let Recipe { story, seed, bug, .. } = run_args.select(stories, Some(0))?.recipe;
        if stories.profile(&story).is_loaded_from_file() {
            return Err(CommandError::usage(
                "executables have too many orders of events to explore: use `fuzz`",
            ));
        }
        let story = select::story(stories, &story)?;
        if story.has_trials() {
            let why = "only a test with the setting `native = true` can be explored";
            return Err(CommandError::usage(format!("{}: {why}", story.name())));
        }
        let recipe = Recipe::of_seed(story.name(), seed, bug.as_deref()).under(Schedule::Asynchronous);
        let request = recipe.clone().request();
        let (clock, progress) = (Stopwatch::start(), Progress::searching());
        let mut search = Search::new(self.budget);
        let mut found = None;
        while let Some(planned) = search.next_run() {
            let (outcome, choices) = run::explore_once(story, &request, planned);
            let overrides = choices.overrides();
            search.learn(choices);
            if search.explored().schedules.is_multiple_of(64) {
                progress.message(format!("{} schedules", search.explored().schedules));
            }
            if outcome.violation().is_some() {
                let outcome = RunResult { lineage: RunOrigin::Altered, ..outcome };
                found = Some(SavedRun::new(&Recipe { overrides, ..recipe.clone() }, outcome));
                break;
            }
        }
        drop(progress);
        self.print(&recipe, &search.explored(), found, clock.elapsed())
    }

    /// Saves the finding, and prints the result.
    fn print(
        &self,
        recipe: &Recipe,
        explored: &Explored,
        found: Option<SavedRun>,
        took: Duration,
    ) -> CommandResult {
        let save = |finding: &SavedRun| finding.clone().keep_in(&self.findings, None).map(|kept| kept.path);
        let file = found.as_ref().map(save).transpose().map_err(|error| {
            CommandError::Internal(format!("--findings {}: {error}", self.findings.display()))
        })?;
        let failure = found.as_ref().and_then(|finding| finding.expected.as_ref());
        let Explored { schedules, redundant, longest, complete } = *explored;
        if self.json {
            let (story, seed) = (recipe.story.as_str(), recipe.seed);
            print_json(&ExploreJson { story, seed, schedules, redundant, longest, complete, failure, file })?;
        } else {
            if let (Some(outcome), Some(file)) = (failure, &file) {
                print_line(&report::failure(outcome, &shell_word(&file.to_string_lossy())))?;
            }
            let took = span(took);
            let result = if failure.is_some() {
                format!("found in schedule {schedules}, in {took}")
            } else if complete {
                let state = "explored completely".green();
                format!("{state}: {schedules} schedules, of up to {longest} events, in {took}")
            } else {
                let state = "not explored completely".yellow();
                format!("{state}: no failure in {schedules} schedules, in {took}.\n  Raise --budget.")
            };
            print_line(&format!("{}: {result}", recipe.story.bold()))?;
        }
        let verdict = match failure {
            Some(outcome) => outcome.verdict,
            None if complete => Verdict::Holds,
            None => Verdict::Undecided,
        };
        Ok(verdict.exit_code())
    }
}
