//! Requests of a worker are lost, or their replies. It repeats them, and nothing is done twice or left undone.

use stormglass_mapreduce::message::Located;
use stormglass_mapreduce::worker::Config;
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::expect;
use super::fake_coordinator::FakeCoordinator;
use super::heartbeats::ROUND;

/// A reducer gets two parts only after an outage. Then one of their map tasks is repeated, and the last is completed.
pub(super) async fn lose_messages(coordinator: &FakeCoordinator, config: &Config) {
    let (world, mut outputs) = (coordinator.world, Vec::new());
    for kind in ["Join reply", "ReadInput", "WriteOutput reply", "CommitOutput"] {
        world.rule(Rule::new(Fate::Drop).kind(kind).nth(1));
    }
    coordinator.begin(config, "copy", 1).await;
    for (map, content) in [(0, "oar\n"), (1, "sail\n"), (0, "oar\n"), (2, "sea\n")] {
        outputs.push(coordinator.map(map, content.as_bytes()).await);
    }
    let rule = world.rule(Rule::new(Fate::Drop).kind("Fetch"));
    coordinator.assign_reduce(0, &outputs[..2], 3);
    for expected in [&outputs[..2], &[]] {
        sleep(config.reply + ROUND).await;
        let mut lost = coordinator.heard(|heard| heard.lost.clone());
        lost.sort_unstable();
        expect(&coordinator.stage, "a reducer reports the outputs that it cannot fetch", &*lost, expected);
        world.remove_rule(rule);
    }
    if let Some(Located::Here { places, .. }) = &mut coordinator.orders().located {
        places[0].maps = outputs[1..].to_vec();
    }
    coordinator.completion().await;
    coordinator.expect_output(b"oar\nsail\nsea\n");
    let joins = coordinator.heard(|heard| heard.joins.clone());
    expect(&coordinator.stage, "a worker repeats its Join under the same id", joins.last(), joins.first());
}
