//! Parses `--schedule`, and gives each seed of a campaign its schedule.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;

use super::{KnownFailures, Recipe};
use crate::story::StoryDefinition;

/// The schedules of a campaign: one for all seeds, or several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) enum Schedules {
    /// The story and the seed determine the schedule.
    #[default]
    Portfolio,
    /// This schedule for all seeds.
    One(Schedule),
}

impl Schedules {
    /// Returns the run that a seed stands for. All commands get it here, so that they agree on it.
    pub(crate) fn recipe(self, story: &StoryDefinition, seed: u64, bug: Option<&str>) -> Recipe {
        let schedule = match self {
            Schedules::One(schedule) => schedule,
            Schedules::Portfolio => story.schedule_of(seed),
        };
        // Let the run continue past the failures that the story lists as known.
        let rules = KnownFailures::default().with_those_of(story).rules(story.name());
        Recipe { schedule, rules, ..Recipe::of_seed(story.name(), seed, bug) }
    }
}

impl fmt::Display for Schedules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Schedules::Portfolio => f.pad("portfolio"),
            Schedules::One(schedule) => schedule.fmt(f),
        }
    }
}

impl FromStr for Schedules {
    type Err = String;

    fn from_str(text: &str) -> Result<Schedules, String> {
        match text {
            "portfolio" => Ok(Schedules::Portfolio),
            _ => text.parse().map(Schedules::One).map_err(|error| {
                format!("{error}; or `portfolio`, a share of the seeds for each of several")
            }),
        }
    }
}

impl TryFrom<String> for Schedules {
    type Error = String;

    fn try_from(text: String) -> Result<Schedules, String> {
        // Stored results may name schedules that no longer exist.
        match &*text {
            "portfolio" => Ok(Schedules::Portfolio),
            "guided" => Ok(Schedules::One(Schedule::PctCp(3))),
            _ => Schedule::try_from(text).map(Schedules::One).map_err(|error| error.to_string()),
        }
    }
}

impl From<Schedules> for String {
    fn from(schedules: Schedules) -> String {
        schedules.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::campaign::tally::read_counts;

    #[test]
    fn counts_of_former_schedules_are_added() {
        #[derive(Deserialize)]
        struct ScheduleCounts(#[serde(deserialize_with = "read_counts")] BTreeMap<Schedule, u64>);
        let ScheduleCounts(read) =
            serde_json::from_str(r#"{"pos": 3, "pct1": 1, "walk": 4, "pctcp2": 2}"#).unwrap();
        assert_eq!(read, BTreeMap::from([(Schedule::Pos, 7), (Schedule::PctCp(3), 3)]));
    }

    #[test]
    fn names_are_parsed_and_a_wrong_one_lists_them() {
        let error = "prtfolio".parse::<Schedules>().unwrap_err();
        assert!(
            error.contains("'prtfolio'") && error.contains("pctcp3") && error.contains("portfolio"),
            "{error}"
        );
        for name in ["portfolio", "pos", "pctcp3"] {
            assert_eq!(name.parse::<Schedules>().unwrap().to_string(), name);
        }
        assert!("guided".parse::<Schedules>().is_err());
        assert_eq!(String::from("guided").try_into(), Ok(Schedules::One(Schedule::PctCp(3))));
    }
}
