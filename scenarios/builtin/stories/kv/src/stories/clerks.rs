//! What the server remembers of its clerks, and clerks that do not wait: for a reply, or beyond a time limit.

use std::time::Duration;

use futures::future::join_all;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kv::server;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::power_loss::small_log;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("kv/copies_and_restarts", "A duplicate put is not answered, even after a restart", copies),
        Story::new("kv/puts_in_a_row", "Versions of one key that share a sync are all durable", in_a_row),
        Story::new("kv/many_clerks", "The server remembers only as many clerks as it is told to", many),
        Story::new(
            "kv/impatient_clerks",
            "An operation returns within its timeout, and locks work even if the outcome of a put is unknown",
            impatient,
        )
        .requires_fair_schedule(),
    ]
}

/// The server restarts once or several times between a put and its copy, so that it knows the put from its record or from the
/// compacted log. It has room for just these clerks.
async fn copies(stage: Stage) {
    let config = server::Config { storage: small_log(), clerks: 3, ..server::Config::default() };
    let (world, cluster) = (stage.world(), Cluster::with_server(&stage, config));
    let latency = Latency::Uniform(Duration::from_millis(1), Duration::from_millis(300));
    world.links(LinkConfig::with_latency(latency).duplicate(Ratio::percent(80)));
    for key in ["x", "y", "z"] {
        cluster.client(move |clerk| async move { clerk.compete(&[key], 20).await });
    }
    for _ in 0..80 {
        sleep(Duration::from_millis(20 + world.stream("restarts").below(200))).await;
        if stage.fault_enabled("crash") {
            world.crash(cluster.server);
            world.restart(cluster.server);
        }
    }
    cluster.finish(Duration::from_secs(120)).await;
}

/// A client sends puts for the next versions without waiting for replies. Then the power fails.
async fn in_a_row(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, small_log()));
    let server = cluster.server;
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    cluster.client(move |clerk| async move {
        for _ in clerk.steps(0..8) {
            let first = clerk.get("x").await.map_or(0, |found| found.version);
            let put = async |version| clerk.put("x", &clerk.fresh_value(), version).await;
            join_all((first..first + 4).map(put)).await;
            if stage.fault_enabled("power loss") {
                world.power_off(server);
                world.restart(server);
            }
        }
    });
    cluster.finish(Duration::from_secs(60)).await;
}

async fn many(stage: Stage) {
    let clerks = [4, 0][stage.world().stream("plan").below(2) as usize];
    let config = server::Config { storage: small_log(), clerks, ..server::Config::default() };
    let (world, cluster) = (stage.world(), Cluster::with_server(&stage, config));
    for version in 0..50 {
        cluster.client(move |clerk| async move { _ = clerk.put("k", &clerk.fresh_value(), version).await });
        cluster.finish(Duration::from_secs(10)).await;
    }
    // A server compacts its log when it starts.
    world.crash(cluster.server);
    world.restart(cluster.server);
    cluster.client(|clerk| async move { drop(clerk.get("k").await) });
    cluster.finish(Duration::from_secs(10)).await;
    let used = world.disk(cluster.server, |disk| disk.used());
    // A record has less than 100 bytes.
    stage.claim(used <= (1 + clerks as u64) * 100, "the server forgets clerks", || {
        format!("the disk has {used} bytes for one value and {clerks} clerks")
    });
}

async fn impatient(stage: Stage) {
    let (world, mut cluster) = (stage.world(), Cluster::new(&stage, small_log()));
    let patience = Duration::from_millis(300 + world.stream("patience").below(1500));
    cluster.retry.patience = Some(patience);
    for _ in 0..3 {
        cluster.client(|clerk| async move {
            let lock = clerk.lock("l");
            for _ in clerk.steps(0..4) {
                let grant = lock.acquire().await;
                lock.release(grant).await;
            }
        });
    }
    for _ in 0..2 {
        let stage = stage.clone();
        cluster.client(move |clerk| async move {
            for _ in clerk.steps(0..20) {
                let version = clerk.get("x").await.map_or(0, |found| found.version);
                let start = world.now();
                _ = clerk.put("x", &clerk.fresh_value(), version).await;
                let took = world.now() - start;
                stage.claim(took <= patience + patience / 10, "a put ends within its time limit", || {
                    format!("it took {took:?}, and the limit is {patience:?}")
                });
            }
        });
    }
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(10));
    cluster.storm(weather.links().partitions().crashes().every_kind(), Duration::from_secs(120)).await;
}
