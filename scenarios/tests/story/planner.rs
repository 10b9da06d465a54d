//! Tests the walk, its stored steps, and the endings of a cluster test.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use stormglass::cluster::{KvOp, Workload};
use stormglass::{Stage, Weather, story};

use super::{Ran, run};

const STORY: &str = "story/planner/store";

const STORM: Duration = Duration::from_secs(10);

/// A time after the storm, and before the first final read.
const CALM: Duration = Duration::from_millis(10_800);

/// Runs a store whose servers do nothing. The clients keep its data, and lose it as the planted bug says.
async fn run_store(stage: Stage, count: usize, max_down: usize) {
    let world = stage.world();
    let nodes =
        Vec::from_iter((1..=count).map(|id| world.node(&format!("n{id}"), std::future::pending::<()>)));
    let watched = nodes.clone();
    world.watch("max_down", move || {
        let down = watched.iter().filter(|it| world.starts(**it) > 0 && !world.is_up(**it)).count();
        let is_paused = watched.iter().any(|it| world.is_paused(*it));
        if down > max_down || is_paused { Err(format!("{down} are down, or one is paused")) } else { Ok(()) }
    });
    // `CALM` assumes a storm of ten seconds, and the final reads right after it.
    stage.condition("start", "formed");
    stage.condition("watch", "brief");
    let weather = Weather::lasting(STORM, STORM).links().partitions().crashes().power_losses();
    let cluster = stage.cluster().servers("n", nodes.clone()).weather(weather.max_down(max_down));
    let (data, lag) = (RefCell::new(BTreeMap::new()), Cell::new(0));
    let (starts, was_calm) = (Cell::new(0), Cell::new(false));
    let call = async move |server, op| {
        let has_restarted = starts.replace(nodes.iter().map(|it| world.starts(*it)).sum()) != starts.get();
        let is_lost = match stage.bug() {
            Some("restart-after-lag") => has_restarted && lag.get() >= 40,
            Some("wrong-on-disk") => was_calm.replace(world.now() > CALM) && has_restarted,
            _ => false,
        };
        if is_lost {
            data.borrow_mut().clear();
        }
        match op {
            KvOp::Get { .. } if stage.bug() == Some("stale-replica") && server == 2 && world.now() > CALM => {
                Ok(None)
            }
            KvOp::Get { key } => Ok(data.borrow().get(&key).cloned()),
            KvOp::Put { key, value } => {
                lag.set(if world.is_cut(nodes[0], nodes[1]) { lag.get() + 1 } else { 0 });
                data.borrow_mut().insert(key, value);
                Ok(None)
            }
        }
    };
    cluster.run(Workload::kv(), call).await;
}

#[story(seeds = 40, native = true, catches = ["restart-after-lag", "wrong-on-disk", "stale-replica"])]
async fn store(stage: Stage) {
    run_store(stage, 3, 1).await;
}

#[story(seeds = 40, native = true)]
async fn five_servers_stay_within_max_down(stage: Stage) {
    run_store(stage, 5, 3).await;
}

