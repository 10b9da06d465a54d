//! The computation of the next configuration: balanced, with the fewest moves, and the same on every server.
//!
//! With `n` shards and `g` groups, `n % g` groups have one shard more than the others. These are the groups
//! that had the most shards before, so that no group gives away a shard that it could keep. The result
//! depends only on the configuration and the order of the group ids.

use std::collections::BTreeMap;

use stormglass_base::fnv::fnv32;

use crate::bugs::{self, Bug, Bugs};
use crate::message::{Config, ConfigChange, Gid, InvalidChange, Shard};

/// Returns the shard of a key among `shards` shards (at least 1).
pub fn shard_of(key: &str, shards: usize) -> Shard {
    fnv32(key.as_bytes()) as usize % shards.max(1)
}

impl Config {
    /// Creates configuration 0, in which no group serves any of the `shards` shards.
    pub fn empty(shards: usize) -> Config {
        Config { shards: vec![0; shards], origins: vec![0; shards], ..Config::default() }
    }

    /// Returns the group that serves the shard of this key, with its servers.
    pub fn group_of(&self, key: &str) -> Option<(Gid, &[String])> {
        let gid = *self.shards.get(shard_of(key, self.shards.len()))?;
        Some((gid, self.groups.get(&gid)?))
    }

    /// Returns the configuration after this one. `salt` differs between servers; only a planted bug uses it.
    ///
    /// # Errors
    /// Returns the reason if the change is not possible in this configuration.
    pub fn after(&self, rule: &ConfigChange, bugs: Bugs, salt: u64) -> Result<Config, InvalidChange> {
        let mut next = self.clone();
        match rule {
            ConfigChange::Join(groups) => {
                let known = |gid: &&Gid| **gid == 0 || self.groups.contains_key(gid);
                if let Some(gid) = groups.keys().find(known) {
                    return Err(InvalidChange::Joined(*gid));
                }
                next.groups.extend(groups.clone());
                next.rebalance(bugs, salt);
            }
            ConfigChange::Leave(gids) => {
                for gid in gids {
                    next.groups.remove(gid).ok_or(InvalidChange::NoGroup(*gid))?;
                }
                next.rebalance(bugs, salt);
            }
            ConfigChange::Move(shard, gid) => {
                let slot = next.shards.get_mut(*shard).ok_or(InvalidChange::NoShard(*shard))?;
                if !self.groups.contains_key(gid) {
                    return Err(InvalidChange::NoGroup(*gid));
                }
                *slot = *gid;
            }
        }
        next.num += 1;
        next.origins = self.holders().collect();
        Ok(next)
    }

    /// Returns, for each shard, the group that has its content once this configuration is carried out.
    fn holders(&self) -> impl Iterator<Item = Gid> {
        self.shards
            .iter()
            .zip(&self.origins)
            .map(|(&served, &origin)| if served == 0 { origin } else { served })
    }

    /// Returns whether `next` follows this configuration, and expects each shard where this one has left it.
    pub fn leads_to(&self, next: &Config) -> bool {
        next.num == self.num + 1 && self.holders().eq(next.origins.iter().copied())
    }

    /// Returns the shards that change their group between this configuration and `next`: the shard, the group
    /// that has its content, and the group that is to serve it.
    pub fn moves<'a>(&'a self, next: &'a Config) -> impl Iterator<Item = (Shard, Gid, Gid)> + 'a {
        let changed = move |&(shard, to): &(Shard, Gid)| self.shards.get(shard) != Some(&to);
        next.shards
            .iter()
            .copied()
            .enumerate()
            .filter(changed)
            .map(|(shard, to)| (shard, next.origins[shard], to))
    }

