//! One message is lost, of each type in turn, while nothing else fails. Then one participant hears no question for its vote, and
//! then all servers restart.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::idle_traffic;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule, rpc};
use stormglass_twopc::message::{Ending, Op, Outcome, Transact};

use super::KEYS;
use super::cluster::{Client, Cluster};

pub(super) fn story() -> Story {
    Story::new(
        "twopc/lost_message",
        "A lost message only delays a transaction, and one that is aborted is soon over everywhere",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage));
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    cluster.client_of(0, "client", lose_each);
    stage.clients_finish(Duration::from_secs(60)).await;
    cluster.client_of(0, "unlucky", abort);
    stage.clients_finish(Duration::from_secs(60)).await;
    let (before, starts) = (epoch(&cluster, "first", 0).await, world.starts(cluster.coordinators[0]));
    for server in cluster.servers() {
        world.crash(server);
        world.restart(server);
    }
    let idle = idle_traffic(&stage, Duration::ZERO, Duration::from_secs(1)).await;
    stage.claim(idle.messages == 0, "aborted transactions are over", || {
        format!("{} messages were sent after a restart", idle.messages)
    });
    let after = epoch(&cluster, "second", before).await;
    let passed = world.starts(cluster.coordinators[0]) - starts;
    stage.claim(after == before + passed, "each start of a coordinator has a number", || {
        format!("the epoch went from {before} to {after} in {passed} restarts")
    });
    cluster.finish(Duration::from_secs(10)).await;
}

/// Runs a transaction on all keys, and returns how long it took.
async fn transact(client: &mut Client) -> (Option<Ending>, Duration) {
    let (world, ops) = (client.handle.world(), KEYS.map(|key| client.append(key)));
    let start = world.now();
    let ending = client.transact(&ops).await;
    (ending, world.now() - start)
}

async fn lose_each(mut client: Client) {
    transact(&mut client).await;
    for kind in ["Transact", "Exec", "Prepare", "Decide"] {
        for is_reply in [false, true] {
            let lost = Rule::new(Fate::Drop).first(1);
            client
                .handle
                .world()
                .rule(lost.matching(move |message| message.kind == kind && message.reply == is_reply));
            // The second one may wait for a lock that the first one has kept.
            let found = [transact(&mut client).await, transact(&mut client).await];
            // It is sent again after half a second. The client has then sent its request again, too, and may need a third one.
            let limit = Duration::from_millis(1500);
            let is_right = found
                .iter()
                .all(|(ending, took)| matches!(ending, Some(Ending::Committed { .. })) && *took <= limit);
            client.handle.stage().claim(is_right, "a lost message only delays a transaction", || {
                format!("after one lost {kind} (reply: {is_reply}), two transactions ended with {found:?}")
            });
        }
    }
}

/// One participant cannot vote, so the others are told that the transaction is aborted.
async fn abort(mut client: Client) {
    let world = client.handle.world();
    for _ in 0..3 {
        let unheard = Rule::new(Fate::Drop).matching(|message| message.kind == "Prepare" && !message.reply);
        let unheard = world.rule(match world.id("participant1") {
            Some(one) => unheard.to(one),
            None => unheard,
        });
        let (ending, _) = transact(&mut client).await;
        world.remove_rule(unheard);
        let (next, took) = transact(&mut client).await;
        let is_right = ending == Some(Ending::Aborted)
            && matches!(next, Some(Ending::Committed { .. }))
            && took <= Duration::from_millis(80);
        client.handle.stage().claim(is_right, "an aborted transaction is soon over", || {
            format!(
                "without votes, a transaction ended with {ending:?}; the next one took {took:?} and ended with {next:?}"
            )
        });
    }
}

/// Returns the epoch of the first coordinator. What is sent with an `earlier` one is not executed.
async fn epoch(cluster: &Cluster, name: &str, earlier: u64) -> u64 {
    let epoch = Rc::new(Cell::new(0));
    let found = epoch.clone();
    cluster.client_of(0, name, async move |client| {
        let ops = vec![Op::Append { key: "a".to_owned(), value: 0 }];
        let old = Transact { client: 1, number: client.handle.next_number(), epoch: earlier, ops };
        let outcome = rpc::call("coordinator0:7000", &old, Duration::from_millis(500)).await;
        if let Ok(Outcome { epoch, ending: Ending::Aborted }) = outcome {
            found.set(epoch);
        }
    });
    cluster.stage.clients_finish(Duration::from_secs(5)).await;
    epoch.get()
}
