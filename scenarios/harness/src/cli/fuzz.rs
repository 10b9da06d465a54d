//! `stormglass fuzz`: a campaign. This file parses and prints; the campaign itself is [`crate::campaign`].

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_sim::Seed;

use super::programs::millis;
use super::progress::Progress;
use super::publish::{CI, OUTPUT, PublishOptions, ReportOptions};
use super::second_run::story_files_repeat;
use super::{args, missing_inputs, select};
use crate::campaign::{
    Campaign, CampaignEvent, CampaignPlan, CampaignResult, KnownFailures, Schedules, Shard, Workers, build,
    shard_of_environment,
};
use crate::faults::StrategyMix;
use crate::outcome::{RunResult, names_story_file};
use crate::report::{self, Overview, VerdictCounts};
use crate::run::Catalog;
use crate::run::inputs::changes::hash_of_variables;
use crate::story::context::start_of_rounds;
use crate::support::{
    CommandError, CommandResult, WIDTH, counted, duration, interrupt, print_line, print_note, real_time,
    shell_word, wrapped,
};

/// The number of seeds per story without `--seeds` and `--time`.
const DEFAULT_SEEDS: u64 = 1000;

/// A campaign warns if it estimates that more than this much time remains.
const LONG_WAIT: Duration = Duration::from_secs(600);

const SEARCH_HEADING: &str = "Search";

/// The options of a campaign.
#[derive(Args, Default)]
pub struct FuzzCommand {
    /// Story files, or names of stories or systems [default: all stories]
    #[arg(value_name = "STORY")]
    stories: Vec<String>,
    /// Number of seeds per story [default: 1000, or unlimited with --time]
    #[arg(long, short = 'n', aliases = ["runs", "iterations"], value_name = "N", value_parser = seed_count)]
    seeds: Option<u64>,
    /// First seed [default: random]
    ///
    /// A label such as `night-417` also selects a first seed. Different labels have no seeds in common.
    #[arg(long, aliases = ["seed", "start-seed"], value_name = "SEED", value_parser = args::first_seed)]
    from: Option<u64>,
    /// Budget of real time, such as 10m
    ///
    /// After the first seed, a run starts only if it is expected to end in time. Shrinking for --html takes extra time.
    #[arg(long, alias = "duration", value_name = "TIME", value_parser = duration)]
    time: Option<Duration>,
    /// Like --time, but counts the CPU time of all jobs
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    cpu: Option<Duration>,
    /// Stop at the first failure that is not known
    #[arg(long)]
    fail_fast: bool,
    /// Switch on a planted bug
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Continue an interrupted campaign
    ///
    /// STATE selects one of several campaigns in the --findings folder.
    #[arg(long, value_name = "STATE", num_args = 0..=1, require_equals = true)]
    #[arg(conflicts_with_all = ["stories", "seeds", "time", "cpu", "from", "bug", "schedule", "strategy", "setting", "shard", "corpus"])]
    resume: Option<Option<PathBuf>>,
    /// Order of events: random, fifo, pos or pctcp3. With portfolio, the seed chooses
    #[arg(long, value_name = "NAME", default_value = "portfolio", help_heading = SEARCH_HEADING, hide_short_help = true)]
    schedule: Schedules,
    /// Fault strategies, separated by commas: walk, episodes, events, elections, rotation, catch-up, races, rare,
    /// takeovers, long-outage, interruptions or dependencies-only. NAME=N changes one weight of the default mix instead
    #[arg(long, value_name = "NAMES", default_value = "mixed", help_heading = SEARCH_HEADING, hide_short_help = true)]
    strategy: StrategyMix,
    #[command(flatten)]
    pins: super::args::PinnedSettings,
    /// Folder in which failed runs are saved
    ///
    /// It also stores the campaign's progress. Campaigns and their parts can share it.
    #[arg(long, short = 'o', aliases = ["out", "output"], value_name = "DIR", default_value = "findings")]
    #[arg(help_heading = OUTPUT)]
    findings: PathBuf,
    #[command(flatten)]
    publish: PublishOptions,
    /// Replay the findings in DIR first, as regression tests
    ///
    /// A folder named corpus or stormglass-corpus need not exist yet.
    #[arg(long, value_name = "DIR", help_heading = CI)]
    corpus: Option<PathBuf>,
    /// Run part I of N of the campaign. All parts need the same --from [default: STORMGLASS_SHARD, or the
    /// job's index in GitLab, Buildkite, CircleCI, Azure Pipelines, AWS Batch, Slurm or Kubernetes]
    #[arg(long, value_name = "I/N", value_parser = crate::campaign::shard, help_heading = CI, hide_short_help = true)]
    shard: Option<Shard>,
    #[command(flatten)]
    workers: Workers,
}

