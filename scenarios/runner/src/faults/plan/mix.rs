//! The value of `--strategy`: the weights that the user has given to fault strategies, and the share of the final restart.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::strategies::{ChosenWeights, RARE, STRATEGIES, index_of};

const MAX_WEIGHT: u16 = 1000;

const FINAL_RESTART: &str = "final-restart";

/// The shares of a campaign's seeds that get each strategy and the final restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StrategyMix {
    pub(crate) weights: ChosenWeights,
    /// The percentage of seeds that restart all servers after the final reads, and then read again.
    pub final_restart: u16,
}

impl Default for StrategyMix {
    fn default() -> Self {
        Self { weights: ChosenWeights::default(), final_restart: 50 }
    }
}

impl StrategyMix {
    /// Returns whether a weight decides which seeds get rare faults, in place of their conditions.
    pub(crate) fn weighs_rare_faults(&self) -> bool {
        index_of(RARE).is_some_and(|index| self.weights[index].is_some())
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
            match index_of(name) {
                Some(index) => mix.weights[index] = Some(up_to(MAX_WEIGHT)?),
                None if name == FINAL_RESTART => mix.final_restart = up_to(100)?,
                None => {
                    let names = STRATEGIES.map(|strategy| strategy.name).join(", ");
                    return Err(format!("`{name}` is none of mixed, {names}, {FINAL_RESTART}"));
                }
            }
        }
        let mut all = STRATEGIES.iter().zip(mix.weights);
        if !all.any(|(strategy, weight)| weight.map_or(strategy.is_common(), |weight| weight > 0)) {
            return Err("at least one strategy needs a weight above 0".to_owned());
        }
        Ok(mix)
    }
}

impl fmt::Display for StrategyMix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A name without a number stands for the weight 1, and sets those of the strategies that are left out to 0.
        let is_selection = self.weights.contains(&Some(1)) && !self.weights.contains(&None);
        let mut items = Vec::new();
        for (strategy, weight) in STRATEGIES.iter().zip(self.weights) {
            match weight {
                Some(0) if is_selection => {}
                Some(1) if is_selection => items.push(strategy.name.to_owned()),
                Some(weight) => items.push(format!("{}={weight}", strategy.name)),
                None => {}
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
    fn a_mix_is_printed_as_it_is_written() {
        for text in ["mixed", "walk", "walk,catch-up,final-restart=100", "walk=0", "walk,rare=3"] {
            assert_eq!(text.parse::<StrategyMix>().unwrap().to_string(), text);
        }
        let loose = StrategyMix::try_from("walk=0, final_restart=0,short-ending=75".to_owned());
        assert_eq!(loose, "walk=0,final-restart=0".parse());
        for (text, error) in [
            ("wakl", "none of mixed, walk"),
            ("final-restart", "final-restart=N"),
            ("final-restart=101", "0 to 100"),
            ("walk,walk=0", "at least one"),
            ("walk=0,episodes=0,events=0,elections=0,rotation=0,catch-up=0", "at least one"),
        ] {
            assert!(text.parse::<StrategyMix>().unwrap_err().contains(error), "{text}");
        }
    }
}
