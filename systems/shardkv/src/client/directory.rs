//! The places where a clerk finds the configuration.

use std::time::Duration;

use stormglass_base::rsm::{CallOutcome, Client};
use stormglass_kv as kv;

use super::controller::{CURRENT, NEXT, parse};
use crate::message::{Config, Query};

/// A place where configurations are found.
#[derive(Debug)]
pub enum Directory {
    /// The servers of a replicated controller.
    Controller(Client),
    /// A key/value store in which controllers keep the current and the next configuration.
    Store(kv::client::Clerk),
    /// A constant configuration.
    Fixed(Config),
}

impl Directory {
    /// Creates the directory of a replicated controller with servers at these addresses.
    pub fn controller(servers: Vec<String>) -> Self {
        Directory::Controller(Client::new(servers))
    }

    /// Returns the current configuration, followed by the next one if it is being carried out, because some
    /// shards may have moved already. Returns an empty list if there is no answer within `timeout`, or
    /// within the time that is `left` for the operation.
    pub(super) async fn ask(&mut self, timeout: Duration, left: Duration) -> Vec<Config> {
        // The store's clerk repeats its reads, which takes a second timeout.
        let timeout = if matches!(self, Directory::Store(_)) { timeout * 2 } else { timeout }.min(left);
        match self {
            Directory::Controller(servers) => match servers.call(&Query { num: None }, timeout).await {
                CallOutcome::Done(config) => vec![config],
                CallOutcome::Refused | CallOutcome::Silence => Vec::new(),
            },
            Directory::Store(store) => {
                let reads = futures::future::join(store.get(CURRENT), store.get(NEXT));
                let Ok((Ok(current), Ok(next))) = stormglass_sim::time::timeout(timeout, reads).await else {
                    return Vec::new();
                };
                let mut found: Vec<Config> =
                    [current, next].into_iter().flatten().filter_map(|found| parse(&found.value)).collect();
                if found.len() == 2 && found[1].num <= found[0].num {
                    found.pop();
                }
                found
            }
            Directory::Fixed(config) => vec![config.clone()],
        }
    }
}
