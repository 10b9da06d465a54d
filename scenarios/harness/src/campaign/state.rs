//! Saves a campaign's progress to disk, so that it can resume after an interruption.
//!
//! Each shard of each campaign has its own file, so that any number of them can share a folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use stormglass_sim::inputs::hash;

use super::format::{self, FORMAT, first_format};
use super::{CampaignPlan, CampaignResult, StoryCost, StoryTally, TimeSpent, Timer, write_atomically};
use crate::story::StoryDefinition;
use crate::support::{CommandError, Stopwatch};

/// Real time between two writes of the state.
const SAVE_INTERVAL: Duration = Duration::from_millis(250);

/// The runs that are done, and their tallies. Runs are numbered as in [`CampaignPlan::run`], and end in any order.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct CampaignState {
    #[serde(default = "first_format")]
    format: u32,
    pub(super) plan: CampaignPlan,
    pub(super) tallies: Vec<StoryTally>,
    /// Every run with a lower index is done.
    below: u64,
    /// The indices of the other runs that are done.
    beyond: BTreeSet<u64>,
    /// Real time that the campaign had taken when it was saved.
    spent: Duration,
    /// CPU time that the campaign had used when it was saved, including the work outside of runs.
    #[serde(default)]
    spent_cpu: Duration,
    /// CPU time of the runs, in milliseconds.
    #[serde(default)]
    pub(super) cpu_ms: u64,
    /// CPU time of each story's runs, in milliseconds.
    #[serde(default)]
    pub(super) story_cpu_ms: Vec<u64>,
    /// The folder of findings that must run before the campaign's own seeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) corpus: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) corpus_skipped: BTreeMap<String, String>,
    #[serde(skip)]
    pub(super) timer: Timer,
    #[serde(skip)]
    since_saved: Option<Stopwatch>,
}

impl CampaignState {
    pub(super) fn new(plan: CampaignPlan, tallies: Vec<StoryTally>, corpus: Option<PathBuf>) -> Self {
        let story_cpu_ms = vec![0; tallies.len()];
        Self { format: FORMAT, plan, tallies, story_cpu_ms, corpus, ..Self::default() }
    }

    pub(super) fn result(&self) -> CampaignResult {
        let result = CampaignResult::new(self.plan.clone(), self.tallies.clone(), self.cpu_ms);
        CampaignResult {
            corpus_skipped: self.corpus_skipped.clone(),
            story_cpu_ms: self.story_cpu_ms.clone(),
            ..result
        }
    }

    /// Advances the CPU time to `total_ms`, and charges the difference to the story of the `n`th run.
    pub(super) fn charge(&mut self, n: u64, total_ms: u64) {
        if let Some(own) = self.plan.run(n).and_then(|(story, _)| self.story_cpu_ms.get_mut(story)) {
            *own += total_ms.saturating_sub(self.cpu_ms);
        }
        self.cpu_ms = total_ms;
    }

    /// Reads the state of an interrupted campaign, to continue it.
    pub(super) fn load(path: &Path) -> Result<Self, CommandError> {
        let invalid = |why| CommandError::usage(format!("{}: {why}", path.display()));
        let text = fs::read(path).map_err(|error| invalid(error.to_string()))?;
        let mut state = Self::read(&text)
            .map_err(|error| invalid(format!("not the state of a campaign ({error}); remove it")))?;
        // Earlier versions saved only the time of the runs.
        let cpu = state.spent_cpu.max(Duration::from_millis(state.cpu_ms));
        state.timer = Timer::start_at(TimeSpent { real: state.spent, cpu });
        Ok(state)
    }

    pub(super) fn read(content: &[u8]) -> Result<Self, String> {
        let state: Self = format::parse(content)?;
        if state.plan.matches(&state.tallies) && state.tallies.iter().all(StoryTally::is_consistent) {
            Ok(state)
        } else {
            Err("its tallies are not those of its stories".to_owned())
        }
    }

    /// Returns an endless iterator over the indices of the runs that are not done.
    pub(super) fn remaining_runs(&self) -> impl Iterator<Item = u64> + use<> {
        let done = self.beyond.clone();
        (self.below..).filter(move |n| !done.contains(n))
    }

    /// Returns the number of runs that are done.
    pub(super) fn done(&self) -> u64 {
        self.below + self.beyond.len() as u64
    }

    pub(super) fn mark_done(&mut self, n: u64) {
        self.beyond.insert(n);
        while self.beyond.remove(&self.below) {
            self.below += 1;
        }
    }

