//! What operations cost while nothing fails, and what clients send while no server answers. Repeated, needless or late work makes
//! no result wrong.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// The time that each message takes while costs are measured. It is longer than all disk writes of an operation together, so
/// that the time of an operation tells how many messages it has waited for.
const LATENCY: Duration = Duration::from_millis(20);

/// What an operation costs.
pub struct Budget<'a> {
    /// The number of messages that it waits for, one after the other.
    pub steps: u32,
    /// For each type of request, how many the operation needs, and how many more are sent in a second at most. Others must not
    /// be sent.
    pub requests: &'a [(&'a str, u64, u64)],
    /// The changes of all disks. A record that is appended to a log changes its disk three times.
    pub writes: RangeInclusive<u64>,
}

/// Executes an operation `count` times, one after the other, and checks that each costs what it should.
pub async fn check_costs(
    stage: &Stage,
    servers: &[NodeId],
    (count, name): (u32, &str),
    budget: Budget<'_>,
    mut operation: impl AsyncFnMut(u32),
) {
    stage.world().links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    // What earlier operations have left to do.
    sleep(LATENCY * 5).await;
    let before = Totals::now(stage.world(), servers);
    for n in 0..count {
        operation(n).await;
    }
    check_since(before, stage, servers, (count, name), &budget);
}

/// The time, the requests by their type, and the changes of the servers' disks, since the start of a run.
struct Totals(Duration, BTreeMap<String, u64>, u64);

impl Totals {
    fn now(world: World, servers: &[NodeId]) -> Totals {
        Totals(world.now(), requests(world), disk_changes(world, servers))
    }
}

/// Checks the costs of `count` operations, which began at these totals.
fn check_since(
    Totals(start, before, written): Totals,
    stage: &Stage,
    servers: &[NodeId],
    (count, name): (u32, &str),
    budget: &Budget<'_>,
) {
    let world = stage.world();
    let took = world.now() - start;
    let mut sent = requests(world);
    sent.iter_mut().for_each(|(kind, number)| *number -= before.get(kind).copied().unwrap_or_default());
    let written = disk_changes(world, servers) - written;

    let steps = (took / count).as_nanos() / LATENCY.as_nanos();
    stage.claim(
        steps == u128::from(budget.steps),
        &format!("{name} waits for {} messages", budget.steps),
        || format!("{count} times took {took:?}, which is the time of {steps} messages for each"),
    );
    let limit = |kind: &str| {
        let known = budget.requests.iter().find(|(name, ..)| *name == kind);
        known.map_or(0..=0, |&(_, each, in_a_second)| {
            let needed = each * u64::from(count);
            needed..=needed + (took.as_secs_f64() * in_a_second as f64).ceil() as u64
        })
    };
    let kinds = sent.keys().map(String::as_str).chain(budget.requests.iter().map(|(name, ..)| *name));
    for kind in kinds.collect::<Vec<_>>() {
        let (number, limit) = (sent.get(kind).copied().unwrap_or_default(), limit(kind));
        stage.claim(limit.contains(&number), &format!("{name} costs no needless messages"), || {
            format!("{count} times cost {number} requests of type {kind}, and {limit:?} are expected")
        });
    }
    let (least, most) = (u64::from(count) * budget.writes.start(), u64::from(count) * budget.writes.end());
    stage.claim((least..=most).contains(&written), &format!("{name} costs no needless disk writes"), || {
        format!("{count} times changed the disks {written} times, and {least} to {most} are expected")
    });
}

/// Stops all servers for 20 s while clients work. They must repeat their requests, but not too often, and soon after the servers'
/// return all must be answered.
pub async fn check_outage(
    stage: &Stage,
    servers: &[NodeId],
    expected: RangeInclusive<u64>,
    recovery: Duration,
) {
    let world = stage.world();
    servers.iter().for_each(|server| world.crash(*server));
    let before = world.counters().total().messages;
    sleep(Duration::from_secs(20)).await;
    let sent = world.counters().total().messages - before;
    stage.claim(expected.contains(&sent), "clients repeat their requests, but not too often", || {
        format!("{sent} messages were sent in 20 s without servers, and {expected:?} are expected")
    });
    servers.iter().for_each(|server| world.restart(*server));
    stage.clients_finish(recovery).await;
}

/// Returns the number of requests of each type so far.
fn requests(world: World) -> BTreeMap<String, u64> {
    let kinds = world.counters().kinds.into_iter().filter(|(name, _)| !name.ends_with(" reply"));
    kinds.map(|(name, tally)| (name, tally.messages)).collect()
}

fn disk_changes(world: World, servers: &[NodeId]) -> u64 {
    servers.iter().map(|server| world.disk(*server, |disk| disk.revision())).sum()
}
