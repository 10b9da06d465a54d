//! Tests that a story waits for its clients without polling, and as long as polling would.

use std::time::Duration;

use serde_json::Value;
use stormglass::sim::time::sleep;
use stormglass::{Stage, sim, story};

use super::run;

const MILLI: Duration = Duration::from_millis(1);
const MINUTE: Duration = Duration::from_secs(60);

#[story(seeds = 2, schedule = "random")]
async fn the_wait_ends_at_the_next_poll(stage: Stage) {
    stage.client("early", sleep(777 * MILLI));
    stage.client("late", sleep(20_123 * MILLI));
    stage.clients_finish(MINUTE).await;
    assert_eq!(stage.world().now(), 20_130 * MILLI);
}

#[story(seeds = 2, schedule = "random")]
async fn a_crash_of_the_client_ends_the_wait(stage: Stage) {
    let world = stage.world();
    let client = stage.client("client", sleep(MINUTE));
    drop(sim::task::spawn(async move {
        sleep(1234 * MILLI).await;
        world.crash(client);
    }));
    stage.clients_finish(MINUTE).await;
    stage.claim(world.now() == 1240 * MILLI, "the wait ends at once", || format!("{:?}", world.now()));
}

#[test]
fn a_long_wait_takes_few_events() {
    let folder = tempfile::tempdir().unwrap();
    let words = ["stormglass", "run", "story/waiting/the_wait_ends_at_the_next_poll", "--seed=1", "--json"];
    let result: Value = serde_json::from_str(&run(folder.path(), &words).has(0, &[]).stdout).unwrap();
    assert!(result["events"].as_u64().unwrap() < 200, "{result}");
}
