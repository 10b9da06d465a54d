//! `stormglass fuzz`: a campaign. This file parses and prints; the campaign itself is [`crate::campaign`].

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_sim::Seed;

use super::progress::Progress;
use super::publish::{CI, OUTPUT, PublishOptions, ReportOptions};
use super::second_run::story_files_repeat;
use super::{CommandResult, args, missing_inputs, select};
use crate::campaign::{
    Campaign, CampaignEvent, CampaignPlan, CampaignResult, KnownFailures, Schedules, Shard, Workers, build,
    shard_of_environment,
};
use crate::faults::StrategyMix;
use crate::outcome::{PinnedSettings, RunResult, names_story_file};
use crate::report::{self, Overview, VerdictCounts};
use crate::run::Catalog;
use crate::run::inputs::changes::hash_of_variables;
use crate::support::{
    CommandError, WIDTH, counted, duration, interrupt, print_line, print_note, real_time, shell_word, wrapped,
};

/// The number of seeds per story without `--seeds` and `--time`.
const SEEDS: u64 = 1000;

/// A campaign warns if it estimates that more than this much time remains.
const LONG: Duration = Duration::from_secs(600);

/// The heading of the options that change how runs are generated.
const SEARCH: &str = "Search";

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
    #[arg(
        long,
        value_name = "STATE",
        num_args = 0..=1,
        require_equals = true,
        conflicts_with_all = ["stories", "seeds", "time", "cpu", "from", "bug", "schedule", "strategy", "setting", "shard", "corpus"]
    )]
    resume: Option<Option<PathBuf>>,
    /// Order of events: random, fifo, pos or pctcp3. With portfolio, the seed chooses
    #[arg(long, value_name = "NAME", default_value = "portfolio", help_heading = SEARCH, hide_short_help = true)]
    schedule: Schedules,
    /// Fault strategies, separated by commas: walk, episodes, events, elections, rotation or catch-up. NAME=N changes
    /// one weight of the default mix instead
    #[arg(long, value_name = "NAMES", default_value = "mixed", help_heading = SEARCH, hide_short_help = true)]
    strategy: StrategyMix,
    #[command(flatten)]
    pins: PinnedSettings,
    /// Folder in which failed runs are saved
    ///
    /// It also holds the campaign's progress. Campaigns and shards can share it.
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
    /// Run shard I of N of the campaign. All shards need the same --from [default: STORMGLASS_SHARD, or the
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
        let count = end.parse::<u64>().ok()?.checked_sub(first.parse().ok()?)?;
        Some(format!(
            "; for this range, write --from {first} --seeds {}",
            count.checked_add((separator != "..").into())?
        ))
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
        Self {
            from: Some(from),
            seeds: Some(seeds),
            findings,
            publish: reports.into(),
            workers,
            ..Self::default()
        }
    }

    /// Runs the campaign and reports its result, even if it ends early.
    pub fn execute(mut self, stories: &Catalog) -> CommandResult {
        self.refuse_story_as_output(stories)?;
        // The known failures are those of `--known`, and those that the stories list themselves.
        let known = stories
            .iter()
            .fold(self.publish.reports.known()?.unwrap_or_default(), KnownFailures::with_those_of);
        let earlier = self.publish.earlier()?;
        // A corpus that does not exist yet is skipped, with this warning.
        let no_corpus = self.corpus.as_deref().map_or(Ok(None), missing_inputs::missing_corpus)?;
        self.corpus.take_if(|_| no_corpus.is_some());
        let plan = self.resume.is_none().then(|| self.plan(stories)).transpose()?;
        let _signals = interrupt::catch();
        let mut campaign = self.open(plan, stories)?;

        let mut corpus = None;
        let repeats = self
            .run(&mut campaign, &known, &mut corpus)
            .and_then(|()| story_files_repeat(stories, self.workers, &campaign));
        let result = self.result(&campaign, &known, &repeats).with_unreached(stories);
        // After an error before the first run, there is nothing to report or to resume.
        let is_empty = result.stories.iter().all(|tally| tally.is_untried()) && interrupt::signal().is_none();
        let ending = match repeats {
            Err(error) if is_empty => {
                campaign.remove_state()?;
                return Err(error);
            }
            repeats => repeats.map(drop),
        };

        let chosen = campaign.stories()?;
        let mut overview = Overview::new(&result, &chosen, Some(campaign.folder()));
        overview.corpus = corpus;
        overview.timer = Some(campaign.timer());
        overview.resume = ending.is_err().then(|| self.resume_command(&campaign));
        overview.warnings.extend(no_corpus);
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
    fn refuse_story_as_output(&self, stories: &Catalog) -> Result<(), CommandError> {
        let Some(name) = self.publish.json.as_deref().and_then(|path| path.to_str()) else { return Ok(()) };
        let is_alone = self.stories.is_empty() && self.resume.is_none();
        let spelled = name.replace('-', "_");
        // A full name is always refused. A file, a system or a prefix is refused only if no story was given.
        let is_story = names_story_file(name) && is_alone
            || stories.iter().any(|story| {
                let is_prefix =
                    story.system() == spelled || name.contains('/') && story.name().starts_with(&spelled);
                story.name() == spelled || is_alone && is_prefix
            });
        if !is_story {
            return Ok(());
        }
        let name = shell_word(name);
        let others = String::from_iter(self.stories.iter().map(|story| shell_word(story) + " "));
        Err(CommandError::usage(format!(
            "--json takes a file to write, but {name} names a story. Put --json last:\n  {}",
            report::command(&format!("fuzz {others}{name} --json"))
        )))
    }

    /// Returns the result so far. `repeats` says whether a seed gave the same run twice, or why the campaign has
    /// ended early.
    fn result(
        &self,
        campaign: &Campaign,
        known: &KnownFailures,
        repeats: &Result<bool, CommandError>,
    ) -> CampaignResult {
        let result = match repeats {
            Ok(repeats) => CampaignResult { is_nondeterministic: !repeats, ..campaign.result() },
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
    fn open(&self, plan: Option<CampaignPlan>, stories: &Catalog) -> Result<Campaign, CommandError> {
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

    fn plan(&self, stories: &Catalog) -> Result<CampaignPlan, CommandError> {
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
                "a shard of a campaign needs --from, with the same seed or label for all shards.\n\
                 To run the whole campaign here, pass --shard 1/1.",
            ));
        }
        let from = self.from.unwrap_or_else(|| Seed::fresh().0);
        let names: Vec<String> = chosen.iter().map(|story| story.name().to_owned()).collect();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Ok(CampaignPlan {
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
            settings: self.pins.values(),
            records_coverage: self.publish.coverage.is_some(),
        })
    }

    /// Returns the shard to run, taken from `--shard` or else from environment variables.
    fn shard(&self) -> Result<Option<Shard>, CommandError> {
        if self.shard.is_some() {
            return Ok(self.shard);
        }
        let found = shard_of_environment(&|name| std::env::var(name).ok()).map_err(CommandError::Usage)?;
        let Some((shard, variable)) = found else { return Ok(None) };
        if self.from.is_none() || self.publish.reports.verbose {
            print_line(&format!("{variable} selects shard {shard} of the campaign"))?;
        }
        Ok(Some(shard))
    }

    /// Runs the corpus and the seeds, and prints new failures and the progress. If the corpus passes, its counts go to
    /// `clean_corpus`, for the last line.
    fn run(
        &self,
        campaign: &mut Campaign,
        known: &KnownFailures,
        clean_corpus: &mut Option<String>,
    ) -> Result<(), CommandError> {
        let pool = &mut self.workers.pool();
        let stop = Cell::new(false);
        let print = |outcome: &RunResult, replay: &str| {
            if self.fail_fast && outcome.failures.first().is_some_and(|it| it.verdict.is_failure()) {
                stop.set(true);
            }
            print_line(&report::failure(outcome, replay))
        };
        let is_verbose = self.publish.reports.verbose;
        let folder = campaign.prepare_corpus(is_verbose);
        let mut has_failed = false;
        let counts = campaign.run_corpus(pool, known, &mut |event| match event {
            CampaignEvent::Failure(outcome, replay) => {
                has_failed = true;
                print(outcome, replay)
            }
            CampaignEvent::Counted(..) => Ok(()),
        })?;
        match folder.zip(counts) {
            Some((folder, counts)) if has_failed || is_verbose || counts.len() > WIDTH / 2 => {
                print_line(&wrapped(&format!("--corpus {}: {counts}", folder.display()), 0))?;
            }
            corpus => *clean_corpus = corpus.map(|(_, counts)| counts),
        }
        campaign.rehearse(pool, known, report::titles)?;
        let plan = campaign.plan();
        // Only a campaign without a time budget needs an estimate of its duration.
        let mut awaits_estimate = plan.time_ms.or(plan.cpu_budget_ms).is_none();
        let progress = Progress::of_campaign(plan.total().filter(|_| awaits_estimate), is_verbose);
        progress.skip(campaign.done());
        campaign.run(pool, known, &stop, &mut |event| match event {
            CampaignEvent::Failure(outcome, replay) => progress.aside(|| print(outcome, replay)),
            CampaignEvent::Counted(tallies) => {
                progress.step_and(|| format!("{} failed", VerdictCounts::of(tallies).failed));

                if awaits_estimate && let Some(left) = progress.time_left() {
                    awaits_estimate = false;
                    if left > LONG {
                        let text = format!(
                            "warning: this will take about {}; Ctrl-C keeps the results so far",
                            real_time(left)
                        );
                        progress.aside(|| print_note(text));
                    }
                }
                Ok(())
            }
        })?;
        drop(progress);
        pool.costs().describe().filter(|_| is_verbose).into_iter().for_each(print_note);
        Ok(())
    }
}
