//! Finds out why an operation got no answer, and whether a group is ready to join, by asking the servers.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_base::rsm::Reply;
use stormglass_raft::admin::Inspect;
use stormglass_shardkv::client::identify;
use stormglass_shardkv::message::{Config, Gid, Identity, Query, Who};
use stormglass_sim::net::rpc;

/// Time limit for the answer of each server.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Returns why no group answered for a key, or for any key without one. `controller` are the addresses of its
/// servers.
pub(crate) async fn silent_group(controller: &[String], key: Option<&str>) -> String {
    let config = match latest(controller).await {
        Ok(config) => config,
        Err(reason) => return reason,
    };
    if config.groups.is_empty() {
        let reason = if config.num == 0 { "no group has joined yet" } else { "all groups have left" };
        return format!("{reason} (configuration {})", config.num);
    }
    let groups: Vec<(Gid, &[String])> = match key.and_then(|key| config.group_of(key)) {
        Some(group) => vec![group],
        None => config.groups.iter().map(|(gid, servers)| (*gid, servers.as_slice())).collect(),
    };
    let mut reasons = Vec::new();
    for (gid, servers) in groups {
        let at = servers.join(",");
        reasons.push(match identity(servers).await {
            None => format!("group {gid} at {at} does not answer"),
            Some(found) if found.gid != gid => format!("group {} is at {at}, not group {gid}", found.gid),
            Some(_) => format!("group {gid} at {at} has no leader, or waits for the shard"),
        });
    }
    reasons.join("; ")
}

/// Returns why the controller at these addresses did not answer.
pub(crate) async fn silent_controller(controller: &[String]) -> String {
    match latest(controller).await {
        Ok(_) => format!("the controller at {} took too long", controller.join(",")),
        Err(reason) => reason,
    }
}

/// Returns the latest configuration, or why no server returns it.
async fn latest(controller: &[String]) -> Result<Config, String> {
    let at = controller.join(",");
    let mut reason = format!("the controller at {at} does not answer");
    for server in controller {
        match rpc::call(server, &Query { num: None }, TIMEOUT).await {
            Ok(Reply::Done(config)) => return Ok(config),
            Ok(_) => reason = format!("the controller at {at} has no leader"),
            Err(_) => {
                if let Ok(found) = rpc::call(server, &Who, TIMEOUT).await {
                    return Err(format!("{server} is not a controller, but a server of group {}", found.gid));
                }
                if rpc::call(server, &Inspect, TIMEOUT).await.is_ok() {
                    return Err(format!("{server} is not a controller, but a server of another system"));
                }
            }
        }
    }
    Err(reason)
}

/// Returns what the first server that answers says of its group.
async fn identity(servers: &[String]) -> Option<Identity> {
    for server in servers {
        if let Ok(found) = rpc::call(server, &Who, TIMEOUT).await {
            return Some(found);
        }
    }
    None
}

/// Returns why a group with servers at these addresses cannot join, if there is a reason. `controller` has
/// the addresses of the controller and its number of shards.
pub(crate) async fn objection(
    gid: Gid,
    servers: &[String],
    controller: &[String],
    shards: usize,
    retry: Retry,
) -> Option<String> {
    let (mut listed, mut members) = (BTreeSet::new(), Vec::new());
    for server in servers {
        let Some(found) = identify(server, retry).await else {
            return Some(format!("{server}: no server of a group answers"));
        };
        if let Some(reason) = mismatch(gid, controller, shards, &found) {
            return Some(format!("{server}: {reason}"));
        }
        if !listed.insert(found.server) {
            return Some(format!("{server}: server {} of the group is listed twice", found.server));
        }
        members.push(found.members);
    }
    let missing = members.iter().flatten().find(|(server, _)| !listed.contains(server))?;
    Some(format!("server {} of the group, at {}, is missing from the list", missing.0, missing.1))
}

/// Returns what is wrong with a server that is to join as one of group `gid`.
fn mismatch(gid: Gid, controller: &[String], shards: usize, found: &Identity) -> Option<String> {
    let its_controller = found.controller.join(",");
    if found.gid != gid {
        Some(format!("this is a server of group {}", found.gid))
    } else if found.shards != shards {
        Some(format!("it divides the keys into {} shards, and the controller into {shards}", found.shards))
    } else if !controller.iter().any(|at| found.controller.contains(at)) {
        Some(format!(
            "it follows the controller at {its_controller}, not the one at {}",
            controller.join(",")
        ))
    } else if !found.reached {
        Some(format!("it does not reach its controller at {its_controller}"))
    } else {
        None
    }
}
