//! Another seed, or other overrides, in the middle of a run.

use super::{Chance, Overrides, StreamId, Watched, root};
use crate::Seed;

/// A decision before overrides were applied to it.
pub(super) struct Past {
    pub(super) stream: StreamId,
    pub(super) index: u64,
    pub(super) drawn: u64,
    pub(super) calm: u64,
}

impl Chance {
    /// Mixes a seed into all further decisions. Unlike a redraw, it keeps the overrides.
    pub(crate) fn reseed(&mut self, seed: Seed) {
        self.add_salt(&root(seed.0, b"stormglass branch\x01"));
    }

    /// Keeps what [`replace_overrides`](Self::replace_overrides) needs of all further decisions.
    pub(crate) fn keep_past(&mut self) {
        self.past = Some(Vec::new());
    }

    /// Replaces the overrides, if all decisions so far are known to be the same with them. Returns whether it has.
    pub(crate) fn replace_overrides(&mut self, overrides: &Overrides) -> bool {
        if *overrides == self.overrides {
            return true;
        }
        let done = self.drawn();
        if self.redrawn > 0 || overrides.is_empty() || overrides.redraws.iter().any(|it| it.after < done) {
            return false;
        }
        let old: Option<Vec<&Watched>> =
            self.sources.iter().map(|source| source.watched.as_deref()).collect();
        let (Some(old), Some(past)) = (old, &self.past) else { return false };
        let new = Vec::from_iter(old.iter().map(|watched| Watched::new(watched.name.clone(), overrides)));
        // The number of decisions in each stream that were made before the past was kept.
        let mut unknown = Vec::from_iter(self.sources.iter().map(|source| source.next));
        for &Past { stream: StreamId(at), index, drawn, calm } in past {
            unknown[at as usize] -= 1;
            if old[at as usize].value(index, drawn, calm) != new[at as usize].value(index, drawn, calm) {
                return false;
            }
        }
        for ((old, new), count) in old.iter().zip(&new).zip(unknown) {
            if count > 0 && (old.calm != new.calm || old.points.range(..count).ne(new.points.range(..count)))
            {
                return false;
            }
        }
        self.sources.iter_mut().zip(new).for_each(|(source, watched)| source.watched = Some(watched));
        self.overrides = overrides.clone();
        self.keep(done);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::{DecisionKind, Redraw, StreamName, mix};
    use super::*;

    fn begin(overrides: &Overrides) -> Chance {
        let mut chance = Chance::new();
        chance.reset(Seed(1), overrides.clone(), false, None);
        chance.open(1, || StreamName::Named("a"));
        chance
    }

    fn draw(chance: &mut Chance, count: usize) -> Vec<u64> {
        (0..count).map(|_| chance.below(StreamId(0), DecisionKind::Task, 2)).collect()
    }

    fn overrides(number: u64) -> Overrides {
        let [calm, index, value, after, ..] = mix(number).to_le_bytes().map(u64::from);
        let mut overrides = Overrides::default();
        overrides.set("a", index % 8, value % 2);
        overrides.calm_streams.extend((calm < 99).then(|| "a".to_owned()));
        overrides.redraws.extend((after < 99).then_some(Redraw { after: after % 8, salt: number }));
        overrides
    }

    #[test]
    fn a_run_with_replaced_overrides_equals_one_that_began_with_them() {
        let mut replaced = 0;
        for case in 0..1000 {
            let [old, new] = [2 * case, 2 * case + 1].map(overrides);
            let mut chance = begin(&old);
            let mut values = draw(&mut chance, case as usize % 2);
            chance.keep_past();
            values.extend(draw(&mut chance, 3));
            if chance.replace_overrides(&new) {
                replaced += 1;
                values.extend(draw(&mut chance, 20));
                assert_eq!(values, draw(&mut begin(&new), values.len()), "{old:?} {new:?}");
            }
        }
        assert!((100..900).contains(&replaced), "{replaced}");
    }
}
