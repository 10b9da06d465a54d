//! Stories of snapshots and logical time.

mod bank;

use std::time::Duration;

use bank::Bank;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::values::start_clocks;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_snapshots::spec::Ghost;

const MILLI: Duration = Duration::from_millis(1);

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "snapshots/money",
            "Each snapshot counts all money exactly once, including money in flight, despite network faults",
            money,
        )
        .sometimes("a cut that no instant saw"),
        Story::new(
            "snapshots/notices",
            "Every branch shows all posts, in causal order: no answer before its question",
            notices,
        ),
        Story::new(
            "snapshots/clocks",
            "Hybrid logical clocks respect causality although the physical clocks are wrong",
            clocks,
        ),
        Story::new("snapshots/costs", "A snapshot takes one marker for each channel, and little time", costs)
            .requires_fair_schedule(),
    ]
}

async fn money(stage: Stage) {
    let stream = stage.world().stream("workload");
    let bank = Bank::new(&stage, stage.server_count(2, stream.below(4)));
    for _ in 0..1 + stream.below(4) {
        let (count, pause) = (10 + stream.below(40), MILLI * (1 + stream.below(20) as u32));
        bank.client(move |client| client.send(count, pause));
    }
    for _ in 0..1 + stream.below(3) {
        let (count, pause) = (1 + stream.below(8), MILLI * (1 + stream.below(50) as u32));
        bank.client(move |client| client.snapshots(count, pause));
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(5));
    let weather = weather.links().partitions().pauses();
    bank.storm_on(weather, &bank.branches).await;
    bank.finish().await;
    if bank.ghost(Ghost::unseen) > 0 {
        stage.sometimes("a cut that no instant saw");
    }
}

/// Some channels are much slower than two others together.
async fn notices(stage: Stage) {
    let stream = stage.world().stream("workload");
    let bank = Bank::new(&stage, stage.server_count(3, stream.below(3)));
    for from in &bank.branches {
        for to in bank.branches.iter().filter(|to| *to != from) {
            let latency = Latency::Constant(MILLI * [1, 5, 100][stream.below(3) as usize]);
            stage.world().link(*from, *to, LinkConfig::with_latency(latency));
        }
    }
    for _ in 0..1 + stream.below(4) {
        let count = 1 + stream.below(15);
        bank.client(move |client| client.discuss(count));
    }
    sleep(MILLI * 300).await;
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(5));
    bank.storm_on(weather.links().partitions(), &bank.branches).await;
    bank.finish().await;
}

/// Clocks differ by seconds, and are set back.
async fn clocks(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("clocks"));
    let bank = Bank::new(&stage, 3);
    start_clocks(world, &bank.branches);
    for _ in 0..3 {
        bank.client(|client| client.send(40, MILLI * 10));
    }
    for _ in 0..10 {
        sleep(MILLI * 50).await;
        let branch = bank.branches[stream.below(3) as usize];
        let offset = stream.below(4_000_000) as i64 - 2_000_000;
        world.skew(branch, ClockFault::Offset(offset * 1000));
    }
    bank.finish().await;
}

async fn costs(stage: Stage) {
    const LATENCY: Duration = Duration::from_millis(10);
    let (world, count) = (stage.world(), stage.server_count(2, stage.world().stream("branches").below(5)));
    world.links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    let bank = Bank::new(&stage, count);
    let sent = || bank.world().counters().kinds.get("Branch").map_or(0, |tally| tally.messages);
    bank.client(|client| client.send_all());
    stage.clients_finish(Duration::from_secs(10)).await;
    let before = sent();
    bank.client(|client| client.discuss(1));
    stage.clients_finish(Duration::from_secs(10)).await;
    let messages = sent() - before;
    stage.claim(messages == count - 1, "a post is sent once to each other branch", || {
        format!("{messages} messages between {count} branches")
    });
    bank.client(|client| client.send(20, MILLI));
    stage.clients_finish(Duration::from_secs(10)).await;
    sleep(LATENCY).await;
    let (before, start) = (sent(), world.now());
    bank.client(|client| client.snapshots(1, Duration::ZERO));
    stage.clients_finish(Duration::from_secs(10)).await;
    let (messages, took) = (sent() - before, world.now() - start);
    // One marker for each channel, and the part of each other branch.
    let expected = count * (count - 1) + count - 1;
    stage.claim(messages == expected, "a snapshot takes one marker for each channel", || {
        format!("{messages} messages between {count} branches; expected: {expected}")
    });
    // The request, two rounds of markers, the parts, and the reply. Two branches need one round. The end is noticed up to 10 ms late.
    let steps = if count == 2 { 4 } else { 5 };
    let limits = steps * LATENCY..=(steps + 2) * LATENCY;
    stage.claim(limits.contains(&took), "a snapshot waits for at most five messages", || {
        format!("it took {took:?}; expected: {limits:?}")
    });
    bank.finish().await;
}
