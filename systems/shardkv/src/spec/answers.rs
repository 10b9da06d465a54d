//! Properties of the results that clients receive.

use stormglass_base::probe::ensure;

use super::{Ghost, Observation};
use crate::message::{Config, ConfigChange, Gid, InvalidChange, Num, RequestId};
use crate::protocol::Effect;

/// K11: a write that was reported as not executed has no effect, neither before nor after the report. No
/// system could promise this on a network that duplicates requests, if the reason is that no group accepted
/// the write; stories in which clients give up have no such network.
pub fn refusals_are_certain(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Refused { clerk, numbers } => {
            past.executed_of(*clerk, numbers).map_or(Ok(()), |RequestId { clerk, number }| {
                Err(format!(
                    "write {number} of clerk {clerk} was reported as not executed after it had been executed"
                ))
            })
        }
        Observation::Step { gid, seen: Effect::Wrote { by, key, version, .. } } => {
            let RequestId { clerk, number } = *by;
            ensure(!past.was_refused(*by), || {
                format!(
                    "group {gid} executed write {number} of clerk {clerk} as version {version} of `{key}`, after it had \
                     been reported as not executed"
                )
            })
        }
        _ => Ok(()),
    }
}

/// K12: a request to change the configuration creates one configuration, however often it is sent, and its
/// client receives that number; or it creates none, and its client receives a reason that was valid at some
/// time since the request was sent. Only a possible change creates a configuration, which is the requested
/// one. A query returns a configuration that was created; a query for the latest returns none older than the
/// latest at the time of the query.
pub fn decrees_are_carried_out_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Configured { by, rule, config } => {
            let (num, other) = (config.num, past.decreed(*by).unwrap_or(config.num));
            ensure(other == num, || {
                format!("{rule:?} created configuration {other}, and a copy of the request created {num}")
            })?;
            ensure(!past.was_objected_to(*by), || {
                format!("{rule:?} created configuration {num} after it had been refused")
            })?;
            let empty = Config::empty(config.shards.len());
            let before = if num == 1 { Some(&empty) } else { past.config(num.saturating_sub(1)) };
            ensure(before.is_none_or(|before| is_as_requested(before, rule, config)), || {
                format!("{rule:?} created {config:?} from {before:?}")
            })
        }
        Observation::Decreed { by, rule, told: Ok(num), .. } => {
            ensure(past.decreed(*by) == Some(*num), || {
                format!(
                    "the client received configuration {num} for {rule:?}, which created {:?}",
                    past.decreed(*by)
                )
            })
        }
        Observation::Decreed { by, rule, since, told: Err(why) } => {
            ensure(past.decreed(*by).is_none(), || {
                format!(
                    "{rule:?} was refused ({why}) after it had created configuration {:?}",
                    past.decreed(*by)
                )
            })?;
            ensure(is_valid_reason(past, *since, rule, why), || {
                format!("{rule:?} was refused ({why}), which was valid in no configuration since {since}")
            })
        }
        Observation::Queried { since, num, config } => query_result(past, *since, *num, config),
        _ => Ok(()),
    }
}

/// Returns whether the change was possible in `before`, and `after` has the groups and the move that it requests.
fn is_as_requested(before: &Config, rule: &ConfigChange, after: &Config) -> bool {
    let mut groups = before.groups.clone();
    let is_possible = match rule {
        ConfigChange::Join(new) => {
            new.iter().all(|(gid, servers)| *gid != 0 && groups.insert(*gid, servers.clone()).is_none())
        }
        ConfigChange::Leave(gids) => gids.iter().all(|gid| groups.remove(gid).is_some()),
        ConfigChange::Move(shard, gid) => groups.contains_key(gid) && after.shards.get(*shard) == Some(gid),
    };
    is_possible && groups == after.groups
}

/// Returns whether the reason was valid in any configuration since `since`.
fn is_valid_reason(past: &Ghost, since: Num, rule: &ConfigChange, why: &InvalidChange) -> bool {
    let has_group = |num, gid: &Gid| past.config(num).is_some_and(|config| config.groups.contains_key(gid));
    let mut nums = since..=past.current();
    match (rule, why) {
        (ConfigChange::Join(groups), InvalidChange::Joined(gid)) => {
            groups.contains_key(gid) && (*gid == 0 || nums.any(|num| has_group(num, gid)))
        }
        (ConfigChange::Leave(gids), InvalidChange::NoGroup(gid)) => {
            gids.contains(gid) && nums.any(|num| !has_group(num, gid))
        }
        (ConfigChange::Move(_, to), InvalidChange::NoGroup(gid)) => {
            to == gid && nums.any(|num| !has_group(num, gid))
        }
        (ConfigChange::Move(shard, _), InvalidChange::NoShard(none)) => {
            shard == none && past.config(past.current()).is_none_or(|config| config.shards.len() <= *shard)
        }
        // A client that waits for an answer has sent no later request.
        _ => false,
    }
}

/// Checks the answer to a query.
fn query_result(past: &Ghost, since: Num, asked: Option<Num>, config: &Config) -> Result<(), String> {
    let num = config.num;
    let created = past.config(num).map_or_else(|| Config::empty(config.shards.len()), Config::clone);
    ensure(created == *config, || {
        format!("configuration {num} is {created:?}, but the client received {config:?}")
    })?;
    match asked {
        None => ensure(num >= since, || {
            format!(
                "a query for the latest configuration returned {num}, but {since} existed when it was sent"
            )
        }),
        Some(asked) => ensure(num <= asked, || format!("a query for configuration {asked} returned {num}")),
    }
}
