//! The start that several seeds share: nodes, setup clients, and adapters before their first operation.

use std::time::Duration;

use stormglass_harness::internal::{SeedCondition, SharedStarts};
use stormglass_sim::time::sleep;

use super::Run;
use super::clients::Client;
use crate::story_file::member::{Announces, Member};
use crate::story_file::schema::Phase;
use crate::story_file::setup::Setup;

/// By default, 32 seeds share one cluster startup, and consecutive seeds rotate through 8 startups.
/// A campaign needs several, because servers seed their own random generators when they start.
const STARTS: SharedStarts = SharedStarts { seeds: 32, interleaved: 8 };

/// Servers get their settings when they start, so a story with settings needs more startups.
const STARTS_WITH_SETTINGS: SharedStarts = SharedStarts { seeds: 4, interleaved: 8 };

/// The time in which adapters load their runtime, before the storm and their operations begin.
const WARM_UP: Duration = Duration::from_millis(100);

/// The time in which the workers of an application start and connect. They rarely have a `ready` condition.
const WORKER_WARM_UP: Duration = Duration::from_secs(5);

/// Returns how seeds are grouped to share one cluster startup. By default, they share it only if
/// the story waits for its nodes or has setup clients.
pub(super) fn seeds(setup: &Setup) -> SharedStarts {
    let is_awaited = |node: &Member| {
        node.ready.is_some()
            || node.setup.is_some()
            || node.started.is_some()
            || node.announces != Announces::No
    };
    let waits = setup.nodes.iter().any(is_awaited) || setup.clients.iter().any(|it| it.phase == Phase::Setup);
    // A job gets the fault of its seed from its first start on.
    let has_swept_job = (0..setup.nodes.len()).any(|position| !setup.faults_of_job(position).is_empty());
    match setup.seeds_per_start {
        _ if setup.conditions.contains(&SeedCondition::FormingCluster) || has_swept_job => {
            SharedStarts { seeds: 1, interleaved: 1 }
        }
        None if waits && !setup.settings.is_empty() => STARTS_WITH_SETTINGS,
        None if waits => STARTS,
        seeds => SharedStarts { seeds: seeds.unwrap_or(1), interleaved: 1 },
    }
}

impl Run {
    /// Starts the clients of the storm in their order, and ends the shared start before the first that is no adapter: such a
    /// client draws its own operations.
    pub(super) async fn start_clients(
        &self,
        members: impl Iterator<Item = &'static Member>,
        start: impl Fn(&'static Member) -> Client,
    ) -> Vec<Client> {
        if !self.setup.application.is_empty() && self.setup.nodes.iter().any(|node| node.ready.is_none()) {
            sleep(WORKER_WARM_UP).await;
        }
        let mut members = members.peekable();
        let mut clients =
            Vec::from_iter(std::iter::from_fn(|| members.next_if(|it| it.adapter.is_some())).map(&start));
        if self.stage.context().shares_start() {
            if !clients.is_empty() {
                sleep(WARM_UP).await;
            }
            self.stage.context().end_shared_start().await;
            self.world.shorten_delays();
            self.world.end_startup();
        }
        self.stage.context().vary_clock_reads();
        clients.extend(members.map(start));
        clients
    }
}
