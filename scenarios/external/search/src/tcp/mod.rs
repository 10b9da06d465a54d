//! The TCP program of the comparison with madsim, which the ledger of costs runs on native nodes and as linked processes.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the program uses std and tokio")]
#![expect(clippy::duplicate_mod, reason = "the program is compiled for each kind of node")]

use std::time::Duration;

use stormglass_harness::sim::{self, NodeId};
use stormglass_harness::{Stage, Story};

#[path = "../../../../../sim/benches/tcp/tests"]
mod native {
    use stormglass_harness::sim::net::{TcpListener, TcpStream};
    use stormglass_harness::sim::task::spawn;
    use stormglass_harness::sim::time::{sleep, timeout};

    pub(super) mod mirror;
}

#[path = "../../../../../sim/benches/tcp/tests"]
mod linked {
    use tokio::net::{TcpListener, TcpStream};
    use tokio::spawn;
    use tokio::time::{sleep, timeout};

    pub(super) mod mirror;
}

const CLAIM: &str = "A backup has each acknowledged write";

pub(crate) fn stories() -> [Story; 2] {
    let native = async |stage: Stage| {
        let start = |id| stage.world().node(&format!("n{id}"), move || native::mirror::serve(id));
        partition(&stage, [1, 2, 3].map(start), native::mirror::client).await;
    };
    let linked = async |stage: Stage| {
        let start = |id| stage.world().process(&format!("n{id}"), move || linked::mirror::serve(id));
        partition(&stage, [1, 2, 3].map(start), linked::mirror::client).await;
    };
    // The clients count on their timeouts not to expire without the partition.
    [Story::new("tcp/native", CLAIM, native), Story::new("tcp/linked", CLAIM, linked)]
        .map(Story::requires_fair_schedule)
}

/// Starts three clients, and cuts the primary off from one backup for a while.
async fn partition<F: Future<Output = ()> + 'static>(
    stage: &Stage,
    servers: [NodeId; 3],
    client: fn(u64) -> F,
) {
    for key in 1..=3 {
        stage.client(&format!("c{key}"), client(key));
    }
    sim::time::sleep(Duration::from_secs(3)).await;
    stage.world().partition(&servers[..1], &servers[2..]);
    sim::time::sleep(Duration::from_secs(2)).await;
    stage.world().heal();
}