    /// Assigns the shards to the groups.
    fn rebalance(&mut self, bugs: Bugs, salt: u64) {
        if self.groups.is_empty() {
            self.shards.fill(0);
            return;
        }
        let mut counts: BTreeMap<Gid, usize> = self.groups.keys().map(|gid| (*gid, 0)).collect();
        for gid in &mut self.shards {
            match counts.get_mut(gid) {
                Some(count) => *count += 1,
                None => *gid = 0,
            }
        }
        let order = by_size(&counts, bugs, salt);
        if bugs::rebalance(bugs, &mut self.shards, &order) {
            return;
        }
        let (least, more) = (self.shards.len() / order.len(), self.shards.len() % order.len());
        // The number of shards that each group is to have; later, how many more it takes.
        let mut room: Vec<(Gid, usize)> =
            order.iter().enumerate().map(|(place, gid)| (*gid, least + usize::from(place < more))).collect();
        let quota: BTreeMap<Gid, usize> = room.iter().copied().collect();
        // Groups with too many shards give away their last ones.
        for gid in self.shards.iter_mut().rev() {
            if let Some(count) = counts.get_mut(gid).filter(|count| **count > quota[gid]) {
                *count -= 1;
                *gid = 0;
            }
        }
        for (gid, room) in &mut room {
            *room -= counts[gid];
        }
        for gid in self.shards.iter_mut().filter(|gid| **gid == 0) {
            let group = room.iter_mut().find(|(_, room)| *room > 0).expect("quotas add up to all shards");
            group.1 -= 1;
            *gid = group.0;
        }
    }
}

