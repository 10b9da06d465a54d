//! The result of a campaign, as `fuzz --json` writes it and `merge` reads it.

pub(crate) mod never_tested;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_sim::property::stated;

use super::format::{self, FORMAT, first_format};
use super::{CampaignPlan, KnownFailures, Shard, StoryTally, build};
use crate::outcome::{Verdict, is_default};
use crate::run::source_coverage::{self, SourceCoverage};
use crate::story::StoryDefinition;
use crate::support::{CommandError, print_note};

/// The result of a campaign, or of one shard of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CampaignResult {
    #[serde(default = "first_format")]
    pub(crate) format: u32,
    #[serde(flatten)]
    pub(crate) plan: CampaignPlan,
    pub(crate) verdict: Verdict,
    /// The total CPU time of all runs, in milliseconds. If a run's process died, its real time is
    /// counted instead. Unlike the other fields, this value is not reproducible.
    #[serde(default)]
    pub(crate) cpu_ms: u64,
    /// The CPU time of each story in milliseconds, if it was measured.
    #[serde(skip)]
    pub(crate) story_cpu_ms: Vec<u64>,
    /// Why the campaign has ended early, such as a signal or a full disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) incomplete: Option<String>,
    /// Whether a seed has given two different runs.
    #[serde(default, rename = "nondeterministic", skip_serializing_if = "is_default")]
    pub(crate) is_nondeterministic: bool,
    /// The shards whose results were not passed to `merge`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) missing: Vec<Shard>,
    /// The shards that are running or were interrupted, with the number of their runs so far.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unfinished: BTreeMap<Shard, u64>,
    pub(crate) stories: Vec<StoryTally>,
    /// Every `sometimes!`, `reachable!` and `always!` of the program that no run reached, with its module.
    /// Only filled if this build ran the whole campaign with all stories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unreached: Vec<String>,
    /// A message for each entry of the `--known` file whose failure did not occur in the campaign.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unseen_known: Vec<String>,
    /// A message for each entry whose id lacks the cause of a failure, with the line that replaces it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) coarse_known: Vec<String>,
    /// The findings of the corpus that are undecided or did not run: the reason for each file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) corpus_skipped: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) coverage: Option<SourceCoverage>,
}

/// Gives each story its warnings, and returns the most severe verdict of the stories.
fn conclude(plan: &CampaignPlan, stories: &mut [StoryTally]) -> Verdict {
    for tally in stories.iter_mut() {
        tally.add_warnings(plan.bug.is_some());
        // Another shard may reach the missed assertions.
        if plan.is_whole() {
            tally.warn_of_missed_assertions(plan.bug.is_some());
        }
    }
    let worst = stories.iter().map(StoryTally::verdict).max().unwrap_or(Verdict::Holds);
    // A story without runs makes the campaign undecided, unless other shards may have run it.
    let has_untried = stories.is_empty() || stories.iter().any(StoryTally::is_untried);
    if has_untried && plan.is_whole() { worst.max(Verdict::Undecided) } else { worst }
}

impl CampaignResult {
    pub(crate) fn new(plan: CampaignPlan, mut stories: Vec<StoryTally>, cpu_ms: u64) -> CampaignResult {
        let verdict = conclude(&plan, &mut stories);
        CampaignResult {
            format: FORMAT,
            plan,
            verdict,
            cpu_ms,
            story_cpu_ms: Vec::new(),
            incomplete: None,
            is_nondeterministic: false,
            missing: Vec::new(),
            unfinished: BTreeMap::new(),
            stories,
            unreached: Vec::new(),
            unseen_known: Vec::new(),
            coarse_known: Vec::new(),
            corpus_skipped: BTreeMap::new(),
            coverage: None,
        }
    }

