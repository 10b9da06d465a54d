//! The schedules of a campaign's seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, de::Error};
use stormglass_sim::Schedule;

/// The schedules of a campaign: one for all seeds, or several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) enum Schedules {
    /// Several schedules; the seed determines which one it runs under.
    Portfolio,
    /// This schedule for all seeds.
    One(Schedule),
}

/// The schedules of the portfolio, with a quarter of the seeds each. Half of the seeds run under the default.
const PORTFOLIO: [Schedule; 4] = [Schedule::Pos, Schedule::PctCp(3), Schedule::Random, Schedule::Random];

impl Schedules {
    /// Returns the schedule of a seed.
    pub(crate) fn of(self, seed: u64) -> Schedule {
        match self {
            Schedules::One(schedule) => schedule,
            Schedules::Portfolio => {
                // Mix the seed, so that neither consecutive seeds nor those of one shard all get the same
                // schedule.
                let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
                PORTFOLIO[(mixed % PORTFOLIO.len() as u64) as usize]
            }
        }
    }
}

/// Reads the number of runs under each schedule. In files of version 0.1.0 several names mean one schedule.
pub(super) fn read_counts<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<Schedule, u64>, D::Error> {
    let mut counts = BTreeMap::new();
    for (name, runs) in BTreeMap::<String, u64>::deserialize(from)? {
        *counts.entry(name.parse().map_err(D::Error::custom)?).or_default() += runs;
    }
    Ok(counts)
}

impl Default for Schedules {
    /// Returns the default schedule for all seeds.
    fn default() -> Schedules {
        Schedules::One(Schedule::default())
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
            // The former coverage-guided campaigns.
            "guided" => Ok(Schedules::One(Schedule::PctCp(3))),
            _ => text.parse().map(Schedules::One).map_err(|error| {
                format!("{error}; or `portfolio`, a share of the seeds for each of several")
            }),
        }
    }
}

impl TryFrom<String> for Schedules {
    type Error = String;

    fn try_from(text: String) -> Result<Schedules, String> {
        text.parse()
    }
}

impl From<Schedules> for String {
    fn from(schedules: Schedules) -> String {
        schedules.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_schedule_has_its_share_in_every_shard() {
        for (first, step) in [(0, 1), (1_000_000, 1), (3, 8), (1, PORTFOLIO.len())] {
            let mut runs: BTreeMap<Schedule, u64> = BTreeMap::new();
            for seed in (first..).step_by(step).take(16_000) {
                *runs.entry(Schedules::Portfolio.of(seed)).or_default() += 1;
            }
            for (schedule, fair) in
                [(Schedule::Random, 8000), (Schedule::Pos, 4000), (Schedule::PctCp(3), 4000)]
            {
                let got = runs[&schedule];
                assert!(got.abs_diff(fair) < fair / 5, "{schedule} from {first} by {step}: {got} of {fair}");
            }
        }
    }

    #[test]
    fn counts_of_former_schedules_are_added() {
        #[derive(Deserialize)]
        struct Counts(#[serde(deserialize_with = "read_counts")] BTreeMap<Schedule, u64>);
        let Counts(read) = serde_json::from_str(r#"{"pos": 3, "pct1": 1, "walk": 4, "pctcp2": 2}"#).unwrap();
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
        assert_eq!("guided".parse(), Ok(Schedules::One(Schedule::PctCp(3))));
    }
}
