//! What readers do while another user has announced a change and not signed it.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;
use stormglass_sundr::client::Client;
use stormglass_sundr::message::{File, Principal};

use super::cluster::{Cluster, TALKS};

pub(super) fn story() -> Story {
    Story::new(
        "sundr/waiting",
        "A reader that waits for another user's write polls rarely, and gets the file soon after the write",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::with_rest(&stage, 2, TALKS, 5000));
    let file = File { owner: Principal::User(2), name: "notes".to_owned() };
    let (writer, reader, written) = (cluster.config(2), cluster.config(3), file.clone());
    let ends = world.rule(Rule::new(Fate::Drop).kind("Commit"));
    stage.client("writer", async move {
        let Ok(mut client) = Client::open(writer).await else { return };
        _ = client.modify(&written, b"new").await;
    });
    sleep(Duration::from_secs(1)).await;
    let work = stage.clone();
    stage.client("reader", async move {
        let Ok(mut client) = Client::open(reader).await else { return };
        let found = client.fetch(&file).await;
        work.claim(found == Ok(Some(b"new".to_vec())), "a reader waits for the change", || {
            format!("{found:?}")
        });
    });
    let asked = || world.counters().kinds.get("Update").map_or(0, |tally| tally.messages);
    let before = asked();
    sleep(Duration::from_secs(10)).await;
    // The pauses double from 20 ms to a second.
    let expected = 12..=25;
    stage.claim(expected.contains(&(asked() - before)), "a reader that waits asks seldom", || {
        format!("it asked {} times in 10 s; expected: {expected:?}", asked() - before)
    });
    world.remove_rule(ends);
    // The writer repeats the end after a second, and the reader asks a second later.
    stage.clients_finish(Duration::from_secs(3)).await;
}
