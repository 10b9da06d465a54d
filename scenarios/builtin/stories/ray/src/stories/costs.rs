//! What tasks cost while nothing fails.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_ray::driver::Driver;
use stormglass_ray::programs::Program;

use super::cluster::{Cluster, keep};

pub(super) fn costs() -> Story {
    Story::new("ray/costs", "Each task is executed once, and idle workers send only heartbeats", run_costs)
        .requires_fair_schedule()
}

/// A program whose tasks are all executed at once.
async fn run_costs(stage: Stage) {
    let cluster = Cluster::new(&stage, 1, 100);
    let (work, config) = (stage.clone(), cluster.config("measured"));
    cluster.drivers.start_named("measured", async move |_| {
        let Ok(mut driver) = Driver::new(config).await else { return };
        // Computed by another program.
        for (seed, length, start) in [(2, 32, [0x25, 0x9e, 0xbc, 0x6b]), (1, 2048, [0xe7, 0x30, 0x7d, 0xb8])]
        {
            let result = driver.run(Program { height: 2, seed }).await.unwrap_or_default();
            work.claim(
                result.len() == length && result.starts_with(&start),
                "a result is what it was",
                || format!("with seed {seed} it is {result:?}"),
            );
        }
        let program = Program { height: 2, seed: 1 };
        // A task for the references to both children, two to join them, and four for each child, which has two itself.
        stored_costs!(&work).operation("a program", 10, async |_| _ = driver.run(program).await).await;
        keep(driver);
    });
    cluster.finish().await;
    check_rest(&stage, 2).await;
}

/// Checks what so many workers and drivers send while there is no program.
async fn check_rest(stage: &Stage, workers: u64) {
    // A heartbeat and its reply, five times a second.
    let costs = stored_costs!(stage).setup(format_args!("{workers} processes"));
    costs.idle("workers at rest only send heartbeats", Duration::from_secs(2), Duration::from_secs(10)).await;
}

pub(super) fn spread() -> Story {
    Story::new("ray/spread", "Workers share the tasks, also while the control store is away", run_spread)
        .requires_fair_schedule()
}

async fn run_spread(stage: Stage) {
    let (world, workers) = (stage.world(), 3);
    let cluster = Cluster::new(&stage, workers, 1);
    let (control, config) = (cluster.control, cluster.config("c0"));
    cluster.drivers.start(async move |handle| {
        let Ok(mut driver) = Driver::new(config).await else { return };
        for seed in 0..10 {
            if seed == 5 {
                // It has told all processes of each other.
                world.crash(control);
            }
            let program = Program { height: 4, seed };
            _ = handle.perform(format!("{program:?}"), driver.run(program)).await;
        }
        world.restart(control);
        keep(driver);
    });
    cluster.finish().await;
    let counters = world.counters();
    let sent = |kind: &str| counters.kinds.get(kind).map_or(0, |tally| tally.messages);
    let (executed, finished) = (sent("Execute"), sent("Finish"));
    // A worker that has enough to do refuses a task.
    let is_shared = finished < executed && executed <= 8 * finished;
    stage.claim(is_shared, "busy workers refuse tasks, and get each task once", || {
        format!("{executed} tasks were sent to workers, and {finished} results came back")
    });
    let received: Vec<u64> =
        (0..workers).map(|worker| counters.to(&format!("worker{worker}")).messages).collect();
    let total: u64 = received.iter().sum();
    // By chance, one gets less than a sixth in one of a thousand runs.
    stage.claim(received.iter().all(|count| *count > total / 9), "workers share the tasks", || {
        format!("they received {received:?} messages")
    });
    check_rest(&stage, workers + 1).await;
}