fn command(folder: &Path, line: &str) -> Ran {
    run(folder, &Vec::from_iter(["stormglass"].into_iter().chain(line.split(' '))))
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Runs 20 seeds, and returns their tally.
fn fuzz(folder: &Path, options: &str) -> Value {
    let line =
        format!("fuzz {STORY} --from 0 --seeds 20 --schedule random --exit-zero --json r.json {options}");
    command(folder, &line).has(0, &[]);
    read(&folder.join("r.json"))["stories"][0].take()
}

#[test]
fn a_finding_of_the_walk_shrinks_to_the_steps_that_it_needs() {
    let folder = tempfile::tempdir().unwrap();
    let tally = fuzz(folder.path(), "--bug restart-after-lag --strategy walk");
    let first = &tally["failures"].as_object().unwrap().values().next().unwrap()["first"];
    assert!(first["steps"].as_array().unwrap().len() > 6, "{first}");
    let reference = format!("{STORY}:{}:restart-after-lag --strategy walk", first["seed"]);
    command(folder.path(), &format!("shrink {reference} --budget 200 -o min.json")).has(1, &[]);
    let shrunk = read(&folder.path().join("min.json"));
    let steps = shrunk["expected"]["steps"].as_array().unwrap();
    assert!(steps.len() <= 3 && steps.iter().any(|step| step["kind"] == "partitions"), "{shrunk}");
    command(folder.path(), "replay min.json").has(1, &["NOT LINEARIZABLE"]);
    command(folder.path(), "replay min.json --strategy walk").has(64, &["leave out --strategy"]);
}

#[test]
fn a_restart_after_the_final_reads_shows_what_is_wrong_on_disk() {
    let folder = tempfile::tempdir().unwrap();
    let with =
        |percent| fuzz(folder.path(), &format!("--bug wrong-on-disk --strategy final-restart={percent}"));
    assert_eq!([0, 100].map(|percent| with(percent)["safety_violated"].take()), [0, 20]);
}

/// With the bug, the store stops while one server is paused. No planned pause lasts as long as the limit.
#[story(seeds = 20, native = true, catches = ["needs-all"])]
async fn faults_stay_until_progress_decides(stage: Stage) {
    let (world, data) = (stage.world(), RefCell::new(BTreeMap::new()));
    let nodes = ["n1", "n2", "n3"].map(|name| world.node(name, std::future::pending::<()>));
    let storm = Duration::from_secs(2);
    let cluster = stage.cluster().servers("n", nodes).weather(Weather::lasting(storm, storm).pauses());
    let call = async move |_, op| match op {
        _ if stage.bug().is_some() && world.is_paused(nodes[0]) => std::future::pending().await,
        KvOp::Get { key } => Ok(data.borrow().get(&key).cloned()),
        KvOp::Put { key, value } => Ok(data.borrow_mut().insert(key, value).and(None)),
    };
    cluster.progress(2 * storm).run(Workload::kv(), call).await;
}

/// The first server leads while it reaches a peer, whether or not the clients reach it.
#[story(seeds = 2, native = true)]
async fn a_leader_that_clients_cannot_reach_is_no_stall(stage: Stage) {
    let (world, data) = (stage.world(), RefCell::new(BTreeMap::new()));
    let nodes = ["n1", "n2", "n3"].map(|name| world.node(name, std::future::pending::<()>));
    let storm = Duration::from_secs(8);
    let cluster = stage.cluster().servers("n", nodes).weather(Weather::lasting(storm, storm));
    let call = async move |_, op| match op {
        _ if (storm / 8..storm * 7 / 8).contains(&world.now()) => {
            world.partition(&nodes[..1], &[nodes[1], world.id("c1").unwrap()]);
            std::future::pending().await
        }
        KvOp::Get { key } => Ok(data.borrow().get(&key).cloned()),
        KvOp::Put { key, value } => Ok(data.borrow_mut().insert(key, value).and(None)),
    };
    cluster.progress(storm / 4).run(Workload::kv(), call).await;
}

/// The one client waits longer than the limit for the server that is down, while the others would answer at once.
#[story(seeds = 4, from = 1, native = true)]
async fn a_client_that_waits_for_a_lost_server_is_no_stall(stage: Stage) {
    let (world, data) = (stage.world(), RefCell::new(BTreeMap::new()));
    let nodes = ["n1", "n2", "n3"].map(|name| world.node(name, std::future::pending::<()>));
    let storm = Duration::from_secs(40);
    let cluster = stage.cluster().servers("n", nodes).weather(Weather::lasting(storm, storm)).clients(1);
    let call = async move |server, op| match op {
        _ if server == 1 && (storm / 8..storm * 7 / 8).contains(&world.now()) => {
            world.pause(nodes[0]);
            std::future::pending().await
        }
        KvOp::Get { key } => Ok(data.borrow().get(&key).cloned()),
        KvOp::Put { key, value } => Ok(data.borrow_mut().insert(key, value).and(None)),
    };
    let limit = Duration::from_secs(1);
    cluster.timeout(2 * limit).progress(limit).run(Workload::kv(), call).await;
}

#[story(seeds = 4, native = true)]
async fn default_faults(stage: Stage) {
    let (world, data) = (stage.world(), RefCell::new(BTreeMap::new()));
    let nodes = ["n1", "n2", "n3"].map(|name| world.node(name, std::future::pending::<()>));
    let mut cluster = stage.cluster().servers("n", nodes);
    if stage.setting("progress", [false, true]) {
        cluster = cluster.progress(Duration::from_secs(3));
    }
    let call = async move |_, op| match op {
        KvOp::Get { key } => Ok(data.borrow().get(&key).cloned()),
        KvOp::Put { key, value } => Ok(data.borrow_mut().insert(key, value).and(None)),
    };
    cluster.run(Workload::kv(), call).await;
}

/// Otherwise the check would hide the bugs that need a lost or duplicated message.
#[test]
fn links_have_faults_although_progress_is_checked() {
    let folder = tempfile::tempdir().unwrap();
    let has_faulty_links = |progress: bool| {
        (0..30).any(|seed| {
            let line =
                format!("run story/planner/default_faults --seed {seed} --setting progress={progress} -v");
            command(folder.path(), &line).has(0, &[]).text.contains("fault: links")
        })
    };
    assert!(has_faulty_links(false) && has_faulty_links(true));
}

/// Every request is a datagram that is sent once, so faulty links can stop all writes.
#[story(seeds = 4, from = 1, native = true)]
async fn the_time_of_faulty_links_is_no_stall(stage: Stage) {
    use stormglass::sim::net::UdpSocket;
    let echo = async || -> std::io::Result<()> {
        let socket = UdpSocket::bind("0.0.0.0:7").await?;
        loop {
            let (_, from) = socket.recv_from(&mut [0]).await?;
            socket.send_to(&[0], from).await?;
        }
    };
    let data = RefCell::new(BTreeMap::new());
    let call = async move |_, op| {
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        for _ in 0..10 {
            socket.send_to(&[0], "n1:7").await?;
            socket.recv_from(&mut [0]).await?;
        }
        match op {
            KvOp::Get { key } => Ok(data.borrow().get(&key).cloned()),
            KvOp::Put { key, value } => Ok(data.borrow_mut().insert(key, value).and(None)),
        }
    };
    stage.condition("network", "lossy");
    let storm = Duration::from_secs(20);
    let cluster =
        stage.cluster().nodes("n", 1, move |_| echo()).weather(Weather::lasting(storm, storm).links());
    cluster.progress(Duration::from_secs(2)).run(Workload::kv(), call).await;
}
