//! What the origin and the workers keep, and for how long.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_lambda::bugs::Bugs;
use stormglass_lambda::client::Client;
use stormglass_lambda::message::Tiers;
use stormglass_lambda::protocol::image::{Layer, flatten};
use stormglass_sim::time::sleep;

use super::cluster::{CHUNK, Cluster, Settings};

pub(super) fn deleted() -> Story {
    Story::new(
        "lambda/garbage",
        "The origin soon deletes what no function needs, and then leaves its disk alone",
        run_deleted,
    )
    .requires_fair_schedule()
}

/// Each function gets several images, and needs the last one.
async fn run_deleted(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("images"));
    let lifetimes = (Duration::from_millis(500), Duration::from_millis(200));
    let cluster = Cluster::new(&stage, &Settings { lifetimes, caches: 0, ..Settings::default() });
    let mut client = Client::new(cluster.client(None));
    let functions = 1 + stream.below(4) as usize;
    for round in 0..3 {
        for function in 0..functions {
            // Values of different lengths have different directories.
            let value = format!("{round}{}", "x".repeat(function)).into_bytes();
            let layer = Layer::from([("value".to_owned(), Some(value))]);
            _ = client.upload(&format!("f{function}"), &[layer]).await;
            sleep(Duration::from_millis(stream.below(200))).await;
        }
        if stream.below(2) == 0 && stage.fault_enabled("power loss") {
            world.power_off(cluster.origin);
            world.restart(cluster.origin);
        }
    }
    // The value and the directory.
    let needed = 2 * functions;
    let has_rest = || cluster.stored() == needed;
    let describe = || format!("it has {} chunks, and {functions} functions need {needed}", cluster.stored());
    let claim = "the origin soon deletes what no function needs";
    stage.converges(Duration::from_millis(1500), claim, has_rest, describe).await;
    // The last root may still have to be deleted.
    sleep(Duration::from_secs(1)).await;
    let revision = || world.disk(cluster.origin, |disk| disk.revision());
    let before = revision();
    sleep(Duration::from_secs(5)).await;
    stage.claim(has_rest() && revision() == before, "an origin at rest changes nothing", || {
        format!("{}; its disk has changed {} times", describe(), revision() - before)
    });
    for function in 0..functions {
        let found = client.invoke(&format!("f{function}"), "value", b"").await;
        let value = found.as_ref().ok().and_then(|found| found.as_ref().ok()?.found.as_ref());
        let is_last = value.is_some_and(|(value, _)| value.starts_with(b"2"));
        stage.claim(is_last, "a function keeps its last image", || format!("{found:?}"));
    }
}

pub(super) fn kept() -> Story {
    Story::new("lambda/kept", "A worker keeps the chunks that functions have used last", run_kept)
        .requires_fair_schedule()
}

/// A function needs two chunks: one with its value, and the directory. The worker has room for exactly those of three.
async fn run_kept(stage: Stage) {
    // Values of different lengths have different directories.
    let layers = (1..=4).map(|length| Layer::from([("value".to_owned(), Some(vec![b'x'; length]))]));
    let layers: Vec<Layer> = layers.collect();
    let length = flatten(&layers[..1], CHUNK as usize, 0, Bugs::NONE).0.len();
    let settings = Settings { caches: 0, workers: 1, capacity: 3 * length, ..Settings::default() };
    let cluster = Cluster::new(&stage, &settings);
    let mut client = Client::new(cluster.client(None));
    for (function, layer) in layers.into_iter().enumerate() {
        _ = client.upload(&format!("f{function}"), &[layer]).await;
    }
    let (stream, mut used) = (stage.world().stream("functions"), Vec::new());
    for _ in 0..20 {
        let function = stream.below(4);
        let found = client.invoke(&format!("f{function}"), "value", b"").await;
        let is_kept = used.iter().rev().take(3).any(|other| *other == function);
        let expected = if is_kept {
            Tiers { worker: 2, ..Tiers::default() }
        } else {
            Tiers { origin: 2, ..Tiers::default() }
        };
        let tiers = found.as_ref().ok().and_then(|found| found.as_ref().ok()).map(|invoked| invoked.tiers);
        stage.claim(tiers == Some(expected), "a worker keeps what was used last", || {
            format!(
                "after {used:?}, function {function} got its chunks from {tiers:?} instead of {expected:?}"
            )
        });
        used.retain(|other| *other != function);
        used.push(function);
    }
}
