//! Draws the settings of the system under test, for `Stage::setting` and story files. Consecutive seeds form *rounds*,
//! each of which uses every value once in a shuffled order, so that even a short campaign tries all values.

use std::cell::Ref;
use std::collections::BTreeMap;

use super::{RunContext, RunSetup};
use crate::outcome::Remark;
use crate::story::starts::SharedStarts;
use crate::support::RandomStream;

/// A number of seeds that is a multiple of every round of up to eight values, of the round of the conditions, and
/// of the blocks that share boot snapshots in a story with settings.
const COMMON_ROUND: u64 = 3360;

/// Returns the nearest seed up to `seed` with which all rounds begin, so that the next seeds differ in their settings.
pub fn start_of_rounds(seed: u64) -> u64 {
    seed - seed % COMMON_ROUND
}

#[derive(Clone)]
pub(crate) struct DrawnSetting {
    pub(crate) values: Vec<String>,
    index: usize,
}

impl DrawnSetting {
    pub(crate) fn value(&self) -> &str {
        &self.values[self.index]
    }
}

/// A seed's position in the sequence in which values are assigned. Seeds with the same boot snapshot share a position.
#[derive(Clone, Copy)]
pub(super) struct SeedPosition {
    number: u64,
    /// The number of boot snapshots through which consecutive seeds cycle, or 1 without snapshots.
    cycle: u64,
}

impl SeedPosition {
    fn of(seed: u64, starts: Option<SharedStarts>) -> Self {
        let starts = starts.unwrap_or(SharedStarts { seeds: 1, interleaved: 1 });
        let cycle = starts.interleaved;
        Self { number: seed / starts.block() * cycle + seed % cycle, cycle }
    }

    /// Does the same as `assign`, but gives the second round the order of the first. A campaign from seed 1 begins in
    /// the middle of a round, and its first seeds thus still get different values.
    fn assign_setting(self, name: &str, count: usize) -> usize {
        let place = self.place(count);
        let is_in_second_round = self.number - place == count as u64;
        let number = if is_in_second_round { place } else { self.number };
        Self { number, ..self }.assign(name, count)
    }

    /// Returns how many positions of its round of `count` come before this one.
    fn place(self, count: usize) -> u64 {
        // If a cycle is long enough for all values, start a new round with each cycle, so that it covers them all.
        let number = if count as u64 <= self.cycle { self.number % self.cycle } else { self.number };
        number % count as u64
    }

    /// Returns the index of the value that this position gets, for a setting with `count` values.
    pub(super) fn assign(self, name: &str, count: usize) -> usize {
        let place = self.place(count);
        // Shuffle the values in a way that depends only on the setting's name and the round.
        let key = name.bytes().fold(mix(self.number - place), |key, byte| mix(key ^ u64::from(byte)));
        let mut round: Vec<_> = (0..count).collect();
        for last in 1..count {
            round.swap(last, (mix(key ^ last as u64) % (last as u64 + 1)) as usize);
        }
        round[place as usize]
    }
}

/// Returns a seed's place in its round of `count` consecutive seeds, in an order that depends on `name`.
pub(super) fn place_in_round(name: &str, seed: u64, count: usize) -> usize {
    SeedPosition::of(seed, None).assign(name, count)
}

/// Scrambles a number, with one step of SplitMix64.
fn mix(mut number: u64) -> u64 {
    stormglass_sim::chance::split_mix(&mut number)
}

impl RunSetup {
    pub(super) fn position(&self) -> SeedPosition {
        SeedPosition::of(self.random.get().seed, if self.shares_start.get() { self.starts } else { None })
    }
}

