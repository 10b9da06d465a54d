//! Outside of the assumptions: a client asks only from time to time whether its copies are current, and not whenever it opens a file.
//! It reads old contents in every run.

use std::time::Duration;

use stormglass_dfs::client::{Caching, Client};
use stormglass_dfs::message::Action;
use stormglass_dfs::spec::{self, Budget};
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "dfs/old_copies",
        "A client that revalidates its cache periodically reads stale data for at most one period",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::without_history(&stage));
    let time = Duration::from_millis(500 + world.stream("time").below(2000));
    let mut client = cluster.client(Caching::AsksAfter(time), None);
    let mut writer = cluster.client(Caching::Asks, None);
    _ = writer.write("f", "old").await;
    let asked = world.now();
    check(&stage, &client, "old").await;
    _ = writer.write("f", "new").await;
    check(&stage, &client, "old").await;
    let verdict = spec::linearizable(&cluster.probe, Budget::default());
    stage.claim(verdict.is_violation(), "the history is not linearizable", || format!("{verdict:?}"));
    sleep((asked + time).saturating_sub(world.now()) + Duration::from_millis(50)).await;
    check(&stage, &client, "new").await;

    // The copy is right once more, and the client need not ask for the same time.
    sleep(time + Duration::from_millis(50)).await;
    let questions = || world.counters().kinds.get("GetAttributes").map_or(0, |tally| tally.messages);
    let before = questions();
    for _ in 0..5 {
        check(&stage, &client, "new").await;
    }
    let asked = questions() - before;
    stage.claim(asked == 1, "a client asks once in a while", || format!("it has asked {asked} times"));

    // It sees its own changes at once.
    _ = client.write("f", "own").await;
    check(&stage, &client, "own").await;
    _ = client.read("g").await;
    _ = client.change("f", Action::Rename("g".to_owned())).await;
    let found = (client.read("f").await, client.read("g").await);
    stage.claim(found == (Ok(None), Ok(Some("own".to_owned()))), "a client sees its own changes", || {
        format!("after it has renamed a file, it finds {found:?}")
    });
}

async fn check(stage: &Stage, client: &Client, expected: &str) {
    let found = client.read("f").await;
    stage.claim(found == Ok(Some(expected.to_owned())), "a copy is used for its time", || {
        format!("the client found {found:?} instead of {expected:?}")
    });
}