/// Returns the groups by their number of shards, the largest first; those with equal numbers by id.
fn by_size(counts: &BTreeMap<Gid, usize>, bugs: Bugs, salt: u64) -> Vec<Gid> {
    let mut groups: Vec<Gid> = counts.keys().copied().collect();
    let salt = if bugs.has(Bug::BalanceByMapOrder) { salt } else { 0 };
    groups.sort_by_key(|gid| (std::cmp::Reverse(counts[gid]), gid ^ salt));
    groups
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn join(config: &Config, gids: &[Gid]) -> Config {
        let groups = gids.iter().map(|gid| (*gid, vec![format!("{gid}:1")])).collect();
        config.after(&ConfigChange::Join(groups), Bugs::NONE, 0).unwrap()
    }

    /// Returns the number of shards of each group.
    fn counts(config: &Config) -> Vec<usize> {
        config.groups.keys().map(|gid| config.shards.iter().filter(|owner| *owner == gid).count()).collect()
    }

    fn changed(one: &Config, other: &Config) -> usize {
        one.shards.iter().zip(&other.shards).filter(|(a, b)| a != b).count()
    }

    /// Returns the fewest moves to any balanced assignment, by trying all assignments.
    fn fewest(old: &Config, next: &Config) -> usize {
        let gids: Vec<Gid> = next.groups.keys().copied().collect();
        if gids.is_empty() {
            return old.shards.iter().filter(|gid| **gid != 0).count();
        }
        let shards = old.shards.len();
        let all = (0..gids.len().pow(shards as u32)).filter_map(|code| {
            let mut code = code;
            let mut owners = Vec::with_capacity(shards);
            let mut sizes = vec![0usize; gids.len()];
            for _ in 0..shards {
                owners.push(gids[code % gids.len()]);
                sizes[code % gids.len()] += 1;
                code /= gids.len();
            }
            let balanced = sizes.iter().max()? - sizes.iter().min()? <= 1;
            balanced.then(|| owners.iter().zip(&old.shards).filter(|(a, b)| a != b).count())
        });
        all.min().unwrap()
    }

    #[derive(Debug, Clone)]
    enum Reconfiguration {
        Join(Vec<Gid>),
        Leave(Gid),
        Move(Shard, Gid),
    }

    fn step() -> impl Strategy<Value = Reconfiguration> {
        prop_oneof![
            3 => prop::collection::btree_set(1u64..5, 1..3).prop_map(|gids| Reconfiguration::Join(gids.into_iter().collect())),
            2 => (1u64..5).prop_map(Reconfiguration::Leave),
            2 => (0usize..5, 1u64..5).prop_map(|(shard, gid)| Reconfiguration::Move(shard, gid)),
        ]
    }

    proptest! {
        #[test]
        fn balanced_with_the_fewest_moves(steps in prop::collection::vec(step(), 1..12)) {
            let mut config = Config::empty(5);
            for step in steps {
                let rule = match step {
                    Reconfiguration::Join(gids) => ConfigChange::Join(gids.into_iter().map(|gid| (gid, vec![])).collect()),
                    Reconfiguration::Leave(gid) => ConfigChange::Leave(vec![gid]),
                    Reconfiguration::Move(shard, gid) => ConfigChange::Move(shard, gid),
                };
                let Ok(next) = config.after(&rule, Bugs::NONE, 0) else { continue };
                prop_assert_eq!(next.num, config.num + 1);
                prop_assert!(next.shards.iter().all(|gid| next.groups.contains_key(gid) || next.groups.is_empty()));
                if !matches!(rule, ConfigChange::Move(..)) {
                    let sizes = counts(&next);
                    let spread = sizes.iter().max().unwrap_or(&0) - sizes.iter().min().unwrap_or(&0);
                    prop_assert!(spread <= 1, "{:?}", next);
                    prop_assert_eq!(changed(&config, &next), fewest(&config, &next), "{:?} to {:?}", config, next);
                }
                for (shard, origin) in next.origins.iter().enumerate() {
                    let served = config.shards[shard];
                    prop_assert_eq!(*origin, if served == 0 { config.origins[shard] } else { served });
                }
                config = next;
            }
        }

        #[test]
        fn every_key_has_a_shard(key in ".{0,8}", shards in 1usize..20) {
            prop_assert!(shard_of(&key, shards) < shards);
        }
    }

    #[test]
    fn impossible_changes_are_refused() {
        let config = join(&Config::empty(10), &[1]);
        let refused = |rule| config.after(&rule, Bugs::NONE, 0).unwrap_err();
        assert_eq!(refused(ConfigChange::Join([(1, vec![])].into())), InvalidChange::Joined(1));
        assert_eq!(refused(ConfigChange::Join([(0, vec![])].into())), InvalidChange::Joined(0));
        assert_eq!(refused(ConfigChange::Leave(vec![1, 2])), InvalidChange::NoGroup(2));
        assert_eq!(refused(ConfigChange::Move(10, 1)), InvalidChange::NoShard(10));
        assert_eq!(refused(ConfigChange::Move(9, 3)), InvalidChange::NoGroup(3));
    }

    #[test]
    fn the_last_group_remains_the_origin_of_unserved_shards() {
        let one = join(&Config::empty(2), &[7]);
        assert_eq!((one.shards.clone(), one.origins.clone()), (vec![7, 7], vec![0, 0]));
        let none = one.after(&ConfigChange::Leave(vec![7]), Bugs::NONE, 0).unwrap();
        let two = join(&none, &[8]);
        assert_eq!((none.shards.clone(), two.shards.clone()), (vec![0, 0], vec![8, 8]));
        assert_eq!(two.origins, [7, 7]);
        assert_eq!(none.moves(&two).collect::<Vec<_>>(), [(0, 7, 8), (1, 7, 8)]);
    }

    #[test]
    fn planted_bugs_differ_between_servers_or_move_too_much() {
        let three = join(&Config::empty(10), &[1, 2, 3]);
        let rule = ConfigChange::Join([(4, vec![])].into());
        let right = three.after(&rule, Bugs::NONE, 0).unwrap();
        assert_eq!(changed(&three, &right), 2);
        let from_scratch = three.after(&rule, Bugs::only(Bug::BalanceAnew), 0).unwrap();
        assert!(changed(&three, &from_scratch) > 2);
        let by_map = |salt| {
            Config::empty(10).after(
                &ConfigChange::Join([(1, vec![]), (2, vec![]), (3, vec![])].into()),
                Bugs::only(Bug::BalanceByMapOrder),
                salt,
            )
        };
        assert_ne!(by_map(1), by_map(2));
    }
}
