//! Stories of mutual exclusion.

mod by_hand;
mod cluster;
mod costs;
mod orders;
mod queue;
mod ring;

use std::time::Duration;

use cluster::{Cluster, LEASE};
use futures::join;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{about, slow_disks};
use stormglass_mutex::protocol::Algorithm;
use stormglass_mutex::spec::Ghost;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

/// The algorithms whose members may fail.
const RINGS: [Algorithm; 2] = [Algorithm::RingBully, Algorithm::RingChangRoberts];

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "mutex/contention",
            "Despite network faults, one client is in the critical section at a time, and none starves",
            contention,
        ),
        Story::new(
            "mutex/paused_client",
            "The late writes of a client that was paused in the critical section change nothing",
            paused_client,
        )
        .sometimes("mutex: the resource refuses an earlier entry"),
        Story::new(
            "mutex/lost_token",
            "A token that is lost with its member is replaced, and the old one disappears",
            lost_token,
        )
        .sometimes("two clients were inside"),
        Story::new("mutex/power_loss", "What the resource has answered survives a power loss", power_loss),
        orders::story(),
        ring::story(),
        by_hand::story(),
        queue::story(),
        costs::story(),
        Story::new("mutex/swarm", "Values are linearizable and all requests complete, despite faults", swarm),
    ]
}

/// Many clients want to enter at once. Members never fail, but the network does.
async fn contention(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("workload"));
    let cluster = Cluster::new(&stage, &Algorithm::ALL[..3], stage.server_count(2, stream.below(6)));
    if stream.below(2) == 0 {
        // Requests of different members then have equal times more often.
        world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    }
    cluster.work(2 + stream.below(6), 1 + stream.below(4), 1 + stream.below(15), Duration::from_millis(10));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(10));
    cluster.storm_on(weather.links().partitions(), &cluster.servers()).await;
    cluster.finish().await;
}

/// Clients are paused for longer than their lease while they are inside, and then continue as if they still were. Meanwhile the resource may
/// restart.
async fn paused_client(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("moment"));
    let cluster = Cluster::new(&stage, &Algorithm::ALL, 3);
    // Each refused write may have taken place, and the checker tries both. So there are several keys.
    cluster.work(4, 3, 20, LEASE / 4);
    for round in 0..8 {
        let is_inside = || cluster.inside().is_some() || stream.below(200) == 0;
        let describe = || "no client is inside".to_owned();
        stage.converges(Duration::from_secs(20), "a client enters", is_inside, describe).await;
        sleep(about(stream, LEASE / 16)).await;
        let clients = cluster.clients.nodes();
        let paused = clients[stream.below(clients.len() as u64) as usize];
        if stage.fault_enabled("pause") {
            world.pause(paused);
        }
        if stream.below(2) == 0 {
            // The next client has read, and thinks about what it will write.
            cluster.next_enters().await;
            sleep(about(stream, LEASE / 10)).await;
            world.resume(paused);
            continue;
        }
        let member = stream.below(3) as usize;
        cluster.answers(member, &format!("next{round}"), Duration::from_secs(10)).await;
        if stream.below(2) == 0 && stage.fault_enabled("resource") {
            world.power_off(cluster.resource);
            world.restart(cluster.resource);
            sleep(Duration::from_millis(50)).await;
        }
        world.resume(paused);
    }
    cluster.finish().await;
}

/// The member with the token fails, is paused or is cut off, sometimes with the coordinator.
async fn lost_token(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("moment"));
    let cluster = Cluster::new(&stage, &RINGS, stage.server_count(3, stream.below(3)));
    cluster.mature().await;
    cluster.work(4, 2, 40, LEASE / 4);
    for round in 0..4 {
        let is_inside = || cluster.inside().is_some() || stream.below(200) == 0;
        let describe = || "no client is inside".to_owned();
        stage.converges(Duration::from_secs(20), "a client enters", is_inside, describe).await;
        sleep(about(stream, Duration::from_millis(20))).await;
        let last = cluster.members.len() - 1;
        let holder = cluster.inside().unwrap_or(last);
        let also = if stream.below(3) == 0 { last } else { holder };
        let failed = [cluster.members[holder], cluster.members[also]];
        // Clients that reach both sides would compete at the resource, and one side might never win.
        let others = cluster.servers().into_iter().chain(cluster.clients.nodes());
        let others: Vec<_> = others.filter(|node| !failed.contains(node)).collect();
        match stream.below(3) {
            _ if !stage.fault_enabled("holder") => {}
            0 => failed.iter().for_each(|node| world.crash(*node)),
            1 => failed.iter().for_each(|node| world.pause(*node)),
            _ => world.partition(&failed, &others),
        }
        let running = (0..last).find(|member| *member != holder).unwrap_or_default();
        cluster.answers(running, &format!("next{round}"), Duration::from_secs(15)).await;
        world.heal();
        for node in failed {
            world.resume(node);
            world.restart(node);
        }
    }
    if cluster.ghost(Ghost::overlaps) > 0 {
        stage.sometimes("two clients were inside");
    }
    cluster.finish().await;
}

/// The resource has a slow disk, and loses power as soon as a client has its answer.
async fn power_loss(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, &Algorithm::ALL[..3], 2));
    let resource = cluster.resource;
    slow_disks(world, &[resource], LEASE / 2);
    cluster.client_of(0, "client", move |mut client| async move {
        for _ in 0..10 {
            client.append().await;
            world.power_off(resource);
            world.restart(resource);
            client.read().await;
        }
    });
    stage.clients_finish(Duration::from_secs(120)).await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage, &RINGS, stage.server_count(1, stream.below(5)));
    cluster.mature().await;
    cluster.work(1 + stream.below(6), 1 + stream.below(4), 1 + stream.below(30), LEASE / 4);
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .crashes()
        .power_losses()
        .pauses()
        .running_clocks()
        .max_down(cluster.servers().len());
    let (servers, clients) = (cluster.servers(), cluster.clients.nodes());
    let paused_clients = async {
        for _ in 0..stream.below(4) {
            sleep(about(stream, Duration::from_secs(1))).await;
            let client = clients.get(stream.below(clients.len().max(1) as u64) as usize);
            let Some(client) = client.filter(|_| stage.fault_enabled("pause")) else { continue };
            stage.world().pause(*client);
            sleep(about(stream, 3 * LEASE)).await;
            stage.world().resume(*client);
        }
    };
    stormglass_kit::warm_up(stage.world()).await;
    join!(stage.storm(weather, &servers, &clients), paused_clients);
    cluster.finish().await;
}
