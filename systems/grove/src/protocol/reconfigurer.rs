//! The decision of a reconfigurer: which servers the next configuration has.

use std::collections::BTreeMap;

use crate::message::{Config, Status};

/// Returns the servers of a better configuration, the primary first. `alive` are the servers that answer. `None`: the
/// current one is right, or nothing can be done, because all its servers are silent.
pub fn next_servers(config: &Config, alive: &BTreeMap<u32, Status>) -> Option<Vec<u32>> {
    let works = |server: &u32| {
        let status = alive.get(server).filter(|status| status.epoch == config.epoch && !status.is_sealed);
        status.is_some_and(|status| status.is_primary == (config.servers.first() == Some(server)))
    };
    let is_right = config.servers.len() == alive.len() && config.servers.iter().all(works);
    let has_state =
        config.servers.is_empty() || config.servers.iter().any(|server| alive.contains_key(server));
    if is_right || !has_state || alive.is_empty() {
        return None;
    }
    // The primary remains so if it can.
    let first = config.servers.iter().find(|server| alive.contains_key(server)).copied();
    let others = alive.keys().copied().filter(|server| Some(*server) != first);
    Some(first.into_iter().chain(others).collect())
}
