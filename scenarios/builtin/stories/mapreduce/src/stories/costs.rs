//! What a job costs while nothing fails: attempts, messages, time and space. Repeated work makes no output wrong.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Sizes, idle_traffic};
use stormglass_mapreduce::spec::Counts;
use stormglass_sim::net::{Fate, Rule};

use super::checks::is_map_output;
use super::cluster::Cluster;
use super::setup::{Setup, between};

/// The longest time that a task is delayed, in milliseconds.
const TASK: u64 = 100;

/// The largest size of what surrounds the data in a message.
pub(super) const HEADERS: usize = 100;

pub(super) fn story() -> Story {
    Story::new(
        "mapreduce/costs",
        "While nothing fails, each task is executed once, and nothing is left behind",
        run,
    )
    .requires_fair_schedule()
}

pub(super) fn combined() -> Story {
    Story::new(
        "mapreduce/combined",
        "A map task combines the counts of equal words before it sends them",
        combine,
    )
    .requires_fair_schedule()
}

pub(super) fn limits() -> Story {
    Story::new(
        "mapreduce/limits",
        "Workers with little memory keep the limits on messages, and leave only map outputs on their disks",
        limit,
    )
    .requires_fair_schedule()
    .sometimes("mapreduce: a reducer merged runs on disk")
}

pub(super) fn losses() -> Story {
    Story::new("mapreduce/losses", "A lost message delays a job only for a moment, and repeats no task", lose)
        .requires_fair_schedule()
}

async fn combine(stage: Stage) {
    let mut setup = Setup::new(&stage, 1);
    setup.files = vec![("in/0.txt".to_owned(), b"sea and sail\n".repeat(1000))];
    (setup.workers, setup.reduces) = (2, 4);
    Cluster::new(&stage, setup).finish(Duration::from_secs(20)).await;
    let fetched = stage.world().counters().kinds.get("Fetch reply").map_or(0, |tally| tally.bytes);
    stage.claim(fetched <= 1000, "equal words are sent once", || {
        format!("the counts of three words took {fetched} bytes")
    });
}

/// The memory is much smaller than the input.
async fn limit(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("limits"));
    let sizes = Sizes::observe(world);
    let mut setup = Setup::new(&stage, 4);
    setup.files.iter_mut().for_each(|(_, content)| *content = content.repeat(5));
    (setup.workers, setup.reduces) = (2, 1 + draw.below(3) as u32);
    (setup.memory, setup.chunk) = (100 + draw.below(400) as usize, 50 + draw.below(200) as usize);
    setup.fan_in = 2 + draw.below(3) as usize;
    let chunk = setup.chunk;
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(Duration::from_secs(60)).await;
    for kind in ["Fetch reply", "ReadInput reply", "WriteOutput"] {
        sizes.check(&stage, kind, chunk + HEADERS);
    }
    cluster.has_only_map_outputs();
}

/// One message of a job is lost, or arrives twice.
async fn lose(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("losses"));
    const KINDS: [&str; 8] =
        ["Join", "Ask", "Done", "Locate", "Fetch", "ReadInput", "WriteOutput", "CommitOutput"];
    let kind = KINDS[draw.below(KINDS.len() as u64) as usize];
    let fate = if draw.below(4) == 0 { Fate::Duplicate(1) } else { Fate::Drop };
    let end = if draw.below(2) == 0 { "" } else { " reply" };
    let mut setup = sizes(&stage);
    setup.policy.backups = None;
    let tasks = (setup.job().splits.len() as u64, u64::from(setup.reduces));
    let usual = longest(&setup);
    if stage.fault_enabled("message") {
        world.rule(Rule::new(fate).kind(format!("{kind}{end}")).nth(1 + draw.below(3)));
    }
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(Duration::from_secs(60)).await;
    // A timeout of two seconds, and pauses.
    let (took, most) = (world.now(), usual + Duration::from_millis(2500));
    stage.claim(took <= most, "a lost message delays a job only for a moment", || {
        format!("after {fate:?} of a {kind}{end} the job took {took:?}, and at most {most:?} is expected")
    });
    let Counts { assigned, buried, failed, .. } = cluster.counts();
    let expected = (tasks.0 + tasks.1, 0, 0);
    stage.claim((assigned, buried, failed) == expected, "a lost message repeats no task", || {
        format!(
            "after {fate:?} of a {kind}{end}, {} tasks had {assigned} attempts; {failed} failed, {buried} workers were declared dead",
            expected.0
        )
    });
}

