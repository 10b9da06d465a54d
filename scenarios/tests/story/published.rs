//! Invariants over the values that processes publish.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass::sim::time::sleep;
use stormglass::{Published, Stage, story};
use stormglass_harness::internal::RemarkKind;

use super::{Ran, run};

const SECOND: Duration = Duration::from_secs(1);

fn test(name: &str) -> Ran {
    run(tempfile::tempdir().unwrap().path(), &["--ignored", &format!("published::{name}")])
}

fn one_leader(stage: &Stage) -> Published<&'static str> {
    stage.without_faults();
    stage.always("at most one node leads", |roles: &BTreeMap<&str, &&str>| {
        let leaders = roles.values().filter(|role| ***role == "leader").count();
        if leaders <= 1 { Ok(()) } else { Err(format!("{leaders} lead")) }
    })
}

/// `n1` leads in its first start, and `n2` after two seconds.
async fn take_over(stage: Stage, crashes: bool, restarts: bool) {
    let (world, roles) = (stage.world(), one_leader(&stage));
    let [first, _] = [("n1", 0), ("n2", 2)].map(|(name, seconds)| {
        let roles = roles.clone();
        let node = world.process(name, move || {
            if std::fs::File::create_new("started").is_ok() {
                std::thread::sleep(seconds * SECOND);
                roles.set("leader");
            }
            std::thread::sleep(10 * SECOND);
        });
        stage.allow_exits(node);
        node
    });
    sleep(SECOND).await;
    if crashes {
        world.crash(first);
    }
    if restarts {
        world.restart(first);
    }
    sleep(2 * SECOND).await;
}

#[story(seeds = 8)]
async fn a_value_goes_with_its_start(stage: Stage) {
    let restarts = stage.setting("restarts", [false, true]);
    take_over(stage, true, restarts).await;
}

#[story]
#[ignore = "another test runs it"]
async fn has_two_leaders(stage: Stage) {
    take_over(stage, false, false).await;
}

#[story(seeds = 4)]
#[ignore = "another test runs it"]
async fn publishes_nothing(stage: Stage) {
    one_leader(&stage);
}

#[story(seeds = 2)]
#[ignore = "another test runs it"]
async fn watches_a_process(stage: Stage) {
    stage.without_faults();
    stage.watch(|| Ok(()));
    stage.world().wait(stage.world().process("n1", || ())).await;
    stage.claim(true, "it ends", String::new);
}

#[test]
fn a_violation_shows_the_values() {
    test("has_two_leaders")
        .has(101, &["at most one node leads: 2 lead, when n1 has \"leader\", n2 has \"leader\""]);
}

#[test]
fn an_invariant_without_values_is_undecided() {
    test("publishes_nothing").has(101, &["UNDECIDED", "at most one node leads"]);
}

#[test]
fn a_watch_says_what_it_cannot_see() {
    RemarkKind::WatchMissesStatics.assert_in(&test("watches_a_process").has(0, &[]).text);
}
