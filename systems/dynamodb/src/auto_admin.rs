//! The auto-admin: splits partitions that get much of the load, and completes splits that others have begun.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::retry::Retry;
use stormglass_sim::reachable;
use stormglass_sim::time::sleep;

use crate::groups::Groups;
use crate::message::{BeginSplit, DescribeLoad, GetMap, PartitionMap, Split};

/// The configuration of an auto-admin.
#[derive(Debug, Clone)]
pub struct Config {
    /// The addresses of the metadata service.
    pub metadata: Vec<String>,
    /// The addresses of the storage groups, in the order of their indices.
    pub storage: Vec<Vec<String>>,
    /// The time limits for a request to a group.
    pub retry: Retry,
    /// The pause between two looks at the load.
    pub every: Duration,
    /// A partition is split if it gets more than this many half capacity units in that time.
    pub split_above: u64,
}

impl Default for Config {
    /// A look every second; a split above 1000 consistent reads or writes.
    fn default() -> Self {
        let retry = Retry { patience: Some(Duration::from_secs(2)), ..Retry::default() };
        let every = Duration::from_secs(1);
        Config { metadata: Vec::new(), storage: Vec::new(), retry, every, split_above: 2000 }
    }
}

/// Runs an auto-admin. There may be several, and each may stop at any time.
pub fn run(config: Config) -> LocalBoxFuture<'static, Infallible> {
    Box::pin(async move {
        let groups = Groups::new(&config.metadata, &config.storage, config.retry);
        loop {
            sleep(config.every).await;
            let Some(map) = groups.metadata(&GetMap).await else { continue };
            let split = match map.split {
                Some(split) => {
                    reachable!("dynamodb: an auto-admin continues a split");
                    Some(split)
                }
                None => begin_split(&groups, &map, config.split_above).await,
            };
            if let Some(split) = split {
                // The next look finds what is left.
                groups.carry_out(&split).await;
            }
        }
    })
}

/// Begins to split the first partition with too much load.
async fn begin_split(groups: &Groups, map: &PartitionMap, split_above: u64) -> Option<Split> {
    for group in map.partitions.values() {
        let Some(load) = groups.storage(*group, &DescribeLoad).await else { continue };
        if load.units > split_above
            && let Some(at) = load.split_at
        {
            return groups.metadata(&BeginSplit(at)).await?;
        }
    }
    None
}
