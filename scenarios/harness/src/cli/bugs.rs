//! `stormglass bugs`: switches on each planted bug, to show that the checks of its story find it. A *harmless variant*
//! is planted in the same way, but the checks must not report it.

use std::time::Duration;

use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_sim::Schedule;

use super::progress::Progress;
use super::{args, select};
use crate::campaign::{Pool, Schedules, Workers};
use crate::outcome::{RunResult, Verdict};
use crate::report::title;
use crate::run::Catalog;
use crate::story::StoryDefinition;
use crate::support::{CommandError, CommandResult, counted, print_json, print_line, printable};

#[derive(Args)]
pub(crate) struct BugsCommand {
    /// Name of a system or story [default: all stories]
    system: Option<String>,
    /// Number of seeds after which a bug counts as missed
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Number of seeds that a harmless variant must pass [default: --seeds]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), hide_short_help = true)]
    harmless_seeds: Option<u64>,
    /// Plant only this bug
    #[arg(long, value_name = "BUG")]
    bug: Option<String>,
    /// CPU time after which a bug counts as missed, even if seeds are left
    #[arg(long, value_name = "TIME", value_parser = crate::support::duration, hide_short_help = true)]
    cpu: Option<Duration>,
    /// First seed
    #[arg(long, value_name = "N", default_value = "0", value_parser = args::seed)]
    from: u64,
    /// Order of events: random, fifo, pos or pctcp3. With portfolio, the seed chooses
    #[arg(long, value_name = "NAME", default_value = "portfolio", hide_short_help = true)]
    schedule: Schedules,
    /// Print the table as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    workers: Workers,
}

/// The search for one bug or harmless variant in one story, and a row of the result.
#[derive(Default, Serialize)]
struct BugSearch {
    bug: &'static str,
    story: &'static str,
    harmless: bool,
    caught: bool,
    /// The check that reported the bug, with the violated claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    oracle: Option<String>,
    /// What went wrong, for the table. A claim alone would read as if it held.
    #[serde(skip)]
    title: Option<String>,
    /// The number of seeds until the bug was caught, or that a harmless variant passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    seeds: Option<u64>,
    /// Seconds of CPU time, only with `--cpu`: it differs from run to run.
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu: Option<f64>,
    /// The schedule and the weather of the run that caught the bug.
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule: Option<Schedule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    weather: Vec<String>,
    #[serde(skip)]
    started_seeds: u64,
}

struct FailedSeed {
    /// The number of seeds before it.
    index: usize,
    outcome: RunResult,
    /// The CPU time of the search until this run ended.
    cpu_seconds: f64,
}

impl BugsCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let chosen = select::stories(stories, self.system.as_slice())?;
        let mut searches = Vec::new();
        for story in &chosen {
            let search = |&bug| BugSearch { bug, story: story.name(), ..BugSearch::default() };
            searches.extend(story.bugs().iter().map(search));
            searches.extend(story.harmless().iter().map(|bug| BugSearch { harmless: true, ..search(bug) }));
        }
        if let Some(bug) = &self.bug {
            select::with_bug(stories, chosen, Some(bug))?;
            searches.retain(|search| search.bug == bug);
        }
        if searches.is_empty() {
            return Err(CommandError::usage("none of these stories has a planted bug to catch"));
        }
        let progress = Progress::new(None);
        let mut pool = self.workers.pool();
        // One bug at a time, since seeds after the first failure would be wasted.
        for search in &mut searches {
            search.run(select::story(stories, search.story)?, &mut pool, &self, &progress)?;
        }
        drop(progress);
        if self.json {
            print_json(&searches)?;
        } else {
            print_line(&table(&searches))?;
            print_line(&summary(&searches))?;
        }
        // Exit with 1 if a bug was missed, or a harmless variant was reported.
        Ok(u8::from(searches.iter().any(|search| search.caught == search.harmless)))
    }
}

