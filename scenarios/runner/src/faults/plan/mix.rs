//! The probabilities with which a seed gets each fault strategy and the final restart.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::support::SmallRng;

/// The method by which a run's faults are planned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strategy {
    /// Each fault waits for progress or for an event, and may change the quorum at the same instant.
    Walk,
    /// Groups of related faults at planned times, plus random message, disk and clock faults.
    Episodes,
    /// Episodes, plus faults that are triggered by log lines, disk changes or messages.
    Events,
    /// A walk that strikes each new leader.
    Elections,
    /// A changing minority of the servers is always unavailable, and events trigger more faults.
    Rotation,
    /// A walk in which servers fall far behind, and are struck while they catch up.
    CatchUp,
    /// Clients contend for one key, while messages overtake each other and servers restart at once.
    Races,
}

/// The strategies in the order of their declaration, which all arrays of this file follow.
const STRATEGIES: [Strategy; 7] = {
    use Strategy::*;
    [Walk, Episodes, Events, Elections, Rotation, CatchUp, Races]
};
const NAMES: [&str; 7] = ["walk", "episodes", "events", "elections", "rotation", "catch-up", "races"];

/// The default weights for three or more replicas with generated operations. `races.rs` draws its own share.
const WEIGHTS: [u64; 7] = [135, 0, 0, 5, 50, 10, 0];
/// The default weights for all other stories.
const OTHER_WEIGHTS: [u64; 7] = [15, 20, 20, 5, 30, 10, 0];
const MAX_WEIGHT: u64 = 1000;

const FINAL_RESTART: &str = "final-restart";

impl Strategy {
    /// Returns the name in reports and in JSON.
    pub(super) fn name(self) -> &'static str {
        NAMES[self as usize]
    }
}

/// The shares of a campaign's seeds that get each strategy and the final restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StrategyMix {
    /// The weights that the user has set.
    weights: [Option<u64>; 7],
    /// The percentage of seeds that restart all servers after the final reads, and then read again.
    pub final_restart: u64,
}

impl Default for StrategyMix {
    fn default() -> Self {
        Self { weights: [None; 7], final_restart: 50 }
    }
}

impl StrategyMix {
    fn all_weights(&self) -> [u64; 7] {
        std::array::from_fn(|index| self.weights[index].unwrap_or(WEIGHTS[index]))
    }

    /// Draws a strategy by the weights. `has_quorum_workload` says whether the defaults are `WEIGHTS`.
    pub(super) fn draw(&self, rng: &mut SmallRng, has_quorum_workload: bool) -> Strategy {
        let weights =
            if self.is_chosen() || has_quorum_workload { self.all_weights() } else { OTHER_WEIGHTS };
        let drawn = rng.below(weights.iter().sum());
        let exceeds_drawn = |last: &usize| weights[..=*last].iter().sum::<u64>() > drawn;
        STRATEGIES[(0..weights.len()).find(exceeds_drawn).unwrap_or(weights.len() - 1)]
    }

    /// Returns whether the user has set any weight.
    pub(crate) fn is_chosen(&self) -> bool {
        self.weights != [None; 7]
    }

    pub(super) fn has_weight_for(&self, strategy: Strategy) -> bool {
        self.weights[strategy as usize].is_some()
    }
}

impl FromStr for StrategyMix {
    type Err = String;

    /// Parses a list such as `walk,final-restart=100`. Names without a number select the only strategies to use.
    fn from_str(text: &str) -> Result<Self, String> {
        let (mut mix, text) = (Self::default(), text.replace('_', "-"));
        let items = text.split(',').map(str::trim).filter(|item| *item != "mixed");
        if items.clone().any(|item| !item.contains('=')) {
            mix.weights.fill(Some(0));
        }
        for item in items {
            let (name, number) =
                item.split_once('=').unwrap_or((item, if item == FINAL_RESTART { "" } else { "1" }));
            let up_to = |most| match number.parse() {
                Ok(value) if value <= most => Ok(value),
                _ => Err(format!("write {name}=N, with N from 0 to {most}")),
            };
            match NAMES.iter().position(|known| *known == name) {
                Some(index) => mix.weights[index] = Some(up_to(MAX_WEIGHT)?),
                None if name == FINAL_RESTART => mix.final_restart = up_to(100)?,
                None => {
                    return Err(format!("`{name}` is none of mixed, {}, {FINAL_RESTART}", NAMES.join(", ")));
                }
            }
        }
        if mix.all_weights() == [0; 7] {
            // Ruling out all other strategies leaves the episodes.
            mix.weights[Strategy::Episodes as usize].get_or_insert(1);
        }
        if mix.all_weights() == [0; 7] {
            return Err("at least one strategy needs a weight above 0".to_owned());
        }
        Ok(mix)
    }
}

impl fmt::Display for StrategyMix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A plain selection of strategies is written without numbers.
        let is_selection = self.weights.iter().all(|weight| matches!(weight, Some(0 | 1)));
        let mut items = Vec::new();
        for (name, weight) in NAMES.into_iter().zip(self.weights) {
            match weight {
                Some(1) if is_selection => items.push(name.to_owned()),
                Some(weight) if !is_selection => items.push(format!("{name}={weight}")),
                _ => {}
            }
        }
        if self.final_restart != Self::default().final_restart {
            items.push(format!("{FINAL_RESTART}={}", self.final_restart));
        }
        if items.is_empty() { f.write_str("mixed") } else { f.write_str(&items.join(",")) }
    }
}

impl TryFrom<String> for StrategyMix {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        // Stored findings may have this item, which no longer exists.
        let items: Vec<_> = text.split(',').filter(|item| !item.starts_with("short-ending=")).collect();
        if items.is_empty() { Ok(Self::default()) } else { items.join(",").parse() }
    }
}

impl From<StrategyMix> for String {
    fn from(mix: StrategyMix) -> String {
        mix.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_strategies_with_a_weight_are_drawn() {
        let drawn = |text: &str, has_quorum| {
            let mix: StrategyMix = text.parse().unwrap();
            std::collections::BTreeSet::from_iter(
                (0..500).map(|it| mix.draw(&mut SmallRng(it), has_quorum).name()),
            )
        };
        assert!(NAMES.iter().all(|name| drawn("mixed", false).contains(name) == (*name != "races")));
        assert_eq!(drawn("mixed", true), ["catch-up", "elections", "rotation", "walk"].into());
        assert!(!drawn("episodes=0", false).contains("episodes"));
        assert_eq!(drawn("walk=0,rotation=0,elections=0,catch-up=0", true), ["episodes"].into());
        assert_eq!(drawn("episodes,catch_up", false), ["catch-up", "episodes"].into());
    }

    #[test]
    fn a_mix_is_printed_as_it_is_written() {
        for text in ["mixed", "walk", "walk,catch-up,final-restart=100", "walk=0"] {
            assert_eq!(text.parse::<StrategyMix>().unwrap().to_string(), text);
        }
        let loose = StrategyMix::try_from("walk=0, final_restart=0,short-ending=75".to_owned());
        assert_eq!(loose, "walk=0,final-restart=0".parse());
        for (text, error) in [
            ("wakl", "none of mixed, walk"),
            ("final-restart", "final-restart=N"),
            ("final-restart=101", "0 to 100"),
            ("walk,walk=0", "at least one"),
        ] {
            assert!(text.parse::<StrategyMix>().unwrap_err().contains(error), "{text}");
        }
    }
}
