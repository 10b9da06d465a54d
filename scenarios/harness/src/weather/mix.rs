//! The probabilities with which a seed gets each fault strategy and the final restart.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::strategy::Strategy;
use crate::support::dice::Dice;

/// How the seeds of a campaign are divided. `cargo xtask search` compares two such values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Mix {
    /// The weights of the strategies.
    pub(super) walk: u64,
    pub(super) episodes: u64,
    pub(super) events: u64,
    pub(super) elections: u64,
    pub(super) rotation: u64,
    pub(super) catch_up: u64,
    /// The percentage of seeds that restart all servers after the final reads, and then read again.
    pub(super) final_restart: u64,
}

const MAX_WEIGHT: u64 = 1000;

/// A field of [`Mix`], with its name on the command line.
struct Field<'a> {
    name: &'static str,
    value: &'a mut u64,
    is_strategy: bool,
}

impl Default for Mix {
    fn default() -> Mix {
        Mix {
            walk: 120,
            episodes: 15,
            events: 0,
            elections: 5,
            rotation: 50,
            catch_up: 10,
            final_restart: 50,
        }
    }
}

impl Mix {
    /// The mix with which findings of format 5 were made.
    pub(crate) const FORMAT_5: Mix = Mix {
        walk: 0,
        episodes: 20,
        events: 10,
        elections: 10,
        rotation: 30,
        catch_up: 30,
        final_restart: 0,
    };

    /// Returns the weights for the seeds without a walk. The default ones leave events and lag to the walk, so a
    /// story that allows none gets those of [`Mix::FORMAT_5`] instead.
    pub(super) fn for_other_seeds(self, allows_walk: bool) -> Mix {
        let is_default = self == Mix { final_restart: self.final_restart, ..Mix::default() };
        if is_default && !allows_walk || self.episodes + self.reactive() == 0 { Mix::FORMAT_5 } else { self }
    }

    /// Returns the total weight of the strategies that combine planned faults with faults at events.
    pub(super) fn reactive(&self) -> u64 {
        self.events + self.elections + self.rotation + self.catch_up
    }

    /// Draws one of these strategies.
    pub(super) fn draw_reactive(&self, dice: &mut Dice) -> Strategy {
        match dice.below(self.reactive()) {
            drawn if drawn < self.rotation => Strategy::Rotation,
            drawn if drawn < self.rotation + self.catch_up => Strategy::CatchUp,
            drawn if drawn < self.reactive() - self.events => Strategy::Elections,
            _ => Strategy::Events,
        }
    }

    fn fields(&mut self) -> [Field<'_>; 7] {
        let weight = |strategy: Strategy, value| Field { name: strategy.name(), value, is_strategy: true };
        [
            weight(Strategy::Walk, &mut self.walk),
            weight(Strategy::Episodes, &mut self.episodes),
            weight(Strategy::Events, &mut self.events),
            weight(Strategy::Elections, &mut self.elections),
            weight(Strategy::Rotation, &mut self.rotation),
            weight(Strategy::CatchUp, &mut self.catch_up),
            Field { name: "final-restart", value: &mut self.final_restart, is_strategy: false },
        ]
    }
}

impl FromStr for Mix {
    type Err = String;

    /// Parses a list such as `walk,final-restart=100`. Names without a number select the only strategies to use.
    fn from_str(text: &str) -> Result<Mix, String> {
        let mut mix = Mix::default();
        let mut fields = mix.fields();
        let names = Vec::from_iter(fields.iter().map(|it| it.name)).join(", ");
        // Released commands and findings may have `short-ending`, which has no effect.
        let has_effect =
            |item: &&str| *item != "mixed" && !item.replace('_', "-").starts_with("short-ending=");
        let items = text.split(',').map(str::trim).filter(has_effect);
        if items.clone().any(|item| !item.contains('=')) {
            fields.iter_mut().filter(|it| it.is_strategy).for_each(|it| *it.value = 0);
        }
        for item in items {
            let (name, number) = item.split_once('=').map_or((item, None), |(name, it)| (name, Some(it)));
            let field = fields.iter_mut().find(|it| it.name == name.replace('_', "-"));
            let field = field.ok_or_else(|| format!("`{name}` is none of mixed, {names}"))?;
            let most = if field.is_strategy { MAX_WEIGHT } else { 100 };
            let value = number.map_or(field.is_strategy.then_some(1), |number| number.parse().ok());
            *field.value = value
                .filter(|it| *it <= most)
                .ok_or_else(|| format!("write {name}=N, with N from 0 to {most}"))?;
        }
        if mix.walk + mix.episodes + mix.reactive() == 0 {
            return Err("at least one strategy needs a weight above 0".to_owned());
        }
        Ok(mix)
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [mut own, mut usual] = [*self, Mix::default()];
        let is_selection = own.fields().iter().all(|it| !it.is_strategy || *it.value <= 1);
        let items = own.fields().into_iter().zip(usual.fields()).filter_map(|(own, usual)| {
            match own.is_strategy && is_selection {
                true => (*own.value == 1).then(|| own.name.to_owned()),
                false => (own.value != usual.value).then(|| format!("{}={}", own.name, own.value)),
            }
        });
        let text = Vec::from_iter(items).join(",");
        f.write_str(if text.is_empty() { "mixed" } else { &text })
    }
}

impl TryFrom<String> for Mix {
    type Error = String;

    fn try_from(text: String) -> Result<Mix, String> {
        text.parse()
    }
}

impl From<Mix> for String {
    fn from(mix: Mix) -> String {
        mix.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_story_without_a_walk_gets_other_default_weights_but_keeps_chosen_ones() {
        let mix = |text: &str| text.parse::<Mix>().unwrap();
        assert_eq!(mix("mixed").for_other_seeds(true), Mix::default());
        for text in ["mixed", "final-restart=0", "walk"] {
            assert_eq!(mix(text).for_other_seeds(false), Mix::FORMAT_5, "{text}");
        }
        assert_eq!(mix("events=3").for_other_seeds(false), mix("events=3"));
    }

    #[test]
    fn a_mix_is_printed_as_it_is_written() {
        for text in ["mixed", "walk", "walk,catch-up,final-restart=100", "walk=0"] {
            assert_eq!(text.parse::<Mix>().unwrap().to_string(), text);
        }
        let loose = "walk=0, final_restart=0, short-ending=75".parse();
        assert_eq!(loose, Ok(Mix { walk: 0, final_restart: 0, ..Mix::default() }));
        for (text, error) in [
            ("wakl", "none of mixed, walk"),
            ("final-restart", "final-restart=N"),
            ("final-restart=101", "0 to 100"),
            ("walk,walk=0", "at least one"),
        ] {
            assert!(text.parse::<Mix>().unwrap_err().contains(error), "{text}");
        }
    }
}
