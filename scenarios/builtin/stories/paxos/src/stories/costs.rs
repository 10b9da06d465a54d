//! What commands and reads cost while nothing fails, how soon a leader that fails is replaced, and what clients send while no
//! server runs.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses, stored_costs};
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::group::{Client, Group, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "paxos/costs",
        "Operations send no unnecessary messages, and all are answered soon after a failure",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let group = Group::new(&stage, Plan { compact_after: 100_000, heartbeat: millis(70), ..Plan::of(3) });
    for path in [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease] {
        let (stage, servers) = (stage.clone(), group.nodes());
        group.client_with(path, Retry::default(), move |client| operations(stage, client, servers, path));
        group.stage.clients_finish(Duration::from_secs(10)).await;
    }

    let leader = group.leader();
    group.crash(leader);
    let meter = stored_costs!(&stage).start();
    group.client_with(ReadPath::Quorum, Retry::default(), move |mut client| async move {
        _ = client.clerk.append("k", "next,").await;
        meter.check("a leader that fails is soon replaced", &["ms"]);
    });
    group.elects_other_than(leader, millis(1000)).await;
    stage.clients_finish(Duration::from_secs(10)).await;
    group.restart(leader);
    cut_off_leader(&group).await;

    for _ in 0..2 {
        group.client_with(ReadPath::Quorum, Retry::default(), |client| client.work(2, 8, millis(200)));
    }
    sleep(millis(500)).await;
    stored_costs!(&stage).outage(&group.nodes(), Duration::from_secs(5)).await;
    group.finish(Duration::from_secs(10)).await;
}

/// The leader is cut off from the other servers just before a command and a read arrive, whose clients would wait for long.
async fn cut_off_leader(group: &Group) {
    let patient = Retry { reply: Duration::from_secs(20), ..Retry::default() };
    for writes in [false, true] {
        group.client_with(ReadPath::Quorum, patient, move |mut client| async move {
            // It finds the leader.
            _ = client.clerk.append("k", "").await;
            sleep(millis(1000)).await;
            _ = if writes {
                client.clerk.append("k", "x").await.is_ok()
            } else {
                client.clerk.get("k").await.is_ok()
            };
        });
    }
    sleep(millis(900)).await;
    let leader = group.leader();
    group.isolate(leader);
    group.stage.clients_finish(Duration::from_secs(4)).await;
    // It begins ballots that the others do not know.
    sleep(millis(2000)).await;
    let before = group.ballots();
    group.reconnect(leader);
    sleep(millis(2000)).await;
    let begun = group.ballots() - before;
    group.stage.claim(begun <= 3, "a server that returns soon follows a leader", || {
        format!("{begun} ballots were begun after it had returned")
    });
}

/// One client writes and reads while nothing fails.
async fn operations(stage: Stage, client: Client, servers: Vec<NodeId>, path: ReadPath) {
    let mut clerk = client.clerk;
    // It opens its session at the leader.
    _ = clerk.put("k", "").await;
    // No operation takes a multiple of the 70 ms between heartbeats, so one that waits for them is late.
    let costs = stored_costs!(&stage).disks(&servers);
    costs.operation("a command", 10, async |_| _ = clerk.append("k", "x").await).await;
    costs.setup(format_args!("{path:?}")).operation("a read", 10, async |_| _ = clerk.get("k").await).await;
    // A client waits half a second for a reply, and then pauses for up to 100 ms.
    let loss = Loss { time: millis(700), messages: 100 };
    check_losses(&stage, "a command", loss, async || _ = clerk.append("k", "x").await).await;
}
