//! An auto-admin has failed in the middle of a split, and no other one runs: for a part of the keys no group is responsible, or
//! no router knows it. Here the first steps are done by hand.

use std::time::Duration;

use stormglass_dynamodb::message::{BeginSplit, Command, Effect};
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::by_hand::{ask, execute, sent};
use super::client::Client;
use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/unfinished_split",
        "Routers complete a split whose auto-admin has failed, after any of its steps, before clients wait long",
        run,
    )
    .requires_fair_schedule()
}

/// The number of clients that wait for a key which no group serves.
const WAITING: u64 = 10;

async fn run(stage: Stage) {
    let (world, plan) = (stage.world(), Plan { spare: 2, ..Plan::small() });
    let cluster = Cluster::new(&stage, &plan);
    world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    for name in ["first", "second"] {
        cluster.client_named(name, async |mut client| {
            // Leaders are elected, and both routers read the partition map.
            sleep(Duration::from_secs(1)).await;
            for key in ["b", "d"] {
                let write = client.append(key);
                client.write(write).await;
            }
            client.transact_get(&KEYS).await;
        });
    }
    stage.clients_finish(Duration::from_secs(10)).await;
    for split in [Unfinished { at: "b", source: 0, target: 2 }, Unfinished { at: "d", source: 1, target: 3 }]
    {
        let steps = 1 + world.stream("steps").below(3) as usize;
        cluster.client_named(&format!("auto-admin {}", split.at), move |client| split.begin(client, steps));
        stage.clients_finish(Duration::from_secs(10)).await;
        read_all(&cluster, split).await;
        cluster.client_named(&format!("witness {}", split.at), async move |client| {
            let moved = execute(&split.server(split.source), Command::Split(split.at.to_owned())).await;
            let is_forgotten = moved == Some(Ok(Effect::Moved(None)));
            client
                .handle
                .stage()
                .claim(is_forgotten, "the old group forgets what it has split off", || format!("{moved:?}"));
        });
        stage.clients_finish(Duration::from_secs(10)).await;
    }
    cluster.finish(&KEYS).await;
}

/// Many clients read the first key that was split off.
async fn read_all(cluster: &Cluster, split: Unfinished) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    // A partition may need more time than other messages.
    let is_large = world.stream("large").below(4) == 0;
    let slow = Rule::new(Fate::Delay(millis(if is_large { 300 } else { 0 })));
    let slow = world.rule(slow.matching(|message| message.kind == "Execute"));
    let (kinds, start) = (["GetItem", "GetMap", "Execute"], world.now());
    let before = sent(world, kinds);
    for number in 0..WAITING {
        cluster.client_named(&format!("reader {}{number}", split.at), async move |mut client| {
            client.get(split.at, true).await;
        });
    }
    stage.clients_finish(Duration::from_secs(10)).await;
    let (after, took) = (sent(world, kinds), world.now() - start);
    let [reads, maps, commands] = [0, 1, 2].map(|kind| after[kind] - before[kind]);
    world.remove_rule(slow);
    // A router waits for some 200 ms before it carries out the three steps, once for all requests. They need not read the map one
    // by one either, except at first: that would be five times or more for each.
    let is_cheap = reads <= 2 * WAITING && maps <= 4 * WAITING && commands <= 6 && took <= millis(700);
    stage.claim(is_large || is_cheap, "clients hardly notice the split", || {
        format!("{reads} reads took {took:?}, {maps} reads of the partition map and {commands} commands")
    });
}

/// A split that an auto-admin has begun.
#[derive(Clone, Copy)]
struct Unfinished {
    at: &'static str,
    source: u32,
    target: u32,
}

impl Unfinished {
    fn server(self, group: u32) -> String {
        format!("storage{group}-1:7000")
    }

    /// Does the first steps.
    async fn begin(self, client: Client, steps: usize) {
        let (at, source) = (self.at.to_owned(), self.server(self.source));
        let split = ask("metadata1:7000", BeginSplit(at.clone())).await.flatten();
        let moved = execute(&source, Command::Split(at.clone())).await;
        let Some(Ok(Effect::Moved(Some(partition)))) = moved else {
            return client.handle.stage().fail("a split begins", format!("{split:?}, {moved:?}"));
        };
        if steps > 1 {
            execute(&self.server(self.target), Command::Install(partition)).await;
        }
        if steps > 2 {
            execute(&source, Command::Forget(at)).await;
        }
    }
}
