//! The plan of a campaign: its stories, seeds and schedule, and the order of its runs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Schedules, Shard, StoryTally};
use crate::faults::StrategyMix;
use crate::outcome::{SettingRules, is_default};

/// The plan of a campaign. Two campaigns with the same plan have the same result, on any machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CampaignPlan {
    /// The version of Stormglass and a hash of the program: a seed means the same run only in the same build.
    pub(crate) stormglass: String,
    /// A hash of the story files among the stories, with their programs and files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) programs: Option<String>,
    /// A hash of the environment variables that the story files use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) variables: Option<String>,
    #[serde(rename = "names")]
    pub(crate) stories: Vec<String>,
    /// The first seed.
    pub(crate) from: u64,
    /// The seeds that run before it, which are those of the findings of a test.
    #[serde(skip)]
    pub(crate) first_seeds: Vec<u64>,
    /// The number of seeds per story, in all shards together. Without it only time ends the campaign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) seeds: Option<u64>,
    /// Real time after which the campaign ends, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time_ms: Option<u64>,
    /// The CPU time that each shard may use, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cpu_budget_ms: Option<u64>,
    /// The shard that this process runs, or `None` if the campaign is not sharded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shard: Option<Shard>,
    /// The name of the planted bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bug: Option<String>,
    pub(crate) schedule: Schedules,
    /// The fault strategies of the seeds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) strategy: StrategyMix,
    /// The pinned values of settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) settings: BTreeMap<String, String>,
    /// Whether executables record their source coverage.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) records_coverage: bool,
}

impl CampaignPlan {
    /// Returns the `n`th run of this shard: the index of its story, and its seed. Each seed runs in all
    /// stories before the next one, so that a campaign that is cut short has run each story about as often.
    pub(crate) fn run(&self, n: u64) -> Option<(usize, u64)> {
        let stories = self.stories.len() as u64;
        let round = n.checked_div(stories)?;
        let Some(round) = round.checked_sub(self.first_seeds.len() as u64) else {
            return Some(((n % stories) as usize, self.first_seeds[round as usize]));
        };
        let offset =
            self.shard_or_whole().nth(round).filter(|offset| *offset < self.seeds.unwrap_or(u64::MAX))?;
        Some(((n % stories) as usize, self.from.wrapping_add(offset)))
    }

    pub(super) fn shard_or_whole(&self) -> Shard {
        self.shard.unwrap_or(Shard::WHOLE)
    }

    pub(super) fn setting_rules(&self) -> SettingRules {
        SettingRules { pinned: self.settings.clone(), ..SettingRules::default() }
    }

    /// Returns whether the campaign runs on one machine.
    pub(crate) fn is_whole(&self) -> bool {
        self.shard.is_none_or(|shard| shard.of == 1)
    }

    /// Returns whether these are the tallies of the plan's stories, in their order.
    pub(crate) fn matches(&self, tallies: &[StoryTally]) -> bool {
        self.stories.iter().eq(tallies.iter().map(|tally| &tally.story))
    }

    /// Returns the number of runs of this shard, unless only time ends the campaign.
    pub(crate) fn total(&self) -> Option<u64> {
        let seeds = self.shard_or_whole().of_seeds(self.seeds?);
        Some(seeds.saturating_mul(self.stories.len() as u64))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn plan() -> CampaignPlan {
        CampaignPlan {
            stormglass: super::super::build().into(),
            stories: vec!["kv/x".into(), "kv/y".into()],
            from: 10,
            seeds: Some(3),
            ..CampaignPlan::default()
        }
    }

    #[test]
    fn each_seed_runs_in_all_stories_before_the_next() {
        let runs = |plan: &CampaignPlan| (0..).map_while(|n| plan.run(n)).collect::<Vec<_>>();
        assert_eq!(runs(&plan()), [(0, 10), (1, 10), (0, 11), (1, 11), (0, 12), (1, 12)]);
        let second = CampaignPlan { shard: Some(Shard { index: 2, of: 3 }), ..plan() };
        assert_eq!(runs(&second), [(0, 11), (1, 11)]);
    }

    #[test]
    fn the_total_is_the_number_of_runs() {
        for seeds in 0..9 {
            for of in 1..5 {
                for index in 1..=of {
                    let plan =
                        CampaignPlan { seeds: Some(seeds), shard: Some(Shard { index, of }), ..plan() };
                    let counted = (0..).map_while(|n| plan.run(n)).count() as u64;
                    assert_eq!(plan.total(), Some(counted), "shard {index}/{of} of {seeds} seeds");
                }
            }
        }
        let endless = CampaignPlan { seeds: Some(u64::MAX), ..plan() };
        assert_eq!(endless.total(), Some(u64::MAX));
        assert_eq!(endless.run(u64::MAX - 1), Some((0, 10 + (u64::MAX - 1) / 2)));
        assert_eq!(CampaignPlan { seeds: None, ..plan() }.total(), None);
    }
}