/// Parses the number of seeds. If the user gave a range, the error suggests the equivalent `--from` and `--seeds`.
fn seed_count(text: &str) -> Result<u64, String> {
    let range = ["..=", "..", "-"].into_iter().find_map(|separator| {
        let (first, end) = text.split_once(separator)?;
        let is_inclusive = separator != "..";
        let count =
            end.parse::<u64>().ok()?.checked_sub(first.parse().ok()?)?.checked_add(is_inclusive.into())?;
        Some(format!("; for this range, write --from {first} --seeds {count}"))
    });
    text.parse().map_err(|_| format!("expected the number of seeds{}", range.unwrap_or_default()))
}

impl FuzzCommand {
    /// Returns the campaign of a front end, which runs all its stories.
    pub fn of_seeds(
        from: u64,
        seeds: u64,
        findings: PathBuf,
        reports: ReportOptions,
        workers: Workers,
    ) -> Self {
        let publish = reports.into();
        Self { from: Some(from), seeds: Some(seeds), findings, publish, workers, ..Self::default() }
    }

    /// Starts or resumes the campaign, replays the corpus, runs the seeds, and checks that story files are deterministic.
    /// Then reports the result, even if an error or Ctrl-C has ended the campaign early.
    pub fn execute(mut self, stories: &Catalog) -> CommandResult {
        self.refuse_story_as_output(stories)?;
        // *Known* failures do not fail the campaign. They come from `--known`, and from the stories themselves.
        let listed = self.publish.reports.known_failures()?.unwrap_or_default();
        let known = stories.iter().fold(listed, KnownFailures::with_those_of);
        let earlier = self.publish.earlier_result()?;
        let corpus_warning = self.corpus.as_deref().map_or(Ok(None), missing_inputs::missing_corpus)?;
        if corpus_warning.is_some() {
            self.corpus = None;
        }
        let plan = if self.resume.is_none() { Some(self.plan(stories)?) } else { None };
        let _signals = interrupt::catch();
        let mut campaign = self.open(plan, stories)?;

        let mut corpus_counts = None;
        let is_deterministic = self
            .run(&mut campaign, &known, &mut corpus_counts)
            .and_then(|()| story_files_repeat(stories, self.workers, &campaign));
        let result = self.result(&campaign, &known, &is_deterministic).with_unreached(stories);
        // After an error before the first run, there is nothing to report or to resume.
        let is_empty = result.stories.iter().all(|tally| tally.is_untried()) && interrupt::signal().is_none();
        let ending = is_deterministic.map(drop);
        if is_empty && let Err(error) = ending {
            campaign.remove_state()?;
            return Err(error);
        }

        let chosen = campaign.stories();
        let mut overview = Overview::new(&result, chosen, Some(campaign.folder()));
        overview.corpus = corpus_counts;
        overview.timer = Some(campaign.timer());
        overview.resume = ending.is_err().then(|| self.resume_command(&campaign));
        overview.warnings.extend(corpus_warning);
        earlier.add_to(&mut overview);
        let measure = || {
            if ending.is_ok()
                && let Err(why) = campaign.measure_findings(&mut self.workers.pool())
            {
                print_note(format!("warning: could not measure how often the failures recur: {why}"));
            }
        };
        let published = self.publish.publish(&overview, stories, self.workers, measure);
        if let (Err(_), Err(also)) = (&ending, &published) {
            print_note(also);
        }
        let code = ending.and(published)?;
        // Remove the state last, so that a campaign that is killed while reporting can be resumed to print its result.
        campaign.remove_state()?;
        Ok(code)
    }