    /// Marks the failures in `known` as accepted, replacing earlier marks, and recomputes the verdict.
    pub(crate) fn accepting(mut self, known: &KnownFailures) -> CampaignResult {
        for tally in &mut self.stories {
            tally.accept(known);
        }
        self.verdict = conclude(&self.plan, &mut self.stories);
        self.coarse_known = self.stories.iter().flat_map(|tally| known.replacements(tally)).collect();
        if self.plan.is_whole() && self.is_complete() {
            self.unseen_known = self.stories.iter().flat_map(|tally| known.unseen_entries(tally)).collect();
        }
        self.with_obstacles()
    }

    /// Records the missing and unfinished shards. If there are any, the campaign cannot pass.
    pub(super) fn lacking_shards(self, missing: Vec<Shard>, unfinished: BTreeMap<Shard, u64>) -> Self {
        CampaignResult { missing, unfinished, ..self }.with_obstacles()
    }

    /// Records that the campaign has ended before its last run.
    pub(crate) fn ended_early(mut self, why: String) -> CampaignResult {
        let runs = self.stories.iter().map(|tally| tally.runs).sum();
        self.unfinished.insert(self.plan.shard_or_whole(), runs);
        self.incomplete = Some(why);
        self.with_obstacles()
    }

    /// Returns the CPU time of each story. A merged result divides its total by the stories' numbers of events.
    pub(crate) fn cpu_ms_by_story(&self) -> Vec<u64> {
        if self.story_cpu_ms.len() == self.stories.len() {
            return self.story_cpu_ms.clone();
        }
        let events = self.stories.iter().map(|tally| tally.events as f64).sum::<f64>().max(1.0);
        self.stories.iter().map(|tally| (tally.events as f64 / events * self.cpu_ms as f64) as u64).collect()
    }

    /// Keeps a campaign that is incomplete or nondeterministic from passing.
    pub(crate) fn with_obstacles(mut self) -> CampaignResult {
        if self.is_nondeterministic {
            self.verdict = Verdict::Broken;
        }
        if !self.is_complete() {
            self.verdict = self.verdict.max(Verdict::Undecided);
        }
        self
    }

    /// Returns the remarks on the file of known failures and on the corpus.
    pub(crate) fn notices(&self) -> impl Iterator<Item = String> {
        let skipped = self.corpus_skipped.iter().map(|(file, why)| format!("{file}: {why}"));
        self.coarse_known.iter().chain(&self.unseen_known).cloned().chain(skipped)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.unfinished.is_empty()
    }

    /// Lists the assertions that no run reached, if the campaign ran all `stories` of this program often enough.
    pub(crate) fn with_unreached(mut self, stories: &[StoryDefinition]) -> CampaignResult {
        let ran_enough = |story: &StoryDefinition| {
            self.stories.iter().any(|tally| tally.story == story.name() && tally.runs >= story.seeds_needed())
        };
        let is_whole = self.plan.is_whole() && self.is_complete() && self.plan.stormglass == build();
        if is_whole && self.plan.bug.is_none() && !stories.is_empty() && stories.iter().all(ran_enough) {
            let seen = |name: &str| self.stories.iter().any(|tally| tally.seen.contains_key(name));
            // `stated` lists the assertions that are linked into this program.
            let unseen = stated().into_iter().filter(|stated| !seen(stated.name));
            self.unreached = unseen.map(|stated| format!("{} ({})", stated.name, stated.module)).collect();
            self.unreached.dedup();
        }
        self
    }

    /// Adds the coverage that was recorded next to the campaign's state, if the plan asks for it.
    pub(super) fn with_coverage(mut self, state: &std::path::Path) -> CampaignResult {
        if self.plan.records_coverage && self.coverage.is_none() {
            let folder = source_coverage::folder::of_state(state);
            let warn = |error: &_| {
                print_note(format!("warning: the coverage in {} is left out: {error}", folder.display()))
            };
            self.coverage =
                Some(source_coverage::folder::read(&folder).inspect_err(warn).unwrap_or_default());
        }
        self
    }

