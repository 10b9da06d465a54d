//! Campaigns: many seeds of many stories, on all cores.
//!
//! [`Campaign::run`] hands out the seeds and counts the outcomes. The runs happen in worker processes, which
//! run this same program: an abort, a hang, a stack overflow or an exit in the code under test is the result
//! of one seed, and the campaign continues. A worker answers each seed before it takes the next, so when its
//! process ends, the cause is the seed without an answer; the seeds queued behind it go to other workers. If
//! the process was killed from outside, the seed is run once more while no other is running, and only a
//! second kill is its result.
//!
//! `cli/fuzz.rs` starts a campaign. `ARCHITECTURE.md` follows one seed through it.

mod admission;
pub(crate) mod batch;
mod blocks;
mod budget;
pub(crate) mod compat;
mod corpus;
mod environment;
mod exit_status;
mod finding;
mod first_run;
mod forks;
mod format;
mod job_array;
mod limits;
mod lock;
mod merge;
pub(crate) mod mutants;
mod plan;
mod pool;
mod process;
mod program;
mod protocol;
mod rate;
pub(crate) mod reproduction;
pub(crate) mod result;
mod schedules;
mod shard;
mod state;
pub(crate) mod tally;
mod timer;
mod verify;
mod worker;
mod write;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(crate) use self::tally::known::{KnownFailures, is_same_story};
use crate::outcome::{RoleCounts, RunOptions, RunResult, Tolerance, names_story_file};
pub(crate) use crate::run::RunRequest;
use crate::run::inputs::changes::hash_of_variables;
use crate::run::{Catalog, source_coverage};
use crate::story::Story;
use crate::support::CommandError;
pub(crate) use admission::{AssignedRun, BudgetGate, StoryCost};
pub(crate) use budget::BudgetClock;
pub use budget::TimeBudget;
use corpus::Corpus;
pub(crate) use corpus::{SEARCH_TIME, story_near, tolerate, unused_streams};
pub(crate) use finding::{Attachments, SavedRun, file_name, read_finding};
pub(crate) use first_run::FirstRun;
pub(crate) use job_array::shard_of_environment;
pub use limits::{Limits, Workers, cores};
use lock::StateLock;
pub(crate) use merge::{ShardResult, merge};
pub(crate) use plan::CampaignPlan;
use pool::CpuClock;
pub(crate) use pool::Pool;
pub(crate) use program::build;
pub use program::seed_of;
pub(crate) use rate::FailureRate;
pub(crate) use reproduction::Reproduction;
pub(crate) use result::CampaignResult;
pub(crate) use schedules::Schedules;
pub(crate) use shard::{Shard, shard};
use state::CampaignState;
pub(crate) use tally::{FailureReport, Rejection, StoryTally};
pub(crate) use timer::{TimeSpent, Timer};
pub(crate) use verify::{FixStatus, OnExt4, SimilarRuns, measure, verify};
pub(crate) use worker::serve;

#[doc(hidden)]
pub use write::{write_atomically, write_below, write_private};

/// A campaign in progress. Its folder holds the findings, and the state with which it can continue after an
/// interruption.
pub(crate) struct Campaign {
    state: CampaignState,
    stories: Catalog,
    /// The findings that run before the campaign's own seeds.
    corpus: Option<Corpus>,
    folder: PathBuf,
    /// The path of the state file.
    file: PathBuf,
    is_resumed: bool,
    /// The earliest run of each story file since this process began, by the name of the story.
    first_runs: BTreeMap<String, FirstRun>,
    /// For each story, how many servers and clients worked in its rehearsal. This spares each worker a rehearsal.
    role_counts: BTreeMap<String, RoleCounts>,
    /// Keeps other processes from running the same campaign.
    _lock: StateLock,
}

/// What a campaign reports while it runs.
pub(crate) enum CampaignEvent<'a> {
    /// A run with a new failure that is not known, or a failed run of the corpus, and the arguments that replay it.
    Failure(&'a RunResult, &'a str),
    /// Another run was counted.
    Counted(&'a [StoryTally]),
}

