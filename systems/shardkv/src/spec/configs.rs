//! Properties of configurations and of the controllers that change them.

use stormglass_base::probe::ensure;

use super::{Ghost, Observation, Phase};
use crate::message::{Config, ConfigChange, Gid, Num};
use crate::protocol::Effect;

/// K5: configurations are numbered without gaps, each number has one content, and each configuration is
/// carried out before the next takes effect. A group adopts the next one when all its shards have moved, and
/// a controller publishes one when each shard is served by its group.
pub fn configurations_are_followed(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Configured { config, .. } => ensure(config.num <= past.current() + 1, || {
            format!("configuration {} was created when {} was the latest", config.num, past.current())
        }),
        Observation::Step { gid, seen: Effect::Adopted { num } } => adoption(past, *gid, *num),
        Observation::Stored { current: false, config } => {
            let (num, latest) = (config.num, past.current());
            ensure(num == latest + 1, || {
                format!("configuration {num} was posted as the next one while {latest} is current")
            })?;
            ensure(past.config(num).is_none_or(|known| known == config), || {
                format!("a second configuration {num} was posted")
            })
        }
        Observation::Stored { current: true, config } => publication(past, config),
        _ => Ok(()),
    }
}

/// Checks that a group adopts the next configuration, after it has carried out the current one.
fn adoption(past: &Ghost, gid: Gid, num: Num) -> Result<(), String> {
    let before = past.adopted(gid);
    ensure(num == before + 1 && past.config(num).is_some(), || {
        format!("group {gid} adopted configuration {num} after {before}")
    })?;
    let Some(config) = past.config(before) else { return Ok(()) };
    config.shards.iter().enumerate().try_for_each(|(shard, owner)| {
        let held = past.held(shard, gid);
        let awaited = *owner == gid && held.phase != Phase::Serving && held.num <= before;
        let kept = *owner != gid && *owner != 0 && held.phase == Phase::Frozen && held.num <= before;
        ensure(!awaited && !kept, || {
            let what = if awaited { "has not received" } else { "has not deleted" };
            format!("group {gid} adopted configuration {num}, but {what} shard {shard}, which is group {owner}'s in {before}: {held}")
        })
    })
}

/// Checks that a configuration takes effect only after it was posted and carried out.
fn publication(past: &Ghost, config: &Config) -> Result<(), String> {
    let (num, latest) = (config.num, past.current());
    if latest == 0 {
        return Ok(());
    }
    ensure(num == latest + 1, || format!("configuration {num} was published when {latest} was current"))?;
    ensure(past.config(num) == Some(config), || {
        format!("configuration {num} was published, but not posted as the next one")
    })?;
    config.shards.iter().enumerate().filter(|(_, owner)| **owner != 0).try_for_each(|(shard, owner)| {
        let held = past.held(shard, *owner);
        ensure(held.phase == Phase::Serving || held.num > num, || {
            format!(
                "configuration {num} was published, but group {owner} does not serve shard {shard}: {held}"
            )
        })
    })
}

/// K8: after a join or a leave, the numbers of shards per group differ by at most one, and no shard moved
/// that could have stayed. A manual move moves one shard. A configuration that a controller stores itself
/// comes without the change that led to it: it counts as a manual move if the groups are the same.
pub fn balanced_with_fewest_moves(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Configured { rule, config, .. } => {
            let empty = Config::empty(config.shards.len());
            let before = if config.num == 1 { Some(&empty) } else { past.config(config.num - 1) };
            before.map_or(Ok(()), |before| {
                balanced(before, config, matches!(rule, ConfigChange::Move(..)), &format!("{rule:?}"))
            })
        }
        Observation::Stored { current: false, config } => {
            past.config(config.num.saturating_sub(1)).map_or(Ok(()), |before| {
                let num = config.num;
                balanced(before, config, before.groups == config.groups, &format!("configuration {num}"))
            })
        }
        _ => Ok(()),
    }
}

/// Checks the balance and the number of moves between two configurations.
fn balanced(before: &Config, config: &Config, is_manual: bool, what: &str) -> Result<(), String> {
    let moved = before.shards.iter().zip(&config.shards).filter(|(old, new)| old != new).count();
    if is_manual {
        return ensure(moved <= 1, || format!("{what} moved {moved} shards"));
    }
    let count = |config: &Config, gid: Gid| config.shards.iter().filter(|owner| **owner == gid).count();
    let after: Vec<usize> = config.groups.keys().map(|gid| count(config, *gid)).collect();
    let spread = after.iter().max().unwrap_or(&0) - after.iter().min().unwrap_or(&0);
    ensure(spread <= 1 && (after.is_empty() || after.iter().sum::<usize>() == config.shards.len()), || {
        format!("{what} gave the groups {after:?} shards")
    })?;
    // The groups with the most shards may keep the most.
    let mut had: Vec<usize> = config.groups.keys().map(|gid| count(before, *gid)).collect();
    had.sort_unstable_by(|a, b| b.cmp(a));
    let mut quotas = after;
    quotas.sort_unstable_by(|a, b| b.cmp(a));
    let stay: usize = had.iter().zip(&quotas).map(|(had, quota)| *had.min(quota)).sum();
    let unserved = if config.groups.is_empty() { count(before, 0) } else { 0 };
    let fewest = config.shards.len() - stay - unserved;
    ensure(moved == fewest, || format!("{what} moved {moved} shards, but {fewest} suffice"))
}

/// K13: while clocks drift no more than configured, controllers that share a lease work one at a time: a
/// controller whose lease is valid by its own clock is the one that stored the lease last. Its messages may
/// arrive later, or be repeated; properties K2 and K5 hold independently of the lease.
pub fn one_controller_works(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Works { holder } = seen else { return Ok(()) };
    ensure(past.lease() == Some(*holder), || {
        format!(
            "controller {holder:016x} worked with a lease that {}",
            match past.lease() {
                Some(other) => format!("controller {other:016x} has taken"),
                None => "was released".to_owned(),
            }
        )
    })
}