impl RunContext {
    pub(crate) fn settings(&self) -> Ref<'_, BTreeMap<String, DrawnSetting>> {
        self.settings.borrow()
    }

    /// Draws a setting whose values are given as reports show them, and returns the position of its value.
    pub fn setting_index(&self, name: &str, values: &[String]) -> usize {
        let earlier = self.settings.borrow().get(name).cloned();
        if let Some(earlier) = earlier {
            if earlier.values == values {
                return earlier.index;
            }
            let witness = format!("the setting `{name}` is drawn from two different lists");
            self.evidence.end_broken("each setting has a name of its own", witness);
            return 0;
        }
        let drawn = self.draw_index(name, values);
        let index = self.pinned_index(name, values).unwrap_or(drawn);
        self.world.note(&format!("setting {name} = {}", values[index]));
        self.settings.borrow_mut().insert(name.to_owned(), DrawnSetting { values: values.to_vec(), index });
        index
    }

    /// Returns the position of the value that a replayed finding has stored, or else of the one that the round assigns.
    fn draw_index(&self, name: &str, values: &[String]) -> usize {
        let options = &self.setup.options;
        let assigned = self.setup.position().assign_setting(name, values.len());
        let stored_index = |stored: &BTreeMap<String, String>| {
            let value = stored.get(name)?;
            // Try the assigned index first, because the list may contain the same value several times.
            let index = [assigned].into_iter().chain(0..values.len()).find(|index| values[*index] == *value);
            if index.is_none() {
                self.evidence.note(Remark::SettingGone { name, value });
            }
            index
        };
        // `shrink` may change a recalled value, but not a kept one.
        let target = stored_index(&options.settings.recalled).unwrap_or(assigned);
        let kept = stored_index(&options.settings.kept);
        // Reach the target by one decision per increment, so that `shrink` can lower the index by undoing a decision.
        let stream = RandomStream::Setting(name).open(self.world);
        let mut index = 0;
        while index + 1 < values.len() {
            let left = (values.len() - index) as u64;
            let decision = stream.preset_below(left, u64::from(index < target));
            if decision == 0 {
                break;
            }
            index += 1;
        }
        kept.unwrap_or(index)
    }

    /// Returns the position of the value that `--setting` asks for.
    fn pinned_index(&self, name: &str, values: &[String]) -> Option<usize> {
        let wanted = self.setup.options.settings.pinned.get(name)?;
        let position = |text: &String| values.iter().position(|value| value == text);
        // A Rust test formats its values with `Debug`, which puts strings in quotes.
        let index = position(wanted).or_else(|| position(&format!("{wanted:?}")));
        if index.is_none() {
            let witness =
                format!("--setting: `{name}` has no value `{wanted}`, but only {}", values.join(", "));
            self.evidence.end_broken("a pinned value is one of the story's", witness);
        }
        index
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_few_consecutive_seeds_get_every_value() {
        let snapshots = Some(SharedStarts { seeds: 4, interleaved: 8 });
        for count in 1..=8 {
            for (starts, seeds) in [(None, 2 * count as u64 - 1), (snapshots, 15)] {
                for from in (0..100).chain([u64::MAX - 99]) {
                    let assigned = (from..from + seeds)
                        .map(|seed| SeedPosition::of(seed, starts).assign_setting("codec", count));
                    assert_eq!(assigned.collect::<BTreeSet<_>>().len(), count, "from {from}");
                }
            }
        }
    }

    #[test]
    fn the_first_seeds_of_a_campaign_get_different_values() {
        for starts in [None, Some(SharedStarts { seeds: 4, interleaved: 8 })] {
            for from in [0, 1, start_of_rounds(12_345), start_of_rounds(u32::MAX.into())] {
                for (name, count) in
                    ["git", "codec"].into_iter().flat_map(|name| (1..=8).map(move |n| (name, n)))
                {
                    let assigned = (from..from + count as u64)
                        .map(|seed| SeedPosition::of(seed, starts).assign_setting(name, count));
                    assert_eq!(assigned.collect::<BTreeSet<_>>().len(), count, "{name} from {from}");
                }
            }
        }
    }

    #[test]
    fn two_settings_meet_in_all_combinations() {
        let pairs =
            (0..60).map(|seed| ["a", "b"].map(|name| SeedPosition::of(seed, None).assign_setting(name, 3)));
        assert_eq!(pairs.collect::<BTreeSet<_>>().len(), 9);
    }
}