    /// Fails for `fuzz --json STORY`, which would run other stories and write a file with the story's name.
    fn refuse_story_as_output(&self, stories: &Catalog) -> CommandResult<()> {
        let Some(name) = self.publish.json.as_deref().and_then(|path| path.to_str()) else { return Ok(()) };
        let has_no_story = self.stories.is_empty() && self.resume.is_none();
        let spelled = name.replace('-', "_");
        let is_full_name = stories.iter().any(|story| story.name() == spelled);
        let is_system = stories.iter().any(|story| story.system() == spelled);
        let is_prefix = name.contains('/') && stories.iter().any(|story| story.name().starts_with(&spelled));
        if !(is_full_name || (has_no_story && (names_story_file(name) || is_system || is_prefix))) {
            return Ok(());
        }
        let name = shell_word(name);
        let others = String::from_iter(self.stories.iter().map(|story| shell_word(story) + " "));
        Err(CommandError::usage(format!(
            "--json takes a file to write, but {name} names a story. Put --json last:\n  {}",
            report::command(&format!("fuzz {others}{name} --json"))
        )))
    }

    /// Returns the result so far. If `is_deterministic` is an error, that has ended the campaign early.
    fn result(
        &self,
        campaign: &Campaign,
        known: &KnownFailures,
        is_deterministic: &CommandResult<bool>,
    ) -> CampaignResult {
        let result = match is_deterministic {
            Ok(is_deterministic) => {
                CampaignResult { is_nondeterministic: !is_deterministic, ..campaign.result() }
            }
            Err(error) => campaign.result().ended_early(error.to_string()),
        };
        let mut result = result.accepting(known);
        if self.fail_fast && result.verdict.is_failure() {
            // Do not report known failures as unseen, because the seeds that did not run might have had them.
            result.unseen_known.clear();
        }
        result
    }

    fn resume_command(&self, campaign: &Campaign) -> String {
        let mut words =
            vec![format!("fuzz --resume={}", shell_word(&campaign.state_file().to_string_lossy()))];
        words.extend(self.fail_fast.then(|| "--fail-fast".to_owned()));
        words.extend(self.publish.arguments());
        words.extend(self.workers.arguments());
        report::command(&words.join(" "))
    }

    /// Starts or resumes the campaign. Repeating a command line that has `--from` resumes it just as `--resume` does,
    /// so that a requeued job continues its work.
    fn open(&self, plan: Option<CampaignPlan>, stories: &Catalog) -> CommandResult<Campaign> {
        let mut campaign = match plan {
            Some(plan) => Campaign::start(&self.findings, plan, self.corpus.clone(), stories)?,
            None => Campaign::resume(&self.findings, self.resume.clone().flatten().as_deref(), stories)?,
        };
        self.publish.check_coverage(campaign.plan())?;
        let mut opening = report::opening(campaign.plan(), "stories");
        if campaign.is_resumed() {
            opening += &format!("; continues after {}", counted(campaign.done(), "run"));
        }
        print_line(&wrapped(&opening, 0))?;
        // This records the current build, and returns whether another one began the campaign.
        if campaign.add_build() {
            print_note(
                "warning: this program was built again since the campaign began;\n    earlier findings may not replay",
            );
        }
        Ok(campaign)
    }

