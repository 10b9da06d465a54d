//! What operations cost while nothing fails, how long a session and an election last, and what clients send while no server runs.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;
use stormglass_zookeeper::message::{Change, Op, TICK};

use super::cluster::{Client, Cluster, SESSION, create, read};

pub(super) fn story() -> Story {
    Story::new(
        "zookeeper/costs",
        "Operations send no unnecessary messages, and all are answered soon after a failure",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    sleep(Duration::from_secs(1)).await;
    let leader = cluster.leader();
    for server in [leader, (leader + 1) % 3] {
        let (work, servers) = (stage.clone(), cluster.servers.nodes());
        cluster
            .client_of(server..server + 1, move |client| operations(work, client, servers, server == leader));
        stage.clients_finish(Duration::from_secs(20)).await;
        // The end of its session is a write, too.
        sleep(SESSION + TICK * 5).await;
    }
    session(&stage, &cluster).await;
    cluster.client(connect_again);
    stage.clients_finish(Duration::from_secs(10)).await;
    cut_off_leader(&cluster).await;
    let leader = cluster.leader();

    cluster.servers.crash(leader);
    let meter = stored_costs!(&stage).start();
    cluster.client(|mut client| async move { drop(client.retry(&[set("/node")]).await) });
    stage.clients_finish(Duration::from_secs(20)).await;
    meter.check("a leader that fails is soon replaced", &["ms"]);
    cluster.servers.restart(leader);

    for _ in 0..2 {
        cluster.client(|client| client.work(15));
    }
    sleep(Duration::from_millis(700)).await;
    stored_costs!(&stage).outage(&cluster.servers.nodes(), Duration::from_secs(15)).await;
    cluster.finish(Duration::from_secs(20)).await;
}

fn set(path: &str) -> Op {
    Op::Write(vec![Change::Set(path.to_owned(), "x".to_owned(), None)])
}

/// One client writes and reads through one server, while no other does.
async fn operations(stage: Stage, mut client: Client, servers: Vec<NodeId>, is_leader: bool) {
    // It opens its session.
    client.retry(&[Op::Write(vec![create("/node", "", false, false)])]).await;
    // A follower passes a write on, and learns from the leader that it is committed.
    let costs = stored_costs!(&stage).disks(&servers).setup(if is_leader { "leader" } else { "follower" });
    costs.operation("a write", 10, async |_| drop(client.retry(&[set("/node")]).await)).await;
    let read = [read("/node", false, false)];
    costs.operation("a read", 10, async |_| drop(client.retry(&read).await)).await;
}

/// A client leaves its server, so that its next operation first opens a connection to another one. Then it is silent for longer
/// than its session lasts.
async fn connect_again(mut client: Client) {
    let (world, stage) = (client.handle.world(), client.handle.stage().clone());
    let requests = || world.counters().kinds.get("Request").map_or(0, |tally| tally.messages);
    client.retry(&[read("/", false, false)]).await;
    client.client.disconnect();
    let before = requests();
    client.retry(&[read("/", false, false)]).await;
    let sent = requests() - before;
    stage.claim(sent == 2, "a client that has left its server connects to another one", || {
        format!("its next operation took {sent} requests")
    });
    sleep(SESSION + TICK * 10).await;
    let outcome = client.call(&[read("/", false, false)]).await;
    stage.claim(outcome.is_err(), "a client learns that its session has expired", || {
        format!("it has read {outcome:?}")
    });
}

/// The leader does not reach the other servers, but its clients.
async fn cut_off_leader(cluster: &Cluster) {
    let leader = cluster.leader();
    cluster.servers.isolate(leader);
    sleep(TICK * 12).await;
    let serves = cluster.probe.ghost(|ghost| ghost.is_serving(leader as u32)).unwrap_or_default();
    cluster.stage.claim(!serves, "a server without a quorum answers no clients", || {
        format!("server {leader} still serves clients after 12 ticks")
    });
    cluster.servers.reconnect(leader);
    sleep(TICK * 12).await;
}

/// A client is silent until its session expires. Another watches its ephemeral node, and hears of the end soon, but not early.
async fn session(stage: &Stage, cluster: &Cluster) {
    let (world, silent_since) = (stage.world(), Rc::new(Cell::new(Duration::ZERO)));
    let since = silent_since.clone();
    cluster.client(move |mut client| async move {
        client.retry(&[Op::Write(vec![create("/own", "", true, false)])]).await;
        since.set(world.now());
    });
    stage.clients_finish(Duration::from_secs(5)).await;
    let watching = stage.clone();
    cluster.client(move |mut client| async move {
        client.retry(&[read("/own", false, true)]).await;
        let events = client.client.events(SESSION * 2).await;
        let lasted = world.now() - silent_since.get();
        let is_right = (SESSION - TICK..=SESSION + TICK * 6).contains(&lasted);
        watching.claim(events.is_ok() && is_right, "a session lasts as long as its timeout", || {
            format!("after {lasted:?} the events were {events:?}, with a timeout of {SESSION:?}")
        });
    });
    stage.clients_finish(Duration::from_secs(10)).await;
}
