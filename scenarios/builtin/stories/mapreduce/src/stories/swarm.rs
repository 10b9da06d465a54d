//! A story with random parameters: the application, the number of workers, the sizes of splits and memory,
//! and the kinds, frequency and duration of faults.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_mapreduce::app::boundaries;
use stormglass_mapreduce::message::Bytes;
use stormglass_mapreduce::protocol::Backups;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "mapreduce/swarm",
            "The output is that of a sequential run, despite faults of network, machines and disks",
            run,
        )
        .sometimes("a task got a backup")
        .sometimes("a completed map became void")
        .sometimes("the coordinator restarted")
        .sometimes("mapreduce: a map spilled more than once")
        .sometimes("mapreduce: a reducer held more than its memory")
        .sometimes("mapreduce: a reducer merged runs on disk")
        .sometimes("mapreduce: a map reads its input from its own disk"),
    ]
}

fn draw(stage: &Stage) -> Setup {
    let stream = stage.world().stream("workload");
    let mut setup = Setup::new(stage, 1 + stream.below(6) as usize);
    setup.workers = stage.server_count(2, stream.below(3)) as usize;
    setup.reduces = 1 + stream.below(5) as u32;
    match stream.below(4) {
        0 => setup.app = "indexer",
        1 => (setup.app, setup.args) = ("grep", vec![Bytes(b"sea".to_vec())]),
        2 => {
            let lines = setup.files.iter().flat_map(|(_, content)| content.split(|byte| *byte == b'\n'));
            let sample = lines.step_by(3).map(<[u8]>::to_vec).collect();
            (setup.app, setup.args) = ("sort", boundaries(sample, setup.reduces));
        }
        _ => {}
    }
    // Splits may be shorter than a line, and the memory smaller than a pair.
    setup.split = stream.log_uniform(10.0, 500.0) as u64;
    setup.memory = stream.log_uniform(50.0, 1e5) as usize;
    setup.chunk = stream.log_uniform(40.0, 4096.0) as usize;
    setup.fan_in = 2 + stream.below(20) as usize;
    setup.checkpoint = stream.below(2) == 0;
    setup.policy.dead_after = Duration::from_millis(500 + stream.below(10_000));
    setup.policy.ping_every = setup.policy.dead_after / 5;
    setup.policy.backups = (stream.below(4) > 0).then(|| Backups {
        least: Duration::from_millis(stream.below(2000)),
        percent_of_mean: 100 + stream.below(200) as u32,
    });
    // During the storm, disks fail more often than the default limit allows.
    setup.policy.max_failures = 1000;
    setup.costs = between(1, stream.log_uniform(2.0, 2000.0) as u64);
    setup
}

async fn run(stage: Stage) {
    let setup = draw(&stage);
    let checkpoint = setup.checkpoint;
    let cluster = Cluster::new(&stage, setup);
    let mut strikes = cluster.workers.clone();
    strikes.push(cluster.store);
    if checkpoint {
        strikes.push(cluster.coordinator);
    }
    let weather = Weather::lasting(Duration::from_millis(600), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .clocks()
        .crashes()
        .power_losses()
        .crash_points()
        .disks()
        .max_down(2);
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather, &strikes, Duration::from_secs(240)).await;
}