    fn plan(&self, stories: &Catalog) -> CommandResult<CampaignPlan> {
        let chosen = select::stories(stories, &self.stories)?;
        let chosen = select::with_bug(stories, chosen, self.bug.as_deref())?;
        if self.publish.coverage.is_some() && !stormglass_sim::process::probes::ARE_SUPPORTED {
            return Err(CommandError::usage(
                "--coverage needs Linux on x86-64; for Rust tests, use `cargo llvm-cov`",
            ));
        }
        let shard = self.shard()?;
        if shard.is_some_and(|shard| shard.of > 1) && self.from.is_none() {
            return Err(CommandError::usage(
                "a part of a campaign needs --from, with the same seed or label for all parts.\n\
                 To run the whole campaign here, pass --shard 1/1.",
            ));
        }
        let from = self.from.unwrap_or_else(|| start_of_rounds(Seed::fresh().0));
        let names: Vec<String> = chosen.iter().map(|story| story.name().to_owned()).collect();
        Ok(CampaignPlan {
            stormglass: build().into(),
            programs: stories.common_hash(&names),
            variables: hash_of_variables(&names),
            stories: names,
            from,
            first_seeds: Vec::new(),
            seeds: self.seeds.or(if self.time.or(self.cpu).is_some() { None } else { Some(DEFAULT_SEEDS) }),
            time_ms: self.time.map(millis),
            cpu_budget_ms: self.cpu.map(millis),
            shard,
            bug: self.bug.clone(),
            schedule: self.schedule,
            strategy: self.strategy,
            settings: self.pins.values(),
            records_coverage: self.publish.coverage.is_some(),
        })
    }

    /// Returns the shard to run, taken from `--shard` or else from environment variables.
    fn shard(&self) -> CommandResult<Option<Shard>> {
        if self.shard.is_some() {
            return Ok(self.shard);
        }
        let found = shard_of_environment(&|name| std::env::var(name).ok()).map_err(CommandError::Usage)?;
        let Some((shard, variable)) = found else { return Ok(None) };
        if self.from.is_none() || self.publish.reports.verbose {
            print_line(&format!("{variable} selects part {shard} of the campaign"))?;
        }
        Ok(Some(shard))
    }

    /// Runs the corpus and the seeds, and prints new failures and the progress. If the corpus passes, its counts go to
    /// `corpus_counts`, for the last line.
    fn run(
        &self,
        campaign: &mut Campaign,
        known: &KnownFailures,
        corpus_counts: &mut Option<String>,
    ) -> CommandResult<()> {
        let pool = &mut self.workers.pool();
        let must_stop = Cell::new(false);
        let report_failure = |outcome: &RunResult| {
            if self.fail_fast && outcome.failures.first().is_some_and(|failure| failure.verdict.is_failure())
            {
                must_stop.set(true);
            }
            print_line(&report::failure(outcome, &outcome.reference()))
        };
        let is_verbose = self.publish.reports.verbose;

        let mut has_failed = false;
        let counts = campaign.run_corpus(pool, known, is_verbose, &mut |event| {
            let CampaignEvent::Failure(outcome) = event else { return Ok(()) };
            has_failed = true;
            report_failure(outcome)
        })?;
        if let Some((folder, counts)) = counts {
            if has_failed || is_verbose || counts.len() > WIDTH / 2 {
                print_line(&wrapped(&format!("--corpus {}: {counts}", folder.display()), 0))?;
            } else {
                *corpus_counts = Some(counts);
            }
        }

        campaign.rehearse(pool, known, report::titles)?;
        let plan = campaign.plan();
        // Only a campaign without a time budget needs an estimate of its duration.
        let mut awaits_estimate = plan.time_ms.or(plan.cpu_budget_ms).is_none();
        let progress = Progress::of_campaign(if awaits_estimate { plan.total() } else { None }, is_verbose);
        progress.skip(campaign.done());
        let failed = |tallies: &[_]| format!("{} failed", VerdictCounts::of(tallies).failed);
        campaign.run(pool, known, &must_stop, &mut |event| match event {
            CampaignEvent::Failure(outcome) => progress.aside(|| report_failure(outcome)),
            CampaignEvent::Passed(runs, tallies) => {
                (0..runs).for_each(|_| progress.step_and(|| failed(tallies)));
                Ok(())
            }
            CampaignEvent::Counted(_, _, tallies) => {
                progress.step_and(|| failed(tallies));
                if awaits_estimate && let Some(left) = progress.time_left() {
                    awaits_estimate = false;
                    if left > LONG_WAIT {
                        let left = real_time(left);
                        let text =
                            format!("warning: this will take about {left}; Ctrl-C keeps the results so far");
                        progress.aside(|| print_note(text));
                    }
                }
                Ok(())
            }
        })?;
        drop(progress);
        if is_verbose && let Some(costs) = pool.costs().describe() {
            print_note(costs);
        }
        Ok(())
    }
}