    /// Returns what the runs of each story have taken so far. Their CPU time stands in for their real time.
    pub(super) fn costs(&self, stories: &[StoryDefinition]) -> Vec<StoryCost> {
        let cost = |index: usize| {
            let cpu = Duration::from_millis(self.story_cpu_ms.get(index).copied().unwrap_or(0));
            StoryCost {
                runs: self.tallies[index].runs,
                total: TimeSpent { real: cpu, cpu },
                // Only a story file has a second run, which checks its determinism.
                has_second_run: stories[index].profile().is_loaded_from_file(),
            }
        };
        (0..stories.len()).map(cost).collect()
    }

    pub(super) fn is_save_due(&self) -> bool {
        self.since_saved.is_none_or(|since| since.elapsed() >= SAVE_INTERVAL)
    }

    pub(super) fn save(&mut self, path: &Path) -> io::Result<()> {
        self.since_saved = Some(Stopwatch::start());
        let spent = self.timer.read();
        self.spent = spent.real;
        self.spent_cpu = spent.cpu;
        write_atomically(path, &serde_json::to_vec(self)?)
    }
}

/// Returns the file for the state of a campaign with this plan: `campaign-<hash>[-part-I-of-N].state`. All
/// shards of a campaign have the same hash.
pub(super) fn file(folder: &Path, plan: &CampaignPlan) -> io::Result<PathBuf> {
    let whole = serde_json::to_vec(&CampaignPlan { shard: None, ..plan.clone() })?;
    let mut name = format!("campaign-{:016x}", hash(&whole[..])?);
    if let Some(shard) = plan.shard {
        name.push_str(&format!("-part-{}-of-{}", shard.index, shard.of));
    }
    Ok(folder.join(name + ".state"))
}

/// Returns the states in a folder, in the order of their names. That of version 0.1.0 is `campaign.state`.
pub(super) fn all(folder: &Path) -> Vec<PathBuf> {
    let names = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let is_state = |name: &str| name.starts_with("campaign") && name.ends_with(".state");
    let mut states: Vec<PathBuf> =
        names.filter(|name| name.to_str().is_some_and(is_state)).map(|name| folder.join(name)).collect();
    states.sort();
    states
}

#[cfg(test)]
mod tests {
    use super::super::Shard;
    use super::super::plan::tests::plan;
    use super::*;

    #[test]
    fn the_runs_that_are_done_are_known_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let path = file(folder.path(), &plan()).unwrap();
        let mut state = CampaignState::new(plan(), tallies(&["kv/x", "kv/y"]), None);
        for n in [0, 1, 3] {
            state.mark_done(n);
        }
        assert!(state.is_save_due());
        state.save(&path).unwrap();
        assert_eq!(all(folder.path()), std::slice::from_ref(&path));
        let state = CampaignState::load(&path).unwrap();
        assert_eq!((state.remaining_runs().take(3).collect(), state.done()), (vec![2, 4, 5], 3));
    }

    fn tallies(names: &[&'static str]) -> Vec<StoryTally> {
        names.iter().map(|name| StoryTally::new(&StoryDefinition::new(name, "c", |_| async {}))).collect()
    }

    #[test]
    fn each_part_of_each_campaign_has_its_own_file() {
        let name = |plan: CampaignPlan| file(Path::new("f"), &plan).unwrap();
        let part = |index, from| CampaignPlan { shard: Some(Shard { index, of: 2 }), from, ..plan() };
        let names = [name(plan()), name(part(1, 10)), name(part(2, 10)), name(part(2, 11))];
        assert_eq!(BTreeSet::from(names.clone()).len(), 4, "{names:?}");
        let other_build = CampaignPlan { stormglass: "0.1.0+77".into(), ..plan() };
        assert_ne!(name(other_build), names[0]);
    }

    #[test]
    fn a_state_that_cannot_be_continued_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("campaign.state");
        let error = |state: &mut CampaignState| {
            state.save(&path).unwrap();
            match CampaignState::load(&path) {
                Err(CommandError::Usage(text)) => text,
                _ => panic!("it was accepted"),
            }
        };
        for names in [&["kv/x"][..], &["kv/y", "kv/x"]] {
            let text = error(&mut CampaignState::new(plan(), tallies(names), None));
            assert!(text.contains("not those of its stories"), "{text}");
        }
        let newer =
            &mut CampaignState { format: 2, ..CampaignState::new(plan(), tallies(&["kv/x", "kv/y"]), None) };
        assert!(error(newer).contains("format 2, this version reads format 1"));
        let old = CampaignPlan { stormglass: "0.0.1".into(), ..plan() };
        CampaignState::new(old, tallies(&["kv/x", "kv/y"]), None).save(&path).unwrap();
        assert_eq!(
            CampaignState::load(&path).unwrap().plan.stormglass,
            "0.0.1",
            "an earlier version's state is continued"
        );
    }
}
