//! Multi-Paxos outside of what it tolerates.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::kvraft::client::{self, Clerk};
use stormglass_systems::kvraft::server as store;
use stormglass_systems::kvraft::spec::{Budget, Probe, linearizable};
use stormglass_systems::paxos::server::Config;
use stormglass_systems::paxos::store::run;

/// Writes a key while server 3 is cut off, then reads it while server 1 is down. Server 2, which has accepted the write,
/// loses its disk in between if `wipes` is true. Returns whether the history is linearizable.
async fn writes_and_reads(world: World, wipes: bool) -> bool {
    let probe = Probe::new(move || world.now());
    let servers: Vec<String> = (1..=3).map(|id| format!("s{id}:7000")).collect();
    let nodes = [1, 2, 3].map(|id| {
        let config = Config::new(id, (1..).zip(servers.clone()).collect());
        world.node(&format!("s{id}"), move || run(config.clone(), store::Config::default()))
    });
    let mut clerk = Clerk::new(servers, client::Config { probe: probe.clone(), ..client::Config::default() });
    world.partition(&nodes[..2], &nodes[2..]);
    clerk.put("key", "value").await.unwrap();
    world.crash(nodes[0]);
    world.crash(nodes[1]);
    if wipes {
        world.wipe(nodes[1]);
    }
    world.restart(nodes[1]);
    world.heal();
    clerk.get("key").await.unwrap();
    sleep(Duration::from_secs(1)).await;
    linearizable(&probe, Budget::default()).is_linearizable()
}

/// Negative control: an acceptor that forgets what it has accepted is outside of what the protocol tolerates.
#[test]
fn an_acceptor_that_loses_its_disk_breaks_agreement() {
    for seed in 0..5 {
        let [kept, lost] = [false, true].map(|wipes| {
            let outcome = Sim::new(Seed(seed)).run(move |world| writes_and_reads(world, wipes));
            outcome.unwrap()
        });
        assert_eq!((kept, lost), (true, false), "seed {seed}");
    }
}