    /// Returns the content of its file.
    pub(crate) fn text(&self) -> Result<Vec<u8>, CommandError> {
        #[derive(Serialize)]
        struct ResultFile<'a> {
            #[serde(flatten)]
            result: &'a CampaignResult,
            never_tested: Vec<never_tested::UntestedItem>,
        }
        let stored = ResultFile { result: self, never_tested: self.never_tested() };
        Ok(crate::support::pretty(&stored)?.into_bytes())
    }

    pub(super) fn read(content: &[u8]) -> Result<CampaignResult, String> {
        let result: CampaignResult = format::parse(content)?;
        if !result.stories.iter().all(StoryTally::is_consistent) {
            Err("its failures do not agree with its counts of runs".to_owned())
        } else if result.plan.matches(&result.stories) {
            Ok(result)
        } else {
            Err("its tallies are not those of its stories".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{RunResult, Violation};

    fn result(shard: Option<Shard>, runs: [u64; 2]) -> CampaignResult {
        let names = ["kv/x", "kv/y"];
        let tallies = names.iter().zip(runs).map(|(name, runs)| {
            let mut tally = StoryTally::new(&StoryDefinition::new(name, "c", |_| async {}));
            for seed in 0..runs {
                let held = RunResult::lost(name, seed, None, Verdict::Holds, Violation::new("", "", ""));
                tally.count(&RunResult { failures: Vec::new(), ..held });
            }
            tally
        });
        let plan = CampaignPlan {
            stormglass: build().into(),
            stories: names.map(str::to_owned).into(),
            time_ms: Some(1),
            shard,
            ..CampaignPlan::default()
        };
        CampaignResult::new(plan, tallies.collect(), 0)
    }

    #[test]
    fn a_story_without_runs_is_undecided() {
        assert_eq!(result(None, [1, 1]).verdict, Verdict::Holds);
        assert_eq!(result(None, [1, 0]).verdict, Verdict::Undecided);
        let part = Some(Shard { index: 2, of: 3 });
        assert_eq!(result(part, [1, 0]).verdict, Verdict::Holds);
    }

    #[test]
    fn a_campaign_of_all_stories_names_what_no_run_reached() {
        let never_called = || stormglass_sim::reachable!("a line that no story has");
        _ = never_called;
        let story = |name| StoryDefinition::from(crate::Story::new(name, "c", |_| async {}).min_seeds(1));
        let all = [story("kv/x"), story("kv/y")];
        let line = format!("a line that no story has ({})", module_path!());
        let names = |runs, stories: &[StoryDefinition]| {
            result(None, runs).with_unreached(stories).unreached.contains(&line)
        };
        assert!(names([1, 1], &all));
        assert!(!names([1, 0], &all), "more runs may reach it");
        assert!(!names([1, 1], &[all[0].clone(), story("kv/z")]), "the program has other stories");
        let mut seen = result(None, [1, 1]);
        seen.stories[0].seen.insert("a line that no story has".into(), 0);
        assert!(!seen.with_unreached(&all).unreached.contains(&line), "a run evaluated it");
    }

    #[test]
    fn a_result_without_one_of_its_stories_is_rejected() {
        let whole = result(None, [1, 1]);
        let read = |result: &CampaignResult| CampaignResult::read(&serde_json::to_vec(result).unwrap());
        assert_eq!(read(&whole), Ok(whole.clone()));
        let less = CampaignResult { stories: whole.stories[..1].to_vec(), ..whole.clone() };
        assert!(read(&less).is_err_and(|error| error.contains("not those of its stories")));
        let newer = CampaignResult { format: 2, ..whole };
        assert!(read(&newer).is_err_and(|error| error.contains("format 2, this version reads format 1")));
    }

    #[test]
    fn a_campaign_without_one_of_its_parts_is_undecided() {
        let missing = result(None, [1, 1]).lacking_shards(vec![Shard { index: 2, of: 2 }], BTreeMap::new());
        assert_eq!((missing.verdict, missing.is_complete()), (Verdict::Undecided, false));
        let unfinished = BTreeMap::from([(Shard::WHOLE, 2)]);
        let running = result(None, [1, 1]).lacking_shards(Vec::new(), unfinished);
        assert_eq!(running.verdict, Verdict::Undecided);
    }
}
