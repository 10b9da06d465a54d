//! `stormglass fuzz`: a campaign. This file parses and prints; the campaign itself is [`crate::campaign`].

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use stormglass_sim::Seed;

use super::args;
use super::control_run::{ControlRuns, FIRST_RUNS};
use super::progress::Progress;
use super::publish::Publish;
use super::second_run::story_files_repeat;
use super::{CommandResult, select};
use crate::campaign::{
    Campaign, CampaignResult, Event, FILES_PER_FAILURE, Known, Plan, Pool, Schedules, Shard, Workers, build,
    shard_of_environment,
};
use crate::faults::Mix;
use crate::outcome::{RunResult, Verdict};
use crate::recording::changes::hash_of_variables;
use crate::report;
use crate::run::catalog::Catalog;
use crate::support::error::CommandError;
use crate::support::terminal::{print_line, print_note};
use crate::support::units::{counted, span};

/// The number of seeds per story without `--seeds` and `--time`.
const SEEDS: u64 = 1000;

/// A campaign prints its expected duration if it estimates that more than this much time remains.
const LONG: Duration = Duration::from_secs(30);

#[derive(Args)]
pub(crate) struct Fuzz {
    /// Stories by name or prefix, or TOML files [default: all]
    #[arg(value_name = "STORY")]
    stories: Vec<String>,
    /// Number of seeds per story [default: 1000, or unlimited with --time or --cpu]
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// Stop after this much real time. Runs in flight, up to two per job, still finish
    #[arg(long, value_name = "TIME", value_parser = crate::support::units::duration)]
    time: Option<Duration>,
    /// Stop after the runs have used this much CPU time, on all cores together. Runs in flight still finish
    #[arg(long, value_name = "TIME", value_parser = crate::support::units::duration)]
    cpu: Option<Duration>,
    /// Stop at the first failure that is not a known one
    #[arg(long)]
    fail_fast: bool,
    /// File of known failures, which are counted but do not fail the campaign. Each line is
    /// `ID STORY: REASON`, or with a rate `ID FAILED/RUNS STORY: REASON`
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// First seed, as a number, or a text from which it is derived, such as `night-417`: different texts have no
    /// seeds in common [default: a new seed, which is printed]
    #[arg(long, value_name = "N | TEXT", value_parser = args::first_seed)]
    from: Option<u64>,
    /// Switch on a planted bug
    #[arg(long)]
    bug: Option<String>,
    /// Scheduling strategy for all seeds; `portfolio` shares them among random, pos and pctcp3
    #[arg(long, value_name = "NAME", default_value = "portfolio")]
    schedule: Schedules,
    /// Fault strategies, separated by commas: walk, episodes, events, elections, rotation or catch-up. NAME=N changes
    /// one weight of the default mix instead
    #[arg(long, value_name = "NAMES", default_value = "mixed")]
    strategy: Mix,
    /// Run shard I of N of the campaign. Needs --from, which must be the same for all shards [default: read
    /// from the environment: STORMGLASS_SHARD, or the variables of GitLab, Buildkite, CircleCI, Azure
    /// Pipelines, AWS Batch, Slurm and Kubernetes]
    #[arg(long, value_name = "I/N", value_parser = crate::campaign::shard)]
    shard: Option<Shard>,
    /// Folder for the findings, and for the state of the campaign while it runs. Any number of campaigns and
    /// shards can share it
    #[arg(long, value_name = "DIR", default_value = "findings")]
    findings: PathBuf,
    /// Continue the campaign that was interrupted in the folder of --findings, or the one with this state.
    /// Repeating its command line with --from does the same
    #[arg(
        long,
        value_name = "STATE",
        num_args = 0..=1,
        require_equals = true,
        conflicts_with_all = ["stories", "seeds", "time", "cpu", "from", "bug", "schedule", "strategy", "shard", "corpus"]
    )]
    resume: Option<Option<PathBuf>>,
    /// Folder of earlier findings, which run before the campaign's own seeds
    #[arg(long, value_name = "DIR")]
    corpus: Option<PathBuf>,
    #[command(flatten)]
    publish: Publish,
    #[command(flatten)]
    workers: Workers,
}

