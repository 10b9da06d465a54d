//! The seed that a test prints is the same run in the commands of its program.

use std::time::Duration;

use serde_json::Value;
use stormglass::sim::time::sleep;
use stormglass::{Stage, story};

use super::run;

/// Fails with a message that shows how the schedule has delayed its timers.
async fn tell_time(stage: Stage) {
    let sleeper = async || {
        for _ in 0..20 {
            sleep(Duration::from_micros(10)).await;
        }
    };
    stage.client("other", sleeper());
    sleeper().await;
    stage.claim(false, "it is early", || format!("the time is {:?}", stage.world().now()));
}

#[story(from = 3, native = true, shrink = "1ms")]
#[ignore = "part of other tests"]
async fn by_default(stage: Stage) {
    tell_time(stage).await;
}

#[story(from = 3, native = true, shrink = "1ms", schedule = "portfolio")]
#[ignore = "part of other tests"]
async fn by_portfolio(stage: Stage) {
    tell_time(stage).await;
}

#[story(from = 3, native = true, shrink = "1ms", schedule = "pctcp3")]
#[ignore = "part of other tests"]
async fn by_name(stage: Stage) {
    tell_time(stage).await;
}

#[test]
fn commands_repeat_the_seed_of_a_test() {
    for name in ["by_default", "by_portfolio", "by_name"] {
        let folder = tempfile::tempdir().unwrap();
        let test = run(folder.path(), &["--ignored", &format!("seeds::{name}")]).has(101, &["seed 3:"]);
        let kept = std::fs::read(folder.path().join(test.after("kept:").split(',').next().unwrap())).unwrap();
        let kept: Value = serde_json::from_slice(&kept).unwrap();
        for line in [
            format!("stormglass run story/seeds/{name} --seed 3 --json"),
            format!("stormglass replay story/seeds/{name}:3 --json"),
            format!("stormglass fuzz story/seeds/{name} --from 3 --seeds 1 --json -"),
        ] {
            run(folder.path(), &Vec::from_iter(line.split(' ')))
                .has(1, &[kept["expected"]["digest"].as_str().unwrap()]);
        }
    }
}
