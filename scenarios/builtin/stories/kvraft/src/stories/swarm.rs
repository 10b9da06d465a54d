//! The main story of the store: the cluster test of `raft/swarm`, with the store's operations and invariants.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kvraft::client::Clerk;
use stormglass_kvraft::message::ReadPath;
use stormglass_stories_raft::{cluster_test, draw_plan, generic};

use super::cluster::Cluster;
use super::generic::Client;

pub(super) fn story() -> Story {
    Story::new("kvraft/swarm", "The store is linearizable under faults of networks, disks and clocks", swarm)
        .sometimes("leadership changed")
        .sometimes("a server restarted")
        .sometimes("a snapshot was restored")
        .sometimes("a copy was not executed again")
        .sometimes("a put ended as maybe")
        .sometimes("raft: a server refuses to start without its state")
}

async fn swarm(stage: Stage) {
    let sessions = stage.setting("sessions", [64, 64, 12]);
    let servers = Cluster::start(&stage, draw_plan(&stage), move |_| sessions);
    servers.probe.hide_operations();
    let (timeout, weather) = (generic::client_timeout(&stage), generic::default_weather(&stage));
    let (reads, known) =
        (stage.setting("reads", [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease]), servers.clone());
    let open = move |first| {
        let mut config = known.clerk_config(reads);
        config.retry.patience = timeout;
        Client(Clerk::new(known.addresses(first), config))
    };
    generic::run(&stage, cluster_test(&servers, weather), open).await;
    servers.finish(Duration::from_secs(30)).await;
}
