//! What puts cost while nothing fails, and while the server is away. Repeated or delayed work makes no result wrong.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{stored_costs, values};
use stormglass_kv::client::{Clerk, Config};
use stormglass_kv::server::Storage;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::power_loss::small_log;

const KEYS: u64 = 40;

const PUTS: u64 = 400;

pub(super) fn stories() -> Vec<Story> {
    let quiet =
        "While the server is away, clerks send few messages, and soon after its return all are answered";
    vec![
        Story::new("kv/costs", "A put costs two messages, and the log does not keep old values", costs)
            .requires_fair_schedule(),
        Story::new("kv/lost_requests", "A lost request costs one timeout and a short random pause", lost)
            .requires_fair_schedule(),
        Story::new("kv/outage", quiet, outage).requires_fair_schedule(),
        Story::new(
            "kv/patient_clerks",
            "Clerks that wait for a lock ask for it less and less often",
            patient,
        )
        .requires_fair_schedule(),
    ]
}

fn constant(latency: u64) -> LinkConfig {
    LinkConfig::with_latency(Latency::Constant(Duration::from_millis(latency)))
}

async fn costs(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    cluster.client(|clerk| async move {
        for n in clerk.steps(0..PUTS) {
            _ = clerk.put(&format!("k{}", n % KEYS), &format!("{n:200}"), n / KEYS).await;
        }
    });
    cluster.finish(Duration::from_secs(60)).await;
    let costs = stored_costs!(&stage);
    costs.check("a put costs two messages", "messages", stage.world().counters().total().messages);
    let (used, changes) = stage.world().disk(cluster.server, |disk| (disk.used(), disk.revision()));
    // The disk needs room for the log and its compacted copy, not for every value ever written.
    costs.check("the log does not keep old values", "bytes", used);
    costs.check("the log is rewritten only when it has doubled", "writes", changes);
    together(&stage, &cluster).await;
    free_lock(&stage, &cluster).await;
}

/// To take a free lock and to free it again cost a get and a put each.
async fn free_lock(stage: &Stage, cluster: &Cluster) {
    let costs = stored_costs!(stage);
    cluster.client(|clerk| async move {
        let turn = async |n| {
            let lock = clerk.lock(values::KEYS[n as usize % 2]);
            lock.release(lock.acquire().await).await;
        };
        costs.operation("a turn with a lock", 40, turn).await;
        // The put of a clerk would be taken for a copy if an earlier clerk had drawn the same id.
        let put = async |_| _ = Clerk::new("server:7000", Config::default()).put("missing", "", 1).await;
        costs.operation("the put of a new clerk", 400, put).await;
    });
    cluster.finish(Duration::from_secs(60)).await;
}

/// Puts of many clients at the same time share a few syncs.
async fn together(stage: &Stage, cluster: &Cluster) {
    stage.world().links(constant(5));
    for n in 0..40 {
        let stage = stage.clone();
        cluster.client(move |clerk| async move {
            let meter = stored_costs!(&stage).start();
            _ = clerk.put(&format!("new{n}"), "", 0).await;
            meter.check("puts at the same time share syncs", &["ms"]);
        });
    }
    cluster.finish(Duration::from_secs(10)).await;
}

/// The first message of each put is lost. Its pause is drawn, so that clerks do not repeat their requests in step: on average
/// it lasts three quarters of its limit.
async fn lost(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, Storage::Volatile));
    world.links(constant(5));
    cluster.client(move |clerk| async move {
        let (start, puts) = (world.now(), 20);
        for version in 0..puts {
            world.rule(Rule::new(Fate::Drop).kind("Put").first(1));
            _ = clerk.put("k", &clerk.fresh_value(), version).await;
        }
        // Timeout, pause and round trip.
        let (took, mean) = (world.now() - start, Duration::from_millis(500 + 75 + 10));
        let expected = mean * puts as u32;
        let difference = took.abs_diff(expected);
        stage.claim(
            difference <= Duration::from_millis(350),
            "a lost request costs a timeout and a short pause",
            || format!("{puts} puts took {took:?} instead of about {expected:?}"),
        );
    });
    cluster.finish(Duration::from_secs(60)).await;
}

async fn outage(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, small_log()));
    cluster.client(|clerk| async move {
        for version in 0..10 {
            _ = clerk.put("k", &clerk.fresh_value(), version).await;
            sleep(Duration::from_millis(200)).await;
        }
    });
    sleep(Duration::from_millis(500)).await;
    world.crash(cluster.server);
    let meter = stored_costs!(&stage).start();
    sleep(Duration::from_secs(20)).await;
    // The first pauses are shorter than half a second, all others last half a second or more. Each request is refused.
    meter.check("a clerk repeats its request, but not too often", &["messages"]);
    let meter = stored_costs!(&stage).start();
    world.restart(cluster.server);
    cluster.finish(Duration::from_secs(10)).await;
    meter.check("a clerk finds a server that has returned", &["ms"]);
}

async fn patient(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    for n in 0..3 {
        cluster.client(move |clerk| async move {
            sleep(Duration::from_millis(50 * n)).await;
            let lock = clerk.lock("l");
            let grant = lock.acquire().await;
            sleep(Duration::from_secs(if n == 0 { 21 } else { 0 })).await;
            lock.release(grant).await;
        });
    }
    sleep(Duration::from_secs(1)).await;
    let meter = stored_costs!(&stage).start();
    sleep(Duration::from_secs(19)).await;
    // Two clerks ask once or twice a second.
    meter.check("waiting clerks ask less and less often", &["messages"]);
    cluster.finish(Duration::from_secs(10)).await;
}
