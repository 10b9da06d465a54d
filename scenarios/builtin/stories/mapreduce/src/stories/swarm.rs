//! The main story of MapReduce. Each seed draws a job, the settings of the cluster, and trouble that the harness cannot
//! know of: an earlier job, an incomplete input, a file that a user removes or changes, and a machine that stays bad after the storm.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_mapreduce::app::boundaries;
use stormglass_mapreduce::message::Bytes;
use stormglass_mapreduce::protocol::Backups;
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::accidents::Accident;
use super::cluster::Cluster;
use super::setup::{Setup, between, with_straggler};
use super::zombie_reducer::signed;

const HOUR: Duration = Duration::from_secs(3600);

/// What happens to the first worker, and lasts for the whole run.
#[derive(Clone, Copy, Debug, PartialEq)]
enum FirstWorker {
    Works,
    Dies,
    /// Its death is reported, and only that tells the coordinator in time.
    IsKilled,
    /// Its tasks take an hour.
    Straggles,
    /// A firewall separates it from the second worker.
    IsCutOff,
}

pub(super) fn story() -> Story {
    let claim = "The output is that of a sequential run, despite faults of network, machines and disks";
    Story::new("mapreduce/swarm", claim, swarm)
        .sometimes("a task got a backup")
        .sometimes("a completed map became void")
        .sometimes("the coordinator restarted")
        .sometimes("a lost output was written again")
        .sometimes("a changed input stopped the job")
        .sometimes("mapreduce: a map spilled more than once")
        .sometimes("mapreduce: a reducer held more than its memory")
        .sometimes("mapreduce: a reducer merged runs on disk")
        .sometimes("mapreduce: a map reads its input from its own disk")
}

async fn swarm(stage: Stage) {
    use FirstWorker::*;
    // A batch job has no clients whose load could vary.
    for (condition, value) in [("load", "steady"), ("cancellation", "off"), ("time-scale", "1")] {
        stage.condition(condition, value);
    }
    let first = stage.setting("first worker", [Works, Works, Works, Dies, IsKilled, Straggles, IsCutOff]);
    let mut setup = draw_cluster(&stage, draw_job(&stage), first);
    let (has_checkpoint, has_earlier_job) = (setup.checkpoint, setup.before.is_some());
    let incomplete = setup.files[..stage.setting("incomplete inputs", [0, 0, 0, 1])].to_vec();
    // One change of files is enough, and restoring an input would undo another.
    let accident = draw_accident(&stage).filter(|_| incomplete.is_empty());
    setup.has_versions = accident == Some(Accident::Input);
    let input = setup.files[setup.files.len() - 1].clone();
    let (world, cluster) = (stage.world(), Cluster::new(&stage, setup));
    // The storm begins at any time of the job.
    sleep(Duration::from_millis(world.stream("trouble").log_uniform(1.0, 2000.0) as u64)).await;
    if has_earlier_job {
        cluster.begin_main_job();
    }
    let (bad, others) = cluster.workers.split_at(usize::from(matches!(first, Dies | IsKilled)));
    bad.iter().for_each(|worker| world.crash(*worker));
    match first {
        IsKilled => cluster.report_death(0),
        IsCutOff => _ = world.rule(Rule::new(Fate::Drop).from(others[0]).to(others[1])),
        _ => {}
    }
    incomplete.iter().for_each(|(path, content)| cluster.truncate(path, content.len() as u64 / 2));
    accident.iter().for_each(|accident| cluster.cause(*accident, &input));
    // A coordinator without a checkpoint must not crash.
    let nodes = [others, &[cluster.store, cluster.coordinator]].concat();
    let (servers, spared) = nodes.split_at(nodes.len() - usize::from(!has_checkpoint));
    stage.storm(Weather::default().clocks().max_down(2), servers, spared).await;
    cluster.restore(&incomplete);
    cluster.finish(Duration::from_secs(240)).await;
}

fn draw_accident(stage: &Stage) -> Option<Accident> {
    use Accident::*;
    // Inputs change least often, because a job that stops has no output to check.
    let happens = stage.setting("has an accident", [false, false, true]);
    happens.then(|| stage.setting("accident", [Output, Output, MapOutput, MapOutput, Input]))
}

fn draw_job(stage: &Stage) -> Setup {
    let mut setup = Setup::new(stage, stage.setting("files", [1, 3, 6]));
    setup.reduces = stage.setting("reduce tasks", [1, 2, 5]);
    setup.before = stage.setting("earlier job", [None, None, Some("indexer")]);
    match stage.setting("application", ["wc", "indexer", "grep", "sort", "signed", "signed"]) {
        "grep" => (setup.app, setup.args) = ("grep", vec![Bytes(b"sea".to_vec())]),
        "sort" => {
            let lines = setup.files.iter().flat_map(|(_, content)| content.split(|byte| *byte == b'\n'));
            (setup.app, setup.args) =
                ("sort", boundaries(lines.step_by(3).map(<[u8]>::to_vec).collect(), setup.reduces));
        }
        // Each attempt of this application has another output.
        "signed" => (setup.find, setup.expects) = (signed, false),
        app => setup.app = app,
    }
    setup
}

fn draw_cluster(stage: &Stage, mut setup: Setup, first: FirstWorker) -> Setup {
    setup.workers = stage.setting("workers", [2, 3, 4]);
    // Splits may be shorter than a line, and the memory smaller than a pair.
    setup.split = stage.setting("split", [500, 100, 20]);
    setup.memory = stage.setting("memory", [100_000, 1000, 50]);
    setup.chunk = stage.setting("chunk", [4096, 100, 24]);
    setup.fan_in = stage.setting("fan-in", [20, 2]);
    setup.checkpoint = stage.setting("checkpoint", [false, true]);
    setup.costs = between(1, stage.setting("longest task in ms", [20, 300, 2000]));
    let dead_after = stage.setting("dead after", [10_000, 2000, 600, 180].map(Duration::from_millis));
    let backups =
        |millis, percent_of_mean| Some(Backups { least: Duration::from_millis(millis), percent_of_mean });
    setup.policy.backups = stage.setting("backups", [None, backups(2000, 150), backups(0, 10)]);
    setup.policy.dead_after = if first == FirstWorker::IsKilled { HOUR } else { dead_after };
    setup.policy.ping_every = dead_after / 5;
    // During the storm, attempts fail more often than the default limit allows.
    setup.policy.max_failures = u32::MAX;
    if first == FirstWorker::Straggles {
        setup.policy.backups.get_or_insert_default();
        setup.costs = with_straggler(setup.costs, HOUR);
    }
    setup
}
