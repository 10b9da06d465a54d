//! A worker cannot reach the coordinator and is declared dead, but it still reaches the store and the other
//! workers, and continues its task. The reduce function is not deterministic: it adds the worker's mark to
//! every line. So mixed output of two attempts differs from that of one (§3.3).

use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::app::{Application, Emit, Record, WordCount};
use stormglass_mapreduce::message::Bytes;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/zombie_reducer";

pub(super) fn story() -> Story {
    Story::new(NAME, "A worker that continues after it was declared dead does not damage the output", run)
        .sometimes("a worker was declared dead")
        .sometimes("mapreduce: an output was there before an attempt could commit its own")
}

/// Lists words with the mark of the worker.
struct Signed(u64);

impl Application for Signed {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        WordCount.map(record, out);
    }

    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, out: &mut Vec<u8>) {
        WordCount.reduce(key, value, state, out);
    }

    fn finish(&self, key: &[u8], _state: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(key);
        out.extend_from_slice(format!(" {:016x}\n", self.0).as_bytes());
    }
}

pub(super) fn signed(_: &str, _: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(Signed(random_u64())))
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 4);
    (setup.find, setup.expects) = (signed, false);
    // The output is written slowly and in many pieces.
    (setup.reduces, setup.chunk) = (2, 24);
    setup.policy.dead_after = Duration::from_secs(1);
    setup.policy.ping_every = Duration::from_millis(200);
    // With such a short time limit, a task may lose many workers without being the cause.
    setup.policy.max_failures = 1000;
    setup.costs = between(10, 500);
    let cluster = Cluster::new(&stage, setup);
    let latency = Latency::Uniform(Duration::from_millis(50), Duration::from_millis(1000));
    for &worker in &cluster.workers {
        world.link(worker, cluster.store, LinkConfig { latency, ..LinkConfig::default() });
    }
    for _ in 0..3 + stream.below(3) {
        sleep(Duration::from_millis(200 + stream.below(2000))).await;
        let Some(&worker) = stream.pick(&cluster.workers) else { break };
        if stage.fault_enabled("partition") {
            world.partition_one_way(&[worker], &[cluster.coordinator]);
        }
        sleep(Duration::from_millis(500 + stream.below(4500))).await;
        world.heal();
    }
    cluster.finish(Duration::from_secs(240)).await;
}
