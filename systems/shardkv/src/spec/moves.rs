//! Properties of shards: which group serves them, what moves, and what is written.

use stormglass_base::probe::ensure;

use super::ghost::digest;
use super::{Ghost, Observation, Phase};
use crate::protocol::Effect;

/// K0: all servers of a group apply the entries of its log with the same effects.
pub fn replicas_agree(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Applied { gid, index, seen } => {
            let first = past.executed_as(*gid, *index);
            ensure(first.is_none_or(|first| first == digest(seen)), || {
                format!(
                    "entry {index} did {seen:?} on a server of group {gid}, and something else on another"
                )
            })
        }
        Observation::Configured { config, .. } => {
            let known = past.config(config.num).unwrap_or(config);
            ensure(known == config, || {
                format!(
                    "configuration {} is {:?} on one server and {:?} on another",
                    config.num, known.shards, config.shards
                )
            })
        }
        _ => Ok(()),
    }
}

/// K1: each request is served by the only group that has the shard, between its install and its freeze. The
/// observer sees only reads that go through the log. Other reads may be overtaken by commands on other
/// servers; the check of the history covers them.
pub fn one_group_serves(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen } = seen else { return Ok(()) };
    match seen {
        Effect::Wrote { shard, num, .. } | Effect::Looked { shard, num } => {
            let held = past.held(*shard, *gid);
            ensure(held.phase == Phase::Serving && held.num == *num, || {
                format!("group {gid} served shard {shard} in configuration {num}, although {held}")
            })
        }
        Effect::Installed { shard, num, .. } | Effect::Born { shard, num } => {
            let other = past.serving(*shard).filter(|other| other != gid);
            ensure(other.is_none(), || {
                let other = other.unwrap_or_default();
                format!(
                    "group {gid} started to serve shard {shard} for configuration {num} while group {other} serves it"
                )
            })
        }
        _ => Ok(()),
    }
}

/// K2: a step for an older configuration than the shard's changes nothing, and neither does a repeated step.
/// The parts of a shard are received in order.
pub fn old_numbers_change_nothing(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen } = seen else { return Ok(()) };
    let (what, shard, num, again) = match seen {
        Effect::Took { shard, num, from, .. } => {
            let has = past.arrived(*shard, *gid, *num);
            ensure(has == Some(*from), || {
                format!(
                    "group {gid} accepted the part at byte {from} of shard {shard} for configuration {num} after {has:?} bytes"
                )
            })?;
            ("accepted a part of", *shard, *num, false)
        }
        Effect::Froze { shard, num, .. } => ("froze", *shard, *num, false),
        Effect::Installed { shard, num, .. } | Effect::Born { shard, num } => {
            ("installed", *shard, *num, false)
        }
        Effect::Deleted { shard, num } => ("deleted", *shard, *num, true),
        _ => return Ok(()),
    };
    let held = past.held(shard, *gid);
    ensure(num > held.num || again && num == held.num, || {
        format!("group {gid} {what} shard {shard} for configuration {num}: {held}")
    })
}

/// K3: the installed content is the one that was frozen last, for the same configuration or by the same
/// group, which then has kept it.
pub fn installed_is_what_was_frozen(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen: Effect::Installed { shard, num, digest } } = seen else {
        return Ok(());
    };
    let frozen = past.frozen(*shard);
    let same = frozen.is_some_and(|was| was.digest == *digest && (was.num == *num || was.gid == *gid));
    ensure(same, || {
        format!(
            "group {gid} installed shard {shard} for configuration {num}, but the latest freeze was {frozen:?}"
        )
    })
}

/// K4: a shard is deleted only where it is frozen, and only after another group has installed it.
pub fn deleted_after_install(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen: Effect::Deleted { shard, num } } = seen else { return Ok(()) };
    let held = past.held(*shard, *gid);
    ensure(held.phase == Phase::Frozen && past.was_installed(*shard, *num), || {
        format!(
            "group {gid} deleted shard {shard} for configuration {num} before another group installed it: {held}"
        )
    })
}

/// K6: the versions of a key count its writes without gaps, whichever groups execute them.
pub fn versions_are_a_chain(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen: Effect::Wrote { key, version, .. } } = seen else { return Ok(()) };
    let latest = past.version(key);
    ensure(*version == latest + 1, || {
        format!("`{key}` had version {latest} when group {gid} installed version {version}")
    })
}

/// K7: no group creates a shard that exists. Only groups that follow a controller create shards; for the
/// others, K3 and K4 detect a loss.
pub fn no_shard_is_lost(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen: Effect::Born { shard, num } } = seen else { return Ok(()) };
    ensure(!past.was_born(*shard), || {
        format!("group {gid} created shard {shard} for configuration {num}, but the shard exists")
    })
}

/// K10: the state after an entry is the same on all servers of a group, including those that got it from a
/// snapshot.
pub fn snapshots_are_whole(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Snapshot { gid, index, digest } = seen else { return Ok(()) };
    ensure(past.snapshot(*gid, *index).is_none_or(|other| other == *digest), || {
        format!("the state of group {gid} after entry {index} differs between two servers or snapshots")
    })
}

/// K9: a write is executed once, however often it is sent and to whichever groups.
pub fn executed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Step { gid, seen: Effect::Wrote { key, by, version, .. } } = seen else { return Ok(()) };
    ensure(!past.was_executed(*by), || {
        let (clerk, number) = (by.clerk, by.number);
        format!("group {gid} executed write {number} of clerk {clerk} again, as version {version} of `{key}`")
    })
}