/// A callback that prints a [`CampaignEvent`].
type ReportEvent<'a> = &'a mut dyn FnMut(CampaignEvent<'_>) -> io::Result<()>;

impl Campaign {
    /// Starts a campaign, or continues it if it was interrupted in this folder. `stories` are all stories of the
    /// program.
    ///
    /// # Errors
    /// If another process is running this campaign, or the corpus is not valid.
    pub(crate) fn start(
        folder: &Path,
        plan: CampaignPlan,
        corpus: Option<PathBuf>,
        stories: &Catalog,
    ) -> Result<Campaign, CommandError> {
        let tallies = find_stories(&plan, stories)?.into_iter().map(StoryTally::new).collect();
        fs::create_dir_all(folder).map_err(|error| cannot_write(folder, &error))?;
        let file = state::file(folder, &plan)?;
        let Some(lock) = StateLock::acquire(&file).map_err(|error| cannot_write(folder, &error))? else {
            return Err(is_running(&file));
        };
        if file.exists() {
            return Campaign::open(CampaignState::load(&file)?, file, lock, true, stories);
        }
        Campaign::open(CampaignState::new(plan, tallies, corpus), file, lock, false, stories)
    }

    /// Continues an interrupted campaign: the one with this state, or else the only one in the folder.
    pub(crate) fn resume(
        folder: &Path,
        state: Option<&Path>,
        stories: &Catalog,
    ) -> Result<Campaign, CommandError> {
        let mut files = state.map_or_else(|| state::all(folder), |file| vec![file.to_owned()]);
        files.retain(|file| file.exists());
        let Some(first) = files.first().cloned() else {
            let place = state.unwrap_or(folder).display();
            return Err(CommandError::usage(format!("{place}: no interrupted campaign found")));
        };
        let mut interrupted = Vec::new();
        for file in files {
            if let Some(lock) = StateLock::acquire(&file).map_err(|error| cannot_write(folder, &error))? {
                interrupted.push((file, lock));
            }
        }
        if interrupted.len() > 1 {
            let options: Vec<String> =
                interrupted.iter().map(|(file, _)| format!("--resume={}", file.display())).collect();
            return Err(CommandError::usage(format!(
                "{} campaigns, or shards of one, were interrupted in {}; choose one: {}",
                options.len(),
                folder.display(),
                options.join(", ")
            )));
        }
        let Some((file, lock)) = interrupted.pop() else { return Err(is_running(&first)) };
        Campaign::open(CampaignState::load(&file)?, file, lock, true, stories)
    }

    fn open(
        state: CampaignState,
        file: PathBuf,
        lock: StateLock,
        is_resumed: bool,
        stories: &Catalog,
    ) -> Result<Campaign, CommandError> {
        let (chosen, shard) = (find_stories(&state.plan, stories)?, state.plan.shard.unwrap_or(Shard::WHOLE));
        if state.plan.programs != stories.common_hash(&state.plan.stories) {
            return Err(CommandError::usage(format!(
                "{}: a story file or one of its programs has changed since the campaign began; start a new one",
                file.display()
            )));
        }
        if state.plan.variables.is_some() && state.plan.variables != hash_of_variables(&state.plan.stories) {
            return Err(CommandError::usage(format!(
                "{}: an environment variable that a Compose file uses has changed since the campaign began",
                file.display()
            )));
        }
        let read = |corpus: &PathBuf| Corpus::read(corpus, stories, &chosen, shard);
        let corpus = state.corpus.as_ref().map(read).transpose()?;
        let folder = file.parent().unwrap_or(Path::new("")).to_owned();
        if state.plan.records_coverage {
            source_coverage::folder::prepare(&file, state.done() > 0)
                .map_err(|error| cannot_write(&folder, &error))?;
        }
        let mut campaign = Campaign {
            state,
            stories: stories.clone(),
            corpus,
            folder,
            file,
            is_resumed,
            first_runs: BTreeMap::new(),
            role_counts: BTreeMap::new(),
            _lock: lock,
        };
        // From here on an interruption loses nothing.
        campaign.state.save(&campaign.file).map_err(|error| cannot_write(&campaign.folder, &error))?;
        Ok(campaign)
    }

    pub(crate) fn plan(&self) -> &CampaignPlan {
        &self.state.plan
    }

    pub(crate) fn done(&self) -> u64 {
        self.state.done()
    }

    pub(crate) fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    /// Returns the folder of the findings.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Records that this build runs the rest of the campaign. Returns whether another build began it.
    pub(crate) fn add_build(&mut self) -> bool {
        let began = &mut self.state.plan.stormglass;
        let is_other = began != build();
        if is_other {
            *began = program::both_builds(began, build());
        }
        is_other
    }

    /// Runs the findings of the corpus, which are counted apart from the campaign's own runs. Returns a
    /// summary, if there is a corpus that has not been run.
    pub(crate) fn run_corpus(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
        report: ReportEvent<'_>,
    ) -> Result<Option<String>, CommandError> {
        let Some(mut corpus) = self.corpus.take() else { return Ok(None) };
        let clock = CpuClock::start(pool, self.state.cpu_ms);
        let has_fixed_bugs = corpus.has_fixed_bugs(&self.folder);
        let summary = corpus.run(&self.stories.clone(), pool, known, &mut |old, new| {
            self.count_corpus_run(has_fixed_bugs.then_some(old), &new, known, report)
        })?;
        self.state.tallies.iter_mut().for_each(|tally| tally.corpus_orphaned = corpus.is_orphaned);
        self.state.corpus_skipped = corpus.skipped;
        self.state.cpu_ms = clock.read();
        self.state.corpus = None;
        Ok(Some(summary))
    }

    /// Rehearses the stories that have no runs yet.
    pub(crate) fn rehearse(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
        titles: fn(&RunResult) -> String,
    ) -> Result<(), CommandError> {
        if self.done() > 0 {
            return Ok(());
        }
        let stories = self.stories()?;
        let requests = stories.iter().filter(|story| tally::rehearsal::is_possible(story));
        let requests = requests
            .map(|story| RunRequest {
                rules: RunOptions { settings: self.plan().setting_rules(), ..known.rules(story.name()) },
                ..tally::rehearsal::request(story)
            })
            .collect();
        for outcome in pool.run_all(requests)? {
            if stories.iter().any(|story| story.needs_role_counts && story.name() == outcome.story) {
                let counts = RoleCounts::of(&outcome.examination, &outcome.failures);
                self.role_counts.insert(outcome.story.clone(), counts);
            }
            let tally = self.state.tallies.iter_mut().filter(|tally| tally.story == outcome.story);
            tally
                .for_each(|tally| tally.rehearsal = tally::rehearsal::RehearsalSummary::of(&outcome, titles));
        }
        Ok(())
    }

    /// Runs the plan's remaining seeds. Stops early if no further run fits into the budget, or if `stop` is set.
    pub(crate) fn run(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
        stop: &Cell<bool>,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        let plan = self.state.plan.clone();
        let stories = self.stories()?;
        let starts = Vec::from_iter(stories.iter().map(|it| it.starts));
        let coverage = plan.records_coverage.then(|| source_coverage::folder::of_state(&self.file));
        let rules = Vec::from_iter(plan.stories.iter().map(|story| RunOptions {
            strategy: plan.strategy,
            settings: plan.setting_rules(),
            ..known.rules(story)
        }));
        let role_counts = self.role_counts.clone();
        let open = self.state.open_runs().map_while(|n| {
            let (story, seed) = plan.run(n)?;
            let request = plan.schedule.request(&stories[story], seed, plan.bug.as_deref());
            Some(RunRequest {
                tag: usize::try_from(n).ok()?,
                may_branch: starts[story].is_some(),
                rules: rules[story].clone(),
                role_counts: role_counts.get(&request.story).cloned(),
                coverage: coverage.clone(),
                ..request
            })
        });
        // Group the seeds by boot snapshot, following the story that shares snapshots over the widest range of seeds.
        let widest = starts.iter().flatten().copied().max_by_key(|starts| starts.block());
        let mut blocks = blocks::SeedBlocks::new(open, widest, plan.time_ms.or(plan.cpu_budget_ms).is_some());
        let clock = CpuClock::start(pool, self.state.cpu_ms);
        let timer = self.timer();
        let admission = RefCell::new(BudgetGate::new(&plan, self.state.costs(&stories), timer.read()));
        let (campaign, failed) = (RefCell::new(self), RefCell::new(None));
        let mut next = |worker| {
            if stop.get() || campaign.borrow().state.tallies.iter().all(StoryTally::cannot_work) {
                return None;
            }
            blocks.next_if(worker, |request| {
                let run = AssignedRun { tag: request.tag, story: request.tag % stories.len(), worker };
                admission.borrow_mut().admit(run, timer.read())
            })
        };
        let mut done = |request: &RunRequest, outcome: RunResult| {
            // After an error nothing is counted: when the campaign is resumed, it repeats these runs.
            if failed.borrow().is_some() {
                return;
            }
            let mut campaign = campaign.borrow_mut();
            admission.borrow_mut().finish(request.tag, timer.read());
            campaign.keep_if_first(request, &outcome);
            campaign.state.charge(request.tag as u64, clock.read());
            if let Err(error) = campaign.count_run(request, outcome, report) {
                *failed.borrow_mut() = Some(error);
            }
        };
        let driven = pool.drive_by_worker(&mut next, &mut done, &|| failed.borrow().is_some());
        // After an error, the tallies may have a run that is not marked as done, so the last saved state stays.
        failed.into_inner().map_or(Ok(()), Err)?;
        let campaign = campaign.into_inner();
        if driven.is_err() {
            campaign.state.save(&campaign.file).map_err(|error| cannot_write(&campaign.folder, &error))?;
        }
        Ok(driven?)
    }

    /// Counts a run and saves the state. A failure is reported if it is new, and is saved as a finding unless
    /// enough findings with its identity exist.
    fn count_run(
        &mut self,
        request: &RunRequest,
        mut outcome: RunResult,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        let known = outcome.failures.iter().filter(|it| outcome.rules.knows(it)).count();
        let is_unexpected = known < outcome.failures.len();
        // A replay by seed alone may stop at the known failure and miss the others, so refer to the finding.
        if known > 0 && outcome.failures.len() > 1 {
            let name = RunRequest::of(&outcome).name() + ".json";
            outcome.file = Some(self.folder.join(name).display().to_string());
        }
        let tallies = &mut self.state.tallies;
        let Some(tally) = tallies.iter_mut().find(|tally| tally.story == outcome.story) else {
            return Err(CommandError::Internal(format!(
                "a worker ran `{}`, which was not asked for",
                outcome.story
            )));
        };
        let counted = tally.count(&outcome);
        let saved =
            counted.needs_file.then(|| self.save(&SavedRun::new(outcome.clone(), request.overrides.clone())));
        if counted.is_new && is_unexpected {
            report(CampaignEvent::Failure(&outcome, &outcome.reference()))?;
        }
        saved.transpose()?;
        self.state.finish(request.tag as u64);
        self.state.save_regularly(&self.file).map_err(|error| cannot_write(&self.folder, &error))?;
        Ok(report(CampaignEvent::Counted(&self.state.tallies))?)
    }

    /// Saves and reports `new`, a failed run of the corpus. `fixed` is its original finding, if that bug counts as
    /// fixed. A failure of `fixed` that recurs is a regression, even if it is listed as known.
    fn count_corpus_run(
        &mut self,
        fixed: Option<&SavedRun>,
        new: &SavedRun,
        known: &KnownFailures,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        let path = self.save(new)?;
        let tally = self.state.tallies.iter_mut().find(|tally| tally.story == new.story);
        let Some((tally, mut outcome)) = tally.zip(new.expected.clone()) else { return Ok(()) };
        // Refer to the file, unless story, seed, bug and schedule are enough to replay the run.
        outcome.file = (!new.original_request().is_plain()).then(|| path.display().to_string());
        let fixed = fixed.map(SavedRun::failures).unwrap_or_default();
        let back =
            Vec::from_iter(fixed.iter().flat_map(|old| outcome.recurrences(old, Tolerance::OtherBuild)));
        tally.regressions.extend(back.iter().map(|failure| failure.identity.key()));
        if !back.is_empty() || outcome.failures.iter().any(|it| known.entry(it, &new.story).is_none()) {
            report(CampaignEvent::Failure(&outcome, &outcome.reference()))?;
        }
        tally.corpus_failures.insert(outcome.reference(), outcome);
        Ok(())
    }

    /// Returns the result of all runs so far.
    pub(crate) fn result(&self) -> CampaignResult {
        self.state.result().with_coverage(&self.file)
    }

    pub(crate) fn stories(&self) -> Result<Vec<Story>, CommandError> {
        Ok(find_stories(self.plan(), &self.stories)?.into_iter().cloned().collect())
    }

    /// Returns the file from which the campaign can be resumed.
    pub(crate) fn state_file(&self) -> &Path {
        &self.file
    }

    /// Returns the clock of the campaign, which counts over all interruptions.
    pub(crate) fn timer(&self) -> Timer {
        self.state.timer
    }

    /// Removes the state: nothing is left to resume. Call it when the result has been printed, or if the
    /// campaign failed before its first run.
    pub(crate) fn remove_state(self) -> io::Result<()> {
        fs::remove_file(&self.file)?;
        if self.plan().records_coverage {
            fs::remove_dir_all(source_coverage::folder::of_state(&self.file))?;
        }
        Ok(())
    }

    fn save(&self, finding: &SavedRun) -> Result<PathBuf, CommandError> {
        let path = self.folder.join(finding.file_name());
        let saved =
            finding.text_with_inputs(&self.stories, &path).and_then(|text| write_atomically(&path, &text));
        saved.map(|()| path).map_err(|error| cannot_write(&self.folder, &error))
    }
}

fn cannot_write(folder: &Path, error: &io::Error) -> CommandError {
    CommandError::Internal(format!("--findings {}: {error}", folder.display()))
}

fn is_running(state: &Path) -> CommandError {
    CommandError::usage(format!(
        "{}: another process is running this campaign, or this shard of it; wait until it ends",
        state.display()
    ))
}

fn find_stories<'a>(plan: &CampaignPlan, stories: &'a Catalog) -> Result<Vec<&'a Story>, CommandError> {
    let find = |name: &String| {
        if names_story_file(name) {
            return stories.file(name).map_err(CommandError::Usage);
        }
        let found = stories.iter().find(|story| story.name() == name);
        found.ok_or_else(|| {
            CommandError::usage(format!(
                "the campaign has a story `{name}`, which this program does not have"
            ))
        })
    };
    plan.stories.iter().map(find).collect()
}
