//! The invalidation daemon that runs with each database, *mcsqueal* (section 4.1): it reads the commit log, and deletes what
//! each commit has changed from the caches of the region.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use futures::future::join_all;
use stormglass_base::retry::Backoff;
use stormglass_base::shared_state::SharedState;
use stormglass_sim::net::rpc;
use stormglass_sim::reachable;
use stormglass_sim::time::sleep;

use crate::bugs::{Bug, Bugs};
use crate::protocol::database::Database;
use crate::spec::{Observation, Probe};

/// The time limit for the reply of a memcached server.
const REPLY: Duration = Duration::from_millis(250);

/// The pauses between two messages to a server that does not answer.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(50), most: Duration::from_secs(1) };

/// The daemon of one database.
pub(super) struct Mcsqueal<'a> {
    pub(super) database: &'a SharedState<Database>,
    /// The index of the region.
    pub(super) region: u32,
    pub(super) bugs: Bugs,
    pub(super) probe: &'a Probe,
}

impl Mcsqueal<'_> {
    /// Sends deletes to all targets. One that does not answer delays only those that depend on it.
    pub(super) async fn run(&self, targets: usize) -> Infallible {
        join_all((0..targets).map(|target| self.deliver(target))).await;
        pending().await
    }

    /// Sends the deletes of each commit to one target, until it has confirmed them.
    async fn deliver(&self, target: usize) -> Infallible {
        let mut failures = 0;
        loop {
            let batch = self.database.until(|database| database.next_batch(target)).await;
            // A row that a power loss takes back would otherwise be cached without a later delete.
            if !self.bugs.has(Bug::DeletesBeforeFsync)
                && self.database.journal.force(Vec::new()).await.is_none()
            {
                return pending().await;
            }
            let is_empty = batch.delete.keys.is_empty() && batch.delete.markers.is_empty();
            if !is_empty && rpc::call(&batch.server, &batch.delete, REPLY).await.is_err() {
                reachable!("memcache: a delete is sent again");
                failures += 1;
                sleep(BACKOFF.draw(failures)).await;
                continue;
            }
            failures = 0;
            let (region, server, through, is_final) =
                (self.region, batch.server, batch.through, batch.is_final);
            self.probe.observe(|| Observation::Delivered { region, server, through, is_final });
            self.database.change(|database| database.confirm(target, batch.through));
        }
    }
}
