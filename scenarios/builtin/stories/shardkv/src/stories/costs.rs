//! What a sharded store costs while nothing fails, in messages and time. Repeated or delayed work makes no result wrong.

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses, stored_costs};
use stormglass_shardkv::client::ChangeOutcome;
use stormglass_shardkv::message::ConfigChange;
use stormglass_shardkv::protocol::LeaseConfig;
use stormglass_sim::net::{Latency, LinkConfig};

use super::admin::{Admin, Operator, millis};
use super::cluster::Cluster;
use super::controllers;
use super::moves::{CALM, GROUPS, plan};
use super::plan::Plan;
use super::scripted::expect;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/costs",
            "While nothing fails, a shard is sent once, and requests find their group",
            costs,
        )
        .requires_fair_schedule()
        .sometimes("a shard moved"),
        Story::new("shardkv/losses", "A lost message delays the move of a shard only for a moment", losses)
            .requires_fair_schedule()
            .sometimes("a shard moved"),
        Story::new(
            "shardkv/controller_costs",
            "While nothing fails, a controller sends each of its requests once",
            controller_costs,
        )
        .requires_fair_schedule()
        .sometimes("a shard moved"),
        Story::new(
            "shardkv/controller_losses",
            "A lost message delays a controller only for a moment",
            controller_losses,
        )
        .requires_fair_schedule()
        .sometimes("a shard moved"),
    ]
}

async fn costs(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..1]).await;
        admin.settles().await;
        let keys = admin.client.keys();
        admin.client.set_all(&keys).await;
        for (gids, moved) in [(&GROUPS[1..2], 5), (&GROUPS[2..], 3)] {
            let costs = stored_costs!(admin.client.stage());
            let sending = costs.setup(format_args!("{moved} shards")).start();
            admin.join(gids).await;
            let joined = admin.client.world().now();
            admin.settles().await;
            // Groups ask for the next configuration every 100 ms.
            let took = admin.client.world().now() - joined;
            admin.client.stage().claim(took <= millis(500), "shards move at once", || {
                format!("{moved} shards needed {took:?}")
            });
            sending.check("a shard is sent once", &["Install"]);
            // The first round finds the new groups, the second knows them.
            admin.client.set_all(&keys).await;
            admin.client.read_all(&keys).await;
            let meter = costs.setup(format_args!("{} keys", keys.len())).start();
            admin.client.set_all(&keys).await;
            admin.client.read_all(&keys).await;
            meter.check("an operation takes two round trips", &["ms"]);
            meter.check("a write is sent once", &["Write"]);
        }
    });
    cluster.finish(CALM).await;
    // In a second each group asks the controller ten times, and each leader sends ten heartbeats to two followers.
    let setup = if cluster.servers().len() > 4 { "replicated" } else { "single servers" };
    let claim = "idle groups only exchange heartbeats and ask for the next configuration";
    stored_costs!(&stage).setup(setup).idle(claim, millis(500), millis(1000)).await;
}

/// A shard moves between two groups, and a client uses it.
async fn losses(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..2]).await;
        admin.settles().await;
        let (stage, key) = (admin.client.stage().clone(), admin.client.keys().remove(0));
        let mut targets = GROUPS[..2].iter().cycle();
        // A timeout, a pause, and the next question to the controller.
        let loss = Loss { time: millis(600), messages: 300 };
        check_losses(&stage, "the move of a shard", loss, async || {
            admin.move_shard(0, *targets.next().unwrap_or(&0)).await;
            admin.settles().await;
            admin.client.append(&key).await;
            admin.client.get(&key).await;
        })
        .await;
    });
    cluster.finish(CALM).await;
}

/// Starts a controller, with or without a lease, and groups of one server, so that each request finds the leader.
fn with_controller<T>(stage: &Stage, work: impl FnOnce(Operator) -> T + 'static) -> Cluster
where
    T: Future<Output = ()> + 'static,
{
    let lease = (stage.world().stream("lease").below(2) == 0).then(LeaseConfig::default);
    let cluster = Cluster::new(stage, Plan { lease, ..controllers::plan(stage) }.members(1));
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.script("boss", move |client| async move {
        let mut operator = Operator::new(client);
        let early = operator.controller.change_to(&operator.client.cluster.first()).await;
        expect(
            operator.client.stage(),
            "no change precedes the first configuration",
            early,
            ChangeOutcome::Lost,
        );
        operator.init().await;
        operator.join(&[2]).await;
        work(operator).await;
    });
    cluster
}

async fn controller_costs(stage: Stage) {
    let cluster = with_controller(&stage, |mut operator| async move {
        let (stage, cluster) = (operator.client.stage().clone(), operator.client.cluster.clone());
        // The lease is read and written, and both configurations are read to complete an earlier change. In the end the
        // lease is released.
        let setup = if cluster.plan.lease.is_some() { "lease" } else { "no lease" };
        let costs = stored_costs!(&stage).disks(&cluster.servers()).setup(setup);
        _ = operator.change(&ConfigChange::Move(0, 1)).await;
        costs
            .operation("a change of the configuration", 6, async |n| {
                let outcome = operator.change(&ConfigChange::Move(0, 2 - u64::from(n) % 2)).await;
                stage.claim(outcome == ChangeOutcome::Changed, "a possible change is made", || {
                    format!("change {n} ended with {outcome:?}")
                });
            })
            .await;
        let key = operator.client.keys().remove(0);
        operator.client.append(&key).await;
    });
    cluster.finish(CALM).await;
}

async fn controller_losses(stage: Stage) {
    let cluster = with_controller(&stage, |mut operator| async move {
        let (stage, key) = (operator.client.stage().clone(), operator.client.keys().remove(0));
        let (mut turn, loss) = (0, Loss { time: millis(500), messages: 20 });
        check_losses(&stage, "a change of the configuration", loss, async || {
            turn += 1;
            operator.change(&ConfigChange::Move(0, 1 + turn % 2)).await;
            operator.client.append(&key).await;
            operator.client.get(&key).await;
        })
        .await;
    });
    cluster.finish(CALM).await;
}
