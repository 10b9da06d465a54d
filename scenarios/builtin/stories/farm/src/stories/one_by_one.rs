//! Machines stop one after the other. The others take over their regions, and new clients find them.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_farm::message::{NewConfig, Op};
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::{Client, Cluster, address};

pub(super) fn story() -> Story {
    Story::new(
        "farm/one_by_one",
        "Machines stop one by one, and transactions continue until two of five are left",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("machines"));
    let cluster = Cluster::new(&stage, 5, true);
    cluster.settles(Duration::from_secs(20)).await;
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    let (count, mut up) = (cluster.machines.len(), cluster.machines.clone());
    for left in (2..count).rev() {
        let manager = cluster.machines[cluster.configuration().manager as usize];
        let some = up[stream.below(up.len() as u64) as usize];
        let off = if stream.below(2) == 0 { manager } else { some };
        up.retain(|node| *node != off);
        let is_over = Rc::new(Cell::new(false));
        for (machine, key) in (0..count).filter(|machine| up.contains(&cluster.machines[*machine])).zip(KEYS)
        {
            let over = is_over.clone();
            let name = format!("client of machine {machine}, one of {left}");
            cluster.client_of([machine as u32], &name, move |client| keep_on(client, key, over));
        }
        sleep(Duration::from_millis(150 + stream.below(50))).await;
        world.crash(off);
        cluster.settles_with(left, Duration::from_secs(5)).await;
        is_over.set(true);
        for number in 0..3 {
            let name = format!("client {number} of {left} machines");
            cluster.client_of(0..count as u32, &name, begin);
        }
        stage.clients_finish(Duration::from_secs(20)).await;
    }
    late_copies(&cluster).await;
    cluster.machines.iter().filter(|node| !up.contains(node)).for_each(|node| world.restart(*node));
    cluster.finish(&KEYS[..3]).await;
}

/// Appends to an object again and again. If another machine fails, its regions are soon available again, and a transaction that it alone
/// knew is aborted.
async fn keep_on(mut client: Client, key: &'static str, is_over: Rc<Cell<bool>>) {
    while !is_over.get() {
        let append = client.append(key);
        answers_within(&mut client, &[append], Duration::from_secs(3)).await;
    }
}

/// A new client does not know which machines run.
async fn begin(mut client: Client) {
    let append = client.append(KEYS[0]);
    // Up to three do not answer for half a second each.
    answers_within(&mut client, &[append], Duration::from_millis(3500)).await;
    client.commit(&KEYS[..3]).await;
}

async fn answers_within(client: &mut Client, ops: &[Op], limit: Duration) {
    let stage = client.handle.stage().clone();
    let start = stage.world().now();
    client.transact(ops).await;
    let took = stage.world().now() - start;
    stage.claim(took <= limit, "clients soon get an answer", || format!("{ops:?} took {took:?}"));
}

/// The network may repeat the message with which the configuration was made known. This must not interrupt anything.
async fn late_copies(cluster: &Cluster) {
    let (stage, configuration) = (&cluster.stage, cluster.configuration());
    let (copy, members) = (configuration.clone(), configuration.machines.clone().into_keys());
    cluster.client_of(members, "late copies", move |client| async move {
        for machine in copy.machines.keys() {
            let copied = NewConfig(copy.clone());
            // The answer does not matter.
            _ = rpc::call(address((*machine).into()), &copied, Duration::from_millis(200)).await;
        }
        client.commit(&KEYS[..3]).await;
    });
    stage.clients_finish(Duration::from_secs(3)).await;
    let is_same = cluster.configuration() == configuration;
    stage.claim(is_same, "a copy changes nothing", || format!("{:?}", cluster.configuration()));
}
