//! Stories of ZooKeeper.

mod cluster;
mod costs;
mod interrupted_sync;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use cluster::{Cluster, create};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{about, slow_disks};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_zookeeper::message::Op;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        costs::story(),
        Story::new(
            "zookeeper/leader_fails",
            "What a leader has not committed when it fails is committed later or forgotten, by all servers",
            leader_fails,
        )
        .sometimes("zookeeper: a leader lost its quorum"),
        Story::new(
            "zookeeper/lagging_server",
            "Clients that move to a server that lags see nothing older than before",
            lagging_server,
        ),
        Story::new(
            "zookeeper/power_loss",
            "Servers keep their promises although they lose their power",
            power_loss,
        ),
        interrupted_sync::story(),
        Story::new(
            "zookeeper/lost_messages",
            "Clients notice nothing when servers lose a part of their messages to each other",
            lost_messages,
        )
        .requires_fair_schedule(),
        Story::new(
            "zookeeper/swarm",
            "Writes are linearizable, and each client sees them in their order, whatever faults there were",
            swarm,
        ),
    ]
}

/// In each round one server, often the leader, is cut off from the others, but not from its clients. Then the leader of the
/// others fails, and the first one returns.
async fn leader_fails(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    let stream = stage.world().stream("moment");
    for _ in 0..2 {
        cluster.client(|client| client.work(30));
    }
    for _ in 0..2 {
        sleep(about(stream, Duration::from_millis(500))).await;
        let leader = cluster.leader();
        let cut_off = if stream.below(2) == 0 { leader } else { (leader + 1 + stream.below(2) as usize) % 3 };
        cluster.servers.isolate(cut_off);
        sleep(about(stream, Duration::from_millis(1500))).await;
        let failed = cluster.leader();
        if failed != cut_off {
            cluster.servers.power_off(failed);
        }
        cluster.servers.reconnect(cut_off);
        sleep(about(stream, Duration::from_millis(1500))).await;
        cluster.servers.restart_all();
    }
    cluster.finish(Duration::from_secs(60)).await;
}

/// One server receives everything from the others late, and often in another order. In half of the runs it also restarts.
async fn lagging_server(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    let stream = stage.world().stream("moment");
    let (nodes, lagging) = (cluster.servers.nodes(), stream.below(3) as usize);
    let most = Duration::from_millis(50 + stream.below(250));
    let late =
        if stream.below(2) == 0 { Latency::Constant(most) } else { Latency::Uniform(Duration::ZERO, most) };
    for &node in nodes.iter().filter(|node| **node != nodes[lagging]) {
        stage.world().link(node, nodes[lagging], LinkConfig::with_latency(late));
    }
    for _ in 0..3 {
        cluster.client(|client| client.change_servers(8));
    }
    for _ in 0..4 * stream.below(2) {
        sleep(about(stream, Duration::from_millis(700))).await;
        if stage.fault_enabled("restart") {
            cluster.servers.crash(lagging);
            cluster.servers.restart(lagging);
        }
    }
    cluster.finish(Duration::from_secs(60)).await;
}

/// One client writes through a follower. What is lost on the way is sent again long before the client gives its server up.
async fn lost_messages(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3));
    sleep(Duration::from_secs(1)).await;
    let follower = (cluster.leader() + 1) % 3;
    // With more loss the follower loses its leader, too, and nothing is answered until it has another one.
    let lossy = LinkConfig { loss: Ratio::percent(15), ..LinkConfig::default() };
    for from in cluster.servers.nodes() {
        let others = cluster.servers.nodes().into_iter().filter(|to| *to != from);
        others.for_each(|to| world.link(from, to, lossy.clone()));
    }
    let unanswered = Rc::new(Cell::new(0));
    let count = unanswered.clone();
    cluster.client_of(follower..follower + 1, |mut client| async move {
        for _ in 0..40 {
            let outcome = client.call(&[Op::Write(vec![create("/n-", "", false, true)])]).await;
            count.set(count.get() + u32::from(outcome.is_err()));
        }
    });
    stage.clients_finish(Duration::from_secs(40)).await;
    stage.claim(unanswered.get() <= 4, "lost messages are soon sent again", || {
        format!("{} of 40 writes were not answered in time", unanswered.get())
    });
    world.links(LinkConfig::default());
    cluster.finish(Duration::from_secs(20)).await;
}

async fn power_loss(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    for _ in 0..3 {
        cluster.client(|client| client.work(25));
    }
    slow_disks(stage.world(), &cluster.servers.nodes(), Duration::from_millis(100));
    let weather = Weather::lasting(Duration::from_secs(3), Duration::from_secs(8))
        .crashes()
        .power_losses()
        .every_kind()
        .crash_points()
        .max_down(3);
    cluster.storm(weather, Duration::from_secs(60)).await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage, stage.server_count(1, [0, 2, 2, 3, 4][stream.below(5) as usize]));
    let (clients, operations) = (1 + stream.below(4), 1 + stream.below(25));
    for _ in 0..clients {
        cluster.client(move |client| client.work(operations));
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(8))
        .links()
        .partitions()
        .pauses()
        .clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(2);
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather, Duration::from_secs(60)).await;
}
