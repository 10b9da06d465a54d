//! What uploads and runs of functions cost, and what slow or empty caches change.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_lambda::client::{self, Client, Uploaded};
use stormglass_lambda::message::{Failure, Tiers};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Settings};

pub(super) fn story() -> Story {
    Story::new(
        "lambda/costs",
        "Known chunks are not sent again, a slow cache node delays nothing, and empty ones do not overload the origin",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, &Settings { workers: 1, ..Settings::default() });
    let costs = stored_costs!(&stage).disks(&[cluster.origin]);
    let mut client = Client::new(cluster.client(None));
    _ = client.put("f", "a value").await;
    _ = client.get("f", b"").await;
    let upload = async |_: u32| _ = client.put("f", "a value").await;
    costs.operation("an upload of known chunks", 10, upload).await;
    let invoke = async |_: u32| _ = client.get("f", b"").await;
    costs.operation("a run with all chunks", 10, invoke).await;
    check_upload(&cluster, &mut client).await;
    check_owner(&cluster).await;
    check_tiers(&cluster, &client, b"", Tiers { worker: 2, ..Tiers::default() }).await;
    // The function gets the chunk to which it writes once more.
    check_tiers(&cluster, &client, b"other", Tiers { worker: 3, ..Tiers::default() }).await;
    check_slow_cache(&cluster, &client).await;
    check_cold_start(&cluster).await;

    costs.idle("nothing is sent at rest", Duration::from_secs(2), Duration::from_secs(10)).await;
    cluster.work(2, 1, 20);
    stored_costs!(&stage).outage(&cluster.servers(), Duration::from_secs(10)).await;
}

/// Only new chunks are sent, eight at a time, and equal ones once.
async fn check_upload(cluster: &Cluster, client: &mut Client) {
    let (stage, text) = (&cluster.stage, |n: u32| {
        (0..1000).map(|part| format!("{:08}", n * 1000 + part)).collect::<String>()
    });
    _ = client.put("large", &text(0)).await;
    let upload = async |n: u32| _ = client.put("large", &text(n + 1)).await;
    stored_costs!(stage).disks(&[cluster.origin]).operation("an upload of 20 chunks", 5, upload).await;
    let sent = || requests(cluster, "PutChunk");
    let before = sent();
    let uploaded = client.put("large", &"x".repeat(8000)).await;
    // The common layer has two chunks, and the directory is that of the texts.
    let is_right = uploaded == Ok(Uploaded { chunks: 23, new: 20 }) && sent() == before + 1;
    stage.claim(is_right, "equal chunks are sent once", || {
        format!("{uploaded:?}, and {} chunks were sent", sent() - before)
    });
}

/// Only the owner can run a function.
async fn check_owner(cluster: &Cluster) {
    let other = Client::new(client::Config { key: [8; 32], ..cluster.client(None) });
    let found = [other.invoke("f", "value", b"").await, other.invoke("none", "value", b"").await];
    let expected = [Ok(Err(Failure::WrongKey)), Ok(Err(Failure::Unknown))];
    cluster.stage.claim(found == expected, "only the owner can run a function", || format!("{found:?}"));
}

/// Checks from where a function gets its chunks.
async fn check_tiers(cluster: &Cluster, client: &Client, input: &[u8], expected: Tiers) {
    let found = client.invoke("f", "value", input).await;
    let tiers = found.ok().and_then(Result::ok).map(|invoked| invoked.tiers);
    cluster.stage.claim(tiers == Some(expected), "chunks come from the nearest cache", || {
        format!("they came from {tiers:?}; expected: {expected:?}")
    });
}

/// A worker that has just started gets four of five stripes, while the fifth cache node does not answer, or has just started, too.
async fn check_slow_cache(cluster: &Cluster, client: &Client) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    for (number, cache) in (1..).zip(&cluster.caches) {
        world.crash(cluster.workers[0]);
        world.restart(cluster.workers[0]);
        sleep(Duration::from_millis(100)).await;
        if number < cluster.caches.len() {
            world.pause(*cache);
        } else {
            world.crash(*cache);
            world.restart(*cache);
            sleep(Duration::from_millis(100)).await;
        }
        let (start, before) = (world.now(), asked(cluster));
        check_tiers(cluster, client, b"", Tiers { caches: 2, ..Tiers::default() }).await;
        let (took, asked) = (world.now() - start, asked(cluster) - before);
        world.resume(*cache);
        let is_quick = took < Duration::from_millis(60) && asked == 0;
        stage.claim(is_quick, "a cache node that does not answer delays nothing", || {
            format!("a run took {took:?}, and {asked} chunks from the origin")
        });
    }
}

/// All caches are empty, and many functions start at once.
async fn check_cold_start(cluster: &Cluster) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    let functions: Vec<String> = (0..10).map(|n| format!("cold{n}")).collect();
    let mut client = Client::new(cluster.client(None));
    for (length, function) in functions.iter().enumerate() {
        // Values of different lengths have different directories, which functions read first.
        _ = client.put(function, &"x".repeat(length)).await;
    }
    empty_caches(cluster).await;
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(20))));
    let before = asked(cluster);
    for function in functions {
        let config = cluster.client(None);
        cluster.clients.start(async move |handle| {
            let client = Client::new(config);
            _ = handle.perform("run of a function", client.get(&function, b"")).await;
        });
    }
    // The request, the manifest and the cache nodes take 100 ms; the first answer of the origin takes 40 ms more.
    sleep(Duration::from_millis(130)).await;
    let first = asked(cluster) - before;
    stage.claim(first == 2, "a worker asks the origin for two chunks at a time", || {
        format!("it asked for {first} at once")
    });
    stage.clients_finish(Duration::from_secs(10)).await;

    empty_caches(cluster).await;
    let before = asked(cluster);
    for _ in 0..10 {
        let config = cluster.client(None);
        cluster.clients.start(async move |handle| {
            let client = Client::new(config);
            _ = handle.perform("run of a function", client.get("f", b"")).await;
        });
    }
    stage.clients_finish(Duration::from_secs(10)).await;
    let asked = asked(cluster) - before;
    stage.claim(asked == 2, "functions that need the same chunk wait for one answer", || {
        format!("the worker asked for {asked} chunks, and the function has two")
    });
}

/// Starts the worker and the cache nodes again, which have forgotten all then.
async fn empty_caches(cluster: &Cluster) {
    let (world, all) = (cluster.stage.world(), [&cluster.caches[..], &cluster.workers].concat());
    all.iter().for_each(|node| world.crash(*node));
    all.iter().for_each(|node| world.restart(*node));
    sleep(Duration::from_millis(100)).await;
}

/// Returns the number of chunks for which the origin was asked.
fn asked(cluster: &Cluster) -> u64 {
    requests(cluster, "GetChunk")
}

/// Returns the number of requests of one type so far.
fn requests(cluster: &Cluster, kind: &str) -> u64 {
    cluster.stage.world().counters().kinds.get(kind).map_or(0, |tally| tally.messages)
}