impl BugSearch {
    /// Runs seeds in ascending order until one fails. Waits for lower seeds in progress, so that the result
    /// does not depend on the number of processes.
    fn run(
        &mut self,
        story: &StoryDefinition,
        pool: &mut Pool,
        options: &BugsCommand,
        progress: &Progress,
    ) -> CommandResult<()> {
        let max_seeds =
            if self.harmless { options.harmless_seeds.unwrap_or(options.seeds) } else { options.seeds };
        let max_cpu = options.cpu.map_or(f64::INFINITY, |cpu| cpu.as_secs_f64());
        let pool_cpu = pool.cpu_seconds();
        let cpu_at_start = pool_cpu.get();
        let used_cpu = || pool_cpu.get() - cpu_at_start;
        let (bug, mut earliest) = (Some(self.bug), None::<FailedSeed>);
        let indices =
            (0..max_seeds).take_while(|_| used_cpu() < max_cpu).inspect(|_| self.started_seeds += 1);
        let recipes =
            indices.map(|index| options.schedule.recipe(story, options.from.wrapping_add(index), bug));
        pool.run_until(recipes, &mut |request, outcome| {
            progress.step();
            if outcome.verdict.is_failure()
                && earliest.as_ref().is_none_or(|failed| request.tag < failed.index)
            {
                earliest = Some(FailedSeed { index: request.tag, outcome, cpu_seconds: used_cpu() });
            }
            earliest.is_some()
        })?;
        // A bug caught after the budget ran out counts as missed.
        let failed = earliest.filter(|failed| failed.cpu_seconds <= max_cpu);
        if options.cpu.is_some() {
            self.cpu = Some(failed.as_ref().map_or_else(used_cpu, |failed| failed.cpu_seconds));
        }
        if let Some(FailedSeed { index, outcome, .. }) = failed {
            if outcome.verdict == Verdict::Broken {
                let why = outcome.violation().map(|violation| violation.witness.clone()).unwrap_or_default();
                return Err(CommandError::Internal(format!("{}: {why}", outcome.reference())));
            }
            self.caught = true;
            self.seeds = Some(index as u64 + 1);
            self.oracle = outcome.violation().map(|violation| violation.portable_signature());
            self.title = outcome.failures.first().map(|failure| printable(&title(failure, &outcome)));
            self.schedule = Some(outcome.schedule);
            self.weather = outcome.weather;
        } else if self.harmless {
            self.seeds = Some(self.started_seeds);
        }
        Ok(())
    }
}

fn table(searches: &[BugSearch]) -> String {
    let bug_width = searches.iter().map(|search| search.bug.len()).max().unwrap_or(0);
    let story_width = searches.iter().map(|search| search.story.len()).max().unwrap_or(0);
    let mut text = String::new();
    for search in searches {
        let result = match (search.seeds.map(|seeds| counted(seeds, "seed")), &search.title) {
            (Some(seeds), Some(title)) if search.harmless => {
                format!("{} after {seeds}  {title}", "flagged, though harmless".red())
            }
            (Some(seeds), Some(title)) => format!("{} after {seeds}  {title}", "caught".green()),
            (Some(seeds), None) => format!("{} {seeds}, as a harmless variant must", "survived".green()),
            (None, _) => format!("{} in {} seeds", "missed".red(), search.started_seeds),
        };
        text += &format!("{:bug_width$}  {:story_width$}  {result}\n", search.bug, search.story);
    }
    text
}

/// Returns the last line: the number of bugs caught, and of harmless variants reported.
fn summary(searches: &[BugSearch]) -> String {
    let (harmless, bugs): (Vec<_>, Vec<_>) = searches.iter().partition(|search| search.harmless);
    let caught = |group: &[&BugSearch]| group.iter().filter(|search| search.caught).count();
    let mut text = format!("{} of {} caught", caught(&bugs), bugs.len());
    if !harmless.is_empty() {
        text += &format!(", {} of {} harmless ones flagged", caught(&harmless), harmless.len());
    }
    text
}
