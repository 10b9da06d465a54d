//! `stormglass bugs`: switches on each planted bug, to show that the checks of its story find it.

use std::time::Duration;

use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_sim::Schedule;

use super::progress::Progress;
use super::{CommandResult, args, select};
use crate::campaign::{Pool, RunRequest, Schedules, Workers};
use crate::outcome::RunResult;
use crate::run::Catalog;
use crate::story::Story;
use crate::support::{CommandError, print_json, print_line};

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

/// The search for one bug in a story that must catch it, or for a harmless variant in one that must not
/// report it.
#[derive(Serialize)]
struct BugSearch {
    bug: &'static str,
    story: &'static str,
    harmless: bool,
    caught: bool,
    /// The check that reported the bug, with the violated claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    oracle: Option<String>,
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
    /// The number of seeds that have been handed to workers.
    #[serde(skip)]
    given: u64,
}

impl BugsCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let pattern: Vec<String> = self.system.clone().into_iter().collect();
        let chosen = select::stories(stories, &pattern)?;
        let mut searches: Vec<BugSearch> = chosen
            .iter()
            .flat_map(|story| {
                let bugs = story.bugs().iter().map(|bug| BugSearch::new(bug, story.name(), false));
                bugs.chain(story.harmless().iter().map(|bug| BugSearch::new(bug, story.name(), true)))
            })
            .collect();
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
    fn new(bug: &'static str, story: &'static str, harmless: bool) -> BugSearch {
        let (caught, oracle, seeds, schedule, weather) = (false, None, None, None, Vec::new());
        BugSearch { bug, story, harmless, caught, oracle, seeds, cpu: None, schedule, weather, given: 0 }
    }

    /// Runs seeds in ascending order until one fails. Waits for lower seeds in progress, so that the result
    /// does not depend on the number of processes.
    fn run(
        &mut self,
        story: &Story,
        pool: &mut Pool,
        bugs: &BugsCommand,
        progress: &Progress,
    ) -> Result<(), CommandError> {
        let BugsCommand { from, seeds, schedule, .. } = *bugs;
        let most = bugs.harmless_seeds.filter(|_| self.harmless).unwrap_or(seeds);
        // The failure of the earliest seed: its offset from `--from`, its outcome, and the CPU time used until then.
        let first: std::cell::RefCell<Option<(usize, RunResult, f64)>> = std::cell::RefCell::default();
        let bug = self.bug;
        let given = &mut self.given;
        let (spent, budget) = (pool.cpu_seconds(), bugs.cpu.map_or(f64::INFINITY, |cpu| cpu.as_secs_f64()));
        let before = spent.get();
        let mut next = || {
            let more = first.borrow().is_none() && *given < most && spent.get() - before < budget;
            more.then(|| {
                *given += 1;
                let seed = from.wrapping_add(*given - 1);
                let request = schedule.request(story, seed, Some(bug));
                RunRequest { tag: (*given - 1) as usize, ..request }
            })
        };
        let mut done = |request: &RunRequest, outcome: RunResult| {
            progress.step();
            let mut first = first.borrow_mut();
            let is_first = first.as_ref().is_none_or(|(place, ..)| request.tag < *place);
            if outcome.verdict.is_failure() && is_first {
                *first = Some((request.tag, outcome, spent.get() - before));
            }
        };
        pool.drive(&mut next, &mut done)?;
        // Runs still in progress do not count. A bug caught after the budget ran out counts as missed.
        let first = first.into_inner().filter(|(.., cpu)| *cpu <= budget);
        self.cpu = bugs.cpu.map(|_| first.as_ref().map_or(spent.get() - before, |(.., cpu)| *cpu));
        if let Some((place, outcome, _)) = first {
            if outcome.verdict == crate::outcome::Verdict::Broken {
                let why = outcome.violation().map(|violation| violation.witness.clone()).unwrap_or_default();
                return Err(CommandError::Internal(format!("{}: {why}", outcome.reference())));
            }
            self.caught = true;
            self.seeds = Some(place as u64 + 1);
            self.oracle = outcome.violation().map(|it| it.portable_signature());
            self.schedule = Some(outcome.schedule);
            self.weather = outcome.weather;
        } else if self.harmless {
            self.seeds = Some(self.given);
        }
        Ok(())
    }
}

fn table(searches: &[BugSearch]) -> String {
    let wide = |cell: fn(&BugSearch) -> usize| searches.iter().map(cell).max().unwrap_or(0);
    let (bugs, stories) = (wide(|search| search.bug.len()), wide(|search| search.story.len()));
    let mut text = String::new();
    for search in searches {
        let request = if search.seeds == Some(1) { "seed" } else { "seeds" };
        let result = match (search.seeds, &search.oracle) {
            (Some(seeds), Some(oracle)) if search.harmless => {
                format!("{} after {seeds} {request}  {oracle}", "flagged, though harmless".red())
            }
            (Some(seeds), Some(oracle)) => {
                format!("{} after {seeds} {request}  {oracle}", "caught".green())
            }
            (Some(seeds), None) => {
                format!("{} {seeds} {request}, as a harmless variant must", "survived".green())
            }
            (None, _) => format!("{} in {} seeds", "missed".red(), search.given),
        };
        text.push_str(&format!("{:bugs$}  {:stories$}  {result}\n", search.bug, search.story));
    }
    text
}

/// Returns the last line: the number of bugs caught, and of harmless variants reported.
fn summary(searches: &[BugSearch]) -> String {
    let count = |harmless, caught| {
        searches.iter().filter(|search| search.harmless == harmless && search.caught == caught).count()
    };
    let bugs = count(false, true) + count(false, false);
    let mut text = format!("{} of {bugs} caught", count(false, true));
    let harmless = count(true, true) + count(true, false);
    if harmless > 0 {
        text.push_str(&format!(", {} of {harmless} harmless ones flagged", count(true, true)));
    }
    text
}
