//! Campaigns: many seeds of many stories, on all cores.
//!
//! This file starts and resumes a [`Campaign`], and `campaign/runs.rs` makes its runs. They happen in worker processes
//! (`campaign/pool.rs`), so that an abort, a hang or an exit in the code under test is only the result of one seed.

mod admission;
pub(crate) mod batch;
mod blocks;
mod budget;
mod corpus;
mod environment;
mod exit_status;
mod finding;
mod first_run;
mod format;
mod job_array;
mod keep;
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
mod runs;
mod schedules;
#[cfg(test)]
mod script_tests;
mod shard;
mod state;
pub(crate) mod stored;
pub(crate) mod tally;
mod timer;
mod verify;
mod worker;
mod write;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(crate) use self::tally::known::{KnownFailures, is_same_story};
use crate::outcome::{Controls, names_story_file};
use crate::run::inputs::changes::hash_of_variables;
use crate::run::{Catalog, source_coverage};
pub(crate) use crate::run::{Recipe, RunRequest};
use crate::story::StoryDefinition;
use crate::support::CommandError;
use admission::{AssignedRun, BudgetGate, StoryCost};
pub(crate) use budget::BudgetClock;
pub use budget::TimeBudget;

pub(crate) use corpus::{Corpus, story_near, unused_streams};
pub use finding::manifest_of;
pub(crate) use finding::{Attachments, SavedRun, file_name, read_finding, replayable_manifest};
pub(crate) use first_run::FirstRun;
pub(crate) use job_array::shard_of_environment;
pub(crate) use keep::{KeptFinding, free_path};
pub use limits::{Limits, Workers, cores};
use lock::StateLock;
pub(crate) use merge::{ShardResult, merge};
pub(crate) use plan::CampaignPlan;
pub(crate) use pool::Pool;
pub(crate) use program::build;
pub use program::seed_of;
pub(crate) use rate::FailureRate;
pub(crate) use reproduction::Reproduction;
pub(crate) use result::CampaignResult;
pub(crate) use runs::CampaignEvent;
pub(crate) use schedules::Schedules;
pub(crate) use shard::{Shard, shard};
use state::CampaignState;
pub(crate) use tally::{FailureReport, Rejection, StoryTally};
pub(crate) use timer::{TimeSpent, Timer};
pub(crate) use verify::{
    FixRecord, FixStatus, OnExt4, SimilarRuns, has_same_simulator, measure, measure_rare_finding,
    measure_recorded, stored_rate, verify,
};
pub(crate) use worker::serve;

#[doc(hidden)]
pub use write::{write_atomically, write_below, write_private};

/// A campaign in progress. Its folder holds the findings, and the state from which it can be resumed.
#[derive(Default)]
pub(crate) struct Campaign {
    state: CampaignState,
    stories: Catalog,
    /// The stories of the plan.
    chosen: Vec<StoryDefinition>,
    /// The settings from which `exec` makes its story.
    command: Option<serde_json::Value>,
    /// The findings that run before the campaign's own seeds.
    corpus: Option<Corpus>,

    folder: PathBuf,
    state_file: PathBuf,
    is_resumed: bool,
    /// The earliest run of each story file since this process began, by the name of the story.
    first_runs: BTreeMap<String, FirstRun>,
    /// What the rehearsal of each cluster test has shown. This spares each worker that rehearsal.
    controls: BTreeMap<String, Controls>,
    /// Keeps other processes from running the same campaign. Without it, the campaign writes no files.
    lock: Option<StateLock>,
}

impl Campaign {
    /// Starts a campaign of one story, whose caller saves the failures itself. It cannot be resumed.
    pub(crate) fn in_memory(
        plan: CampaignPlan,
        story: &StoryDefinition,
        command: Option<serde_json::Value>,
    ) -> Campaign {
        let plan = CampaignPlan { stories: vec![story.name().into()], ..plan };
        let state = CampaignState::new(plan, vec![StoryTally::new(story)], None);
        Campaign { state, chosen: vec![story.clone()], command, ..Campaign::default() }
    }

