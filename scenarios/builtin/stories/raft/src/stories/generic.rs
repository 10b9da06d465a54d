//! The shortest cluster test of the replicated list. Only the clients' history can show a bug.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_harness::cluster::Workload;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::addresses_of;
use stormglass_raft::list::client::{Clerk, Config};
use stormglass_raft::{list, protocol, server};

use super::cluster::Plan;
use super::swarm::call;

const SERVERS: u64 = 3;
const STORM: Duration = Duration::from_secs(3);

pub(super) fn story() -> Story {
    Story::new("raft/generic", "Clients must see one list, despite faults", generic)
}

async fn generic(stage: Stage) {
    // As in the paper, a leader that is cut off does not step down.
    let protocol =
        protocol::Config { check_quorum: false, observed: false, ..Plan::of(&stage, SERVERS).protocol };
    let cluster = stage.cluster().nodes("s", SERVERS, move |id| {
        let peers = BTreeMap::from_iter((1..).zip(addresses_of("s", 1..=SERVERS)));
        let config = list::server::config(protocol::Config { id, ..protocol.clone() }, peers);
        server::run(server::Config { trusts_empty_directory: true, ..config })
    });
    let connect =
        async |first| Ok(Clerk::new(addresses_of("s", (first..=SERVERS).chain(1..first)), Config::default()));
    let weather = Weather::lasting(STORM, STORM).partitions().crashes().power_losses().pauses();
    cluster.weather(weather).run_with(Workload::list(), connect, call).await;
}
