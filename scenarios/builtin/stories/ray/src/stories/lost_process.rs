//! One process of a program fails: its driver or a worker.

use std::time::Duration;

use futures::future::join;
use stormglass_harness::{Stage, Story};
use stormglass_kit::start_server;
use stormglass_ray::driver::Driver;
use stormglass_ray::programs::{self, Program};
use stormglass_ray::worker::{Config, ServerError};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, keep};

/// The time for which a request occupies a worker.
const WORK: Duration = Duration::from_millis(5);

pub(super) fn story() -> Story {
    Story::new(
        "ray/lost_process",
        "Workers soon free the state of a failed driver, and a failed worker is soon replaced",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("failure"));
    let cluster = Cluster::with(&stage, 3, 2, WORK, programs::functions());
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let driver = start_server(world, "driver", cluster.config("driver"), drive);
    sleep(Duration::from_millis(500 + stream.below(500))).await;
    world.crash(driver);
    cluster.free_all("workers keep nothing for a failed driver", Duration::from_secs(5)).await;

    let (work, config) = (stage.clone(), cluster.config("measured"));
    let failed = cluster.workers[stream.below(3) as usize];
    cluster.drivers.start_named("measured", async move |_| {
        let Ok(mut driver) = Driver::new(config).await else { return };
        let program = Program { height: 4, seed: 1 };
        let mut measure = async || {
            let (start, before) = (world.now(), world.counters().total().messages);
            _ = driver.run(program).await;
            (world.now() - start, world.counters().total().messages - before)
        };
        let usual = measure().await;
        // Half of the messages are requests, and four processes share them. Some are answered after the end.
        let least = WORK * usual.1 as u32 / 2 / 4 / 2;
        work.claim(usual.0 >= least, "a process handles one request at a time", || {
            format!("a program with {} messages took {:?}, and at least {least:?} are expected", usual.1, usual.0)
        });
        let failure = async {
            sleep(usual.0 * stream.below(100) as u32 / 100).await;
            world.crash(failed);
            sleep(Duration::from_millis(stream.below(2000))).await;
            world.restart(failed);
        };
        let (found, ()) = join(measure(), failure).await;
        let (time, messages) = (2 * usual.0 + Duration::from_secs(2), 3 * usual.1 + 500);
        work.claim(found.0 <= time && found.1 <= messages, "a failed worker is soon replaced", || {
            format!("a program took {usual:?} without a failure, and {found:?} with one; at most {time:?}, {messages} are expected")
        });
        keep(driver);
    });
    cluster.finish().await;
}

/// Runs a program that takes longer than the driver lives.
async fn drive(config: Config) -> Result<(), ServerError> {
    Driver::new(config).await?.run(Program { height: 6, seed: 1 }).await.map(drop)
}