    /// Returns the tally of the first story.
    pub(crate) fn tally(&self) -> &StoryTally {
        &self.state.tallies[0]
    }

    /// Starts a campaign, or continues it if it was interrupted in this folder. `stories` are all of the program's.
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
        let lock = StateLock::acquire(&file).map_err(|error| cannot_write(folder, &error))?;
        let lock = lock.ok_or_else(|| already_running(&file))?;
        let state = if file.exists() {
            CampaignState::load(&file)?
        } else {
            CampaignState::new(plan, tallies, corpus)
        };
        Campaign::open(state, file, lock, stories)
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
        // A state whose lock is held belongs to a campaign that is still running.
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
                "{} campaigns, or parts of one, were interrupted in {}; choose one: {}",
                options.len(),
                folder.display(),
                options.join(", ")
            )));
        }
        let Some((file, lock)) = interrupted.pop() else { return Err(already_running(&first)) };
        write::remove_unfinished(file.parent().unwrap_or(folder));
        Campaign::open(CampaignState::load(&file)?, file, lock, stories)
    }

    /// Checks that the story files are those of the plan, reads the corpus, and saves `state` to `file`.
    fn open(
        state: CampaignState,
        file: PathBuf,
        lock: StateLock,
        stories: &Catalog,
    ) -> Result<Campaign, CommandError> {
        let chosen = find_stories(&state.plan, stories)?;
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
        let read = |corpus: &PathBuf| Corpus::of_campaign(corpus, stories, &chosen);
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
            is_resumed: file.exists(),
            state_file: file,
            chosen: chosen.into_iter().cloned().collect(),
            lock: Some(lock),
            ..Campaign::default()
        };
        // From here on an interruption loses nothing.
        campaign.save_state()?;
        Ok(campaign)
    }

    fn save_state(&mut self) -> Result<(), CommandError> {
        if self.lock.is_none() {
            return Ok(());
        }
        self.state.save(&self.state_file).map_err(|error| cannot_write(&self.folder, &error))
    }

    pub(crate) fn plan(&self) -> &CampaignPlan {
        &self.state.plan
    }

    /// Returns the number of runs that are done.
    pub(crate) fn done(&self) -> u64 {
        self.state.done()
    }

    pub(crate) fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Records that this build runs the rest of the campaign. Returns whether another build began it.
    pub(crate) fn add_build(&mut self) -> bool {
        let builds = &mut self.state.plan.stormglass;
        let is_other = builds != build();
        if is_other {
            *builds = program::both_builds(builds, build());
        }
        is_other
    }

    pub(crate) fn result(&self) -> CampaignResult {
        self.state.result().with_coverage(&self.state_file)
    }

    pub(crate) fn stories(&self) -> &[StoryDefinition] {
        &self.chosen
    }

    pub(crate) fn state_file(&self) -> &Path {
        &self.state_file
    }

    /// Returns the clock of the campaign, which counts over all interruptions.
    pub(crate) fn timer(&self) -> Timer {
        self.state.timer
    }

    /// Removes the state, once the result has been printed or if the campaign failed before its first run.
    pub(crate) fn remove_state(self) -> io::Result<()> {
        fs::remove_file(&self.state_file)?;
        if self.plan().records_coverage {
            fs::remove_dir_all(source_coverage::folder::of_state(&self.state_file))?;
        }
        Ok(())
    }
}

fn cannot_write(folder: &Path, error: &io::Error) -> CommandError {
    CommandError::Internal(format!("--findings {}: {error}", folder.display()))
}

fn already_running(state: &Path) -> CommandError {
    CommandError::usage(format!(
        "{}: another process is running this campaign, or this part of it; wait until it ends",
        state.display()
    ))
}

fn find_stories<'a>(
    plan: &CampaignPlan,
    stories: &'a Catalog,
) -> Result<Vec<&'a StoryDefinition>, CommandError> {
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
