//! Servers restart with empty directories, while any of the others are down or restart too.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, without_directory};
use stormglass_sim::time::sleep;
use stormglass_twopc::admission::{run_coordinator, run_participant};

use super::KEYS;
use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "twopc/lost_directory",
        "Servers that have lost their directories stay out until they have them back",
        run,
    )
    .sometimes("all coordinators and a participant lost their directories")
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::running(&stage, run_coordinator, run_participant));
    let (stream, servers) = (world.stream("losses"), cluster.servers());
    let any = || servers[stream.below(servers.len() as u64) as usize];
    // Restart servers during their first start, while they introduce themselves to each other.
    for _ in 0..stream.below(6) {
        sleep(about(stream, Duration::from_millis(30))).await;
        let server = any();
        world.power_off(server);
        world.restart(server);
    }
    cluster.client_of(0, "first", |client| client.commit(&KEYS));
    cluster.client_of(1, "second", |client| client.commit(&KEYS));
    stage.clients_finish(Duration::from_secs(30)).await;
    for _ in 0..2 {
        cluster.client(|client| async move { client.compete(&KEYS, 10).await });
    }
    sleep(about(stream, Duration::from_millis(20))).await;

    // As long as one server keeps its directory, all those that have lost theirs must refuse to start.
    let (kept, one) = (any(), any());
    let is_lost = |server: &_| *server == one || (*server != kept && stream.below(2) == 0);
    let (lost, others): (Vec<_>, Vec<_>) = servers.iter().copied().partition(is_lost);
    let lost = if others.is_empty() { vec![one] } else { lost };
    if lost.len() > cluster.coordinators.len() && lost.starts_with(&cluster.coordinators) {
        stage.sometimes("all coordinators and a participant lost their directories");
    }
    let down: Vec<_> = others.into_iter().filter(|_| stream.below(2) == 1).collect();
    down.iter().for_each(|server| world.power_off(*server));
    let meanwhile = async {
        for server in down {
            sleep(about(stream, Duration::from_secs(1))).await;
            world.restart(server);
        }
    };
    without_directory(&stage, &lost, "twopc", meanwhile).await;
    cluster.finish(Duration::from_secs(60)).await;
}