/// Draws a small job, and the number of workers.
fn sizes(stage: &Stage) -> Setup {
    let draw = stage.world().stream("sizes");
    let mut setup = Setup::new(stage, 1 + draw.below(6) as usize);
    setup.app = ["wc", "indexer"][draw.below(2) as usize];
    setup.workers = 1 + draw.below(4) as usize;
    setup.reduces = 1 + draw.below(5) as u32;
    setup.split = 40 + draw.below(200);
    setup.checkpoint = draw.below(2) == 0;
    setup.costs = between(TASK / 2, TASK);
    setup
}

/// Returns the longest duration of a job while nothing fails. Each worker executes one task at a time, and asks for the next
/// after a pause if there is none.
fn longest(setup: &Setup) -> Duration {
    let (workers, reduces) = (setup.workers as u64, u64::from(setup.reduces));
    let rounds = (setup.job().splits.len() as u64).div_ceil(workers) + reduces.div_ceil(workers);
    Duration::from_millis(rounds * (TASK + 100) + 500)
}

async fn run(stage: Stage) {
    let (world, setup) = (stage.world(), sizes(&stage));
    let (workers, reduces) = (setup.workers as u64, u64::from(setup.reduces));
    let maps = setup.job().splits.len() as u64;
    let outputs: usize = setup.expected().unwrap_or_default().output.values().map(Vec::len).sum();
    let most = longest(&setup);
    let cluster = Cluster::new(&stage, setup);
    let (inputs, written) = (world.disk(cluster.store, |disk| disk.used()), cluster.observe_files());

    cluster.finish(Duration::from_secs(60)).await;
    let took = world.now();
    stage.claim(took <= most, "the workers are never idle for long", || {
        format!("{maps} maps and {reduces} reduces took {took:?}")
    });
    let Counts { assigned, buried, failed, .. } = cluster.counts();
    stage.claim((assigned, buried, failed) == (maps + reduces, 0, 0), "each task is executed once", || {
        format!(
            "{} tasks had {assigned} attempts; {failed} failed, {buried} workers were declared dead",
            maps + reduces
        )
    });
    let kinds = world.counters().kinds;
    let sent = |kind: &str| kinds.get(kind).map_or(0, |tally| tally.messages);
    // Two workers have a copy of each input.
    let reads = if workers <= 2 { 0 } else { u64::MAX };
    let expected = [
        ("Join", workers),
        ("Done", maps + reduces),
        ("Locate", reduces),
        ("Fetch", reduces * workers),
        ("ReadInput", reads),
        ("CommitOutput", reduces),
    ];
    for (kind, most) in expected {
        stage.claim(sent(kind) <= most, "no request is repeated", || {
            format!("{} requests were a {kind}; {most} are needed for {maps} maps, {reduces} reduces and {workers} workers", sent(kind))
        });
    }

    let everyone_left = || cluster.seen.left.borrow().len() as u64 == workers && cluster.seen.over.get();
    let waits = || format!("{} of {workers} workers have ended", cluster.seen.left.borrow().len());
    stage
        .converges(
            Duration::from_secs(1),
            "workers and coordinator end soon after their job",
            everyone_left,
            waits,
        )
        .await;
    cluster.has_only_map_outputs();
    stage.claim(
        written.borrow().iter().all(|name| is_map_output(name)),
        "a job that fits into memory writes only its map outputs",
        || format!("workers have written {:?}", written.borrow()),
    );
    let idle = idle_traffic(&stage, Duration::ZERO, Duration::from_secs(20)).await;
    stage.claim(idle.messages == 0, "nothing is sent after the end of a job", || format!("{idle:?}"));
    let used = world.disk(cluster.store, |disk| disk.used());
    stage.claim(
        used == inputs + outputs as u64,
        "the store has the inputs and outputs, and nothing else",
        || format!("it has {used} bytes, for inputs of {inputs} and outputs of {outputs} bytes"),
    );
}
