//! What membership costs while nothing happens, and how soon news is known.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::World;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;
use stormglass_swim::protocol::Config;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "swim/costs",
        "Each member sends one ping in a period, and all soon know of one that joins",
        run,
    )
    .requires_fair_schedule()
}

/// The time after which a failed member is forgotten.
const FORGET: Duration = Duration::from_secs(60);

async fn run(stage: Stage) {
    let protocol = Config { forget: FORGET, ..Config::default() };
    let (world, cluster) = (stage.world(), Cluster::with(&stage, 4, 12, &protocol));
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    cluster.converges(Duration::from_secs(15)).await;
    cluster.all_are_reachable(true);
    sleep(Duration::from_secs(1)).await;

    let (count, periods) = (cluster.members.len() as u64, 50);
    let (before, written) = (requests(world), changes(&cluster));
    sleep(Duration::from_secs(periods)).await;
    let [pings, indirect, syncs] = [0, 1, 2].map(|kind| requests(world)[kind] - before[kind]);
    stage.claim(pings == count * periods && indirect == 0, "each member sends one ping in a period", || {
        format!("{count} members sent {pings} pings and {indirect} requests for pings in {periods} periods")
    });
    let expected = count * (periods / 10 - 1)..=count * (periods / 10 + 1);
    stage.claim(expected.contains(&syncs), "members exchange all that they know every tenth period", || {
        format!("{syncs} times in {periods} periods; expected: {expected:?}")
    });
    stage.claim(changes(&cluster) == written, "members write nothing", || "a disk has changed".to_owned());

    // An update reaches all in a number of periods that grows with the logarithm.
    cluster.all_are_reachable(false);
    let last = cluster.members.len() - 1;
    cluster.leave(last).await;
    cluster.converges(Duration::from_secs(8)).await;
    cluster.restart(last);
    cluster.converges(Duration::from_secs(8)).await;

    // Until a failed member is given up, each probe of it costs as many requests as there are helpers.
    let (before, unanswered) = (requests(world), cluster.unanswered());
    let asked = Rc::new(Cell::new(0));
    let counted = asked.clone();
    let request = Rule::new(Fate::Drop).to(cluster.members[last]).kind("PingReq");
    // It selects no message.
    let rule = world.rule(request.matching(move |_| {
        counted.set(counted.get() + 1);
        false
    }));
    world.crash(cluster.members[last]);
    // The first probe that meets it, the suspicion, and the updates.
    let limit = Config::default().suspicion_time(count as usize) + Duration::from_secs(14);
    cluster.converges(limit).await;
    sleep(Duration::from_secs(2)).await;
    let (indirect, probes) = (requests(world)[1] - before[1], cluster.unanswered() - unanswered);
    let helpers = 3.min(count - 2);
    stage.claim(indirect == probes * helpers, "some members repeat a ping without an answer", || {
        format!("{indirect} requests for pings after {probes} probes without an answer")
    });

    stage.claim(asked.get() == 0, "no member is asked to ping itself", || {
        format!("a failed member was asked to ping one {} times", asked.get())
    });
    world.remove_rule(rule);

    // No member tells another of one that this has forgotten.
    sleep(FORGET + Duration::from_secs(20)).await;
    for member in cluster.up() {
        let listed = cluster.listed_by(member).await;
        stage.claim(listed == cluster.up().len(), "a failed member is forgotten", || {
            format!("member {member} lists {listed} members, of which {} are up", cluster.up().len())
        });
    }
}

/// Returns the numbers of pings, of requests for pings and of full exchanges so far.
fn requests(world: World) -> [u64; 3] {
    let kinds = world.counters().kinds;
    ["Ping", "PingReq", "Sync"].map(|kind| kinds.get(kind).map_or(0, |tally| tally.messages))
}

fn changes(cluster: &Cluster) -> u64 {
    let world = cluster.world();
    cluster.members.iter().map(|member| world.disk(*member, |disk| disk.revision())).sum()
}
