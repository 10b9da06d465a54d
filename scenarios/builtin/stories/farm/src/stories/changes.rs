//! What a change of the configuration costs while no transaction is in process. Needless questions, copies and waits make no result
//! wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_farm::machine;
use stormglass_farm::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::Cluster;

const BLOCK: usize = 2;

pub(super) fn story() -> Story {
    Story::new(
        "farm/changes",
        "A machine that fails or returns causes one quick reconfiguration, with few messages",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("machines"));
    let choose = |config| machine::Config { block: BLOCK, poll: Duration::ZERO, ..config };
    let cluster = Cluster::with(&stage, 3, true, choose);
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    cluster.settles(Duration::from_secs(20)).await;
    cluster.client_of(0..cluster.machines.len() as u32, "first", |client| client.commit_all(&KEYS));
    stage.clients_finish(Duration::from_secs(20)).await;
    sleep(Duration::from_secs(1)).await;

    let count = cluster.machines.len();
    let manager = cluster.configuration().manager as usize;
    let other = (manager + 1 + stream.below(count as u64 - 1) as usize) % count;
    // Members notice a silence of one and a half leases, and a probe waits for half a lease.
    changes(&cluster, count - 1, 550, || world.crash(cluster.machines[other])).await;
    let is_lost = stream.below(2) == 0;
    let rule = is_lost.then(|| world.rule(Rule::new(Fate::Drop).kind("NewConfigCommit")));
    changes(&cluster, count, 250, || world.restart(cluster.machines[other])).await;
    rule.into_iter().for_each(|rule| world.remove_rule(rule));
    replaces_manager(&cluster).await;
    world.restart(cluster.machines[manager]);
    cluster.finish(&KEYS).await;
}

/// Waits for the next configuration, which must come within `limit` milliseconds.
async fn next_configuration(cluster: &Cluster, limit: u64) {
    let (before, world) = (cluster.configuration().id, cluster.world());
    let (start, limit) = (world.now(), Duration::from_millis(limit));
    while cluster.configuration().id == before && world.now() < start + Duration::from_secs(5) {
        sleep(Duration::from_millis(1)).await;
    }
    let took = world.now() - start;
    let claim = "the configuration soon changes";
    cluster.stage.claim(took <= limit, claim, || format!("it took {took:?}; expected: {limit:?}"));
}

/// The manager fails, and the others try to replace it one after the other, each half a lease later. What members ask the new one is
/// lost at first. This is no reason to take them for failed.
async fn replaces_manager(cluster: &Cluster) {
    let world = cluster.world();
    let rule = world.rule(Rule::new(Fate::Drop).kind("RenewLease"));
    world.crash(cluster.machines[cluster.configuration().manager as usize]);
    next_configuration(cluster, 1500).await;
    let probes = || cluster.messages().get("Probe").copied().unwrap_or_default();
    let before = probes();
    sleep(Duration::from_millis(70)).await;
    world.remove_rule(rule);
    cluster.stage.claim(probes() == before, "a new manager gives members the time to ask", || {
        format!("{} probes were sent after the change", probes() - before)
    });
    cluster.settles_with(cluster.machines.len() - 1, Duration::from_secs(2)).await;
}

/// Changes the system so that this many machines are members, with the same manager. This takes only the messages that it needs.
async fn changes(cluster: &Cluster, members: usize, limit: u64, change: impl FnOnce()) {
    let (stage, sent) = (&cluster.stage, cluster.messages());
    change();
    next_configuration(cluster, limit).await;
    // A member that has not received the message learns it with its next lease.
    sleep(Duration::from_millis(70)).await;
    let has_begun = cluster.ghost(Ghost::has_begun);
    stage.claim(has_begun, "all members soon work in a new configuration", || {
        format!("{:?}", cluster.configuration())
    });
    cluster.settles_with(members, Duration::from_secs(2)).await;
    sleep(Duration::from_millis(500)).await;
    let configuration = cluster.configuration();
    let backups = configuration.regions.iter().map(|replicas| replicas.len() as u64 - 1).sum();
    let copies = cluster.ghost(|ghost| ghost.copies(BLOCK)) as u64;
    let expected = BTreeMap::from([
        ("Probe", cluster.machines.len() as u64),
        ("NewConfig", members as u64 - 1),
        ("NewConfigCommit", members as u64 - 1),
        ("NeedRecovery", backups),
        ("ReplicateTxState", backups),
        ("ReadRegion", copies),
    ]);
    let all = cluster.messages();
    let number = |kind: &str| {
        let count = |messages: &BTreeMap<String, u64>| messages.get(kind).copied().unwrap_or_default();
        count(&all) - count(&sent)
    };
    let found: BTreeMap<&str, u64> = expected.keys().map(|kind| (*kind, number(kind))).collect();
    stage.claim(found == expected, "a change has the messages that it needs", || {
        format!("sent {found:?}, expected {expected:?}, in {configuration:?}")
    });
}