impl Fuzz {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let known = self.known.as_deref().map(Known::load).transpose()?.unwrap_or_default();
        let known = stories.iter().fold(known, Known::with_those_of);
        let earlier = self.publish.earlier()?;
        let mut campaign = self.open(stories)?;
        let mut controls = ControlRuns::new(self.workers);
        if let Err(error) =
            run(&mut campaign, &mut self.workers.pool(), &known, &mut controls, self.fail_fast)
        {
            if campaign.done() == 0 {
                campaign.remove_state()?;
            }
            return Err(error);
        }
        let mut result = campaign.result(stories).accepting(&known);
        if self.fail_fast && result.verdict.is_failure() {
            // Do not report known failures as unseen, because the seeds that did not run might have had them.
            result.unseen_known.clear();
        }
        let overview = report::Overview::new(&result, campaign.folder(), earlier.as_ref());
        let code = self.publish.publish(&overview, || {
            print_line(&report::summary(&overview, Some(campaign.elapsed())))?;
            findings_text(&result, campaign.folder()).map_or(Ok(()), |text| print_line(&text))
        })?;
        result.stories.iter().for_each(|tally| _ = controls.check(tally));
        controls.warnings().try_for_each(|warning| print_line(warning))?;
        self.publish.write_pages(&overview, stories, self.workers, Some(campaign.elapsed()))?;
        if let Err(CommandError::Usage(why) | CommandError::Internal(why)) =
            campaign.measure_findings(&mut self.workers.pool())
        {
            print_note(format!("the findings do not say how often their failures recur: {why}"));
        }
        // Last: a campaign that is killed before this prints its result when it is resumed.
        campaign.remove_state()?;
        Ok(if story_files_repeat(stories, self.workers, &result.plan)? {
            code
        } else {
            Verdict::Broken.exit_code()
        })
    }

    /// Starts or resumes the campaign. It is resumed by --resume, and by the same command line with --from: a
    /// job that is requeued repeats it.
    fn open(&self, stories: &Catalog) -> Result<Campaign, CommandError> {
        let mut campaign = match &self.resume {
            Some(state) => Campaign::resume(&self.findings, state.as_deref(), stories)?,
            None => Campaign::start(&self.findings, self.plan(stories)?, self.corpus.clone(), stories)?,
        };
        if campaign.is_resumed() {
            print_line(&format!("continues after {} runs", campaign.done()))?;
        }
        if campaign.add_build() {
            print_note(
                "this program was built again since the campaign began: where its code has changed, seeds mean other runs, and \
                 earlier findings may not replay",
            );
        }
        Ok(campaign)
    }

    fn plan(&self, stories: &Catalog) -> Result<Plan, CommandError> {
        let chosen = select::stories(stories, &self.stories)?;
        let chosen = select::with_bug(stories, chosen, self.bug.as_deref())?;
        let shard = self.shard()?;
        if shard.is_some_and(|shard| shard.of > 1) && self.from.is_none() {
            return Err(CommandError::usage(
                "a shard of a campaign needs --from, with the same number or text for all shards: otherwise each shard has other \
                 seeds; --shard 1/1 runs the whole campaign here",
            ));
        }
        let from = self.from.unwrap_or_else(|| Seed::fresh().0);
        if self.from.is_none() {
            print_line(&format!("seeds from {from}"))?;
        }
        let names: Vec<String> = chosen.iter().map(|story| story.name().to_owned()).collect();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Ok(Plan {
            stormglass: build().into(),
            programs: stories.common_hash(&names),
            variables: hash_of_variables(&names),
            stories: names,
            from,
            seeds: self.seeds.or(if self.time.or(self.cpu).is_some() { None } else { Some(SEEDS) }),
            time_ms: self.time.map(millis),
            cpu_budget_ms: self.cpu.map(millis),
            shard,
            bug: self.bug.clone(),
            schedule: self.schedule,
            strategy: self.strategy,
        })
    }

    /// Returns the shard to run, taken from `--shard` or else from environment variables.
    fn shard(&self) -> Result<Option<Shard>, CommandError> {
        if self.shard.is_some() {
            return Ok(self.shard);
        }
        let found = shard_of_environment(&|name| std::env::var(name).ok()).map_err(CommandError::Usage)?;
        let Some((shard, variable)) = found else { return Ok(None) };
        print_line(&format!("shard {shard} of the campaign, by {variable}"))?;
        Ok(Some(shard))
    }
}

/// Says where the findings are, if there are any.
fn findings_text(result: &CampaignResult, folder: &Path) -> Option<String> {
    result.stories.iter().find_map(|tally| tally.failure_reports().next())?;
    let failures = result.stories.iter().flat_map(|tally| tally.failures.values());
    let unsaved = failures.map(|failure| failure.count.saturating_sub(FILES_PER_FAILURE as u64)).sum::<u64>();
    let more = if unsaved > 0 {
        let runs = counted(unsaved, "more run");
        format!(", the {FILES_PER_FAILURE} lowest seeds of each failure; {runs} failed")
    } else {
        String::new()
    };
    Some(format!("findings are in {}{more}", folder.join("").display()))
}

/// Runs the campaign and prints its failures and its progress.
fn run(
    campaign: &mut Campaign,
    pool: &mut Pool,
    known: &Known,
    controls: &mut ControlRuns,
    fails_fast: bool,
) -> Result<(), CommandError> {
    let stop = Cell::new(false);
    let print = |outcome: &RunResult, replay: &str| {
        stop.set(
            stop.get() || fails_fast && outcome.failures.first().is_some_and(|it| it.verdict.is_failure()),
        );
        print_line(&report::failure(outcome, replay))
    };
    let corpus = campaign.run_corpus(pool, known, &mut |event| match event {
        Event::Failure(outcome, replay) => print(outcome, replay),
        Event::Counted(..) => Ok(()),
    })?;
    if let Some(summary) = corpus {
        print_line(&summary)?;
    }
    let progress = Progress::new(campaign.plan().total());
    progress.skip(campaign.done());
    progress.hint("  (Ctrl-C loses nothing: --resume continues)");
    let plan = campaign.plan();
    let mut awaits_estimate = plan.time_ms.or(plan.cpu_budget_ms).is_none();
    campaign.run(pool, known, &stop, &mut |event| match event {
        Event::Failure(outcome, replay) => progress.aside(|| print(outcome, replay)),
        Event::Counted(tallies, elapsed) => {
            progress.step_and(|| report::standing(tallies, Some(elapsed)));
            for tally in tallies.iter().filter(|tally| tally.runs == FIRST_RUNS) {
                if let Some(warning) = controls.check(tally) {
                    progress.aside(|| print_note(warning));
                }
            }
            if awaits_estimate && let Some(left) = progress.time_left() {
                awaits_estimate = false;
                if left > LONG {
                    let advice = "--seeds, --time, --cpu and --fail-fast end it earlier";
                    let text = format!("expected to take about {} more; {advice}", span(left));
                    progress.aside(|| print_note(text));
                }
            }
            Ok(())
        }
    })?;
    drop(progress);
    if stop.get() {
        print_line("started no more runs after the first failure (--fail-fast)")?;
    }
    pool.costs().describe().into_iter().for_each(print_note);
    Ok(())
}
