//! What requests of clients cost while nothing fails, and while no server runs. Repeated or delayed work makes no result wrong.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses, stored_costs};
use stormglass_kvraft::message::ReadPath;
use stormglass_kvraft::spec::Ghost;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_stories_raft::{Plan, millis};

use super::cluster::{Client, Cluster};

const CALM: Duration = Duration::from_secs(20);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/costs",
            "A request costs two messages and the round trips that its path needs",
            costs,
        )
        .requires_fair_schedule(),
        Story::new("kvraft/losses", "A lost message delays a request only for a moment", losses)
            .requires_fair_schedule(),
        Story::new(
            "kvraft/outage",
            "While no server runs, clients send few messages, and soon after their return all are answered",
            outage,
        )
        .requires_fair_schedule(),
        Story::new(
            "kvraft/idle_clients",
            "A client that was idle for a minute opens a new session, and one that is used keeps its session",
            idle,
        )
        .requires_fair_schedule()
        .sometimes("a session ended"),
    ]
}

async fn costs(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.agree(&cluster.all(), CALM).await;
    // By the log and by a quorum a read needs a round trip among the servers, too; one by lease does not.
    for path in [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease] {
        let read = if path == ReadPath::Lease { "a read by lease" } else { "a read" };
        let raft = cluster.clone();
        cluster.client(path, move |mut client| async move {
            let value = client.fresh();
            let meter = stored_costs!(&raft.stage).start();
            _ = client.put("k", &value).await;
            meter.check("a server that does not lead names the leader", &["Open"]);
            let meter = stored_costs!(&raft.stage).start();
            for _ in 0..5 {
                let value = client.fresh();
                timed(&mut client, "a write", async |client| _ = client.append("k", &value).await).await;
                timed(&mut client, read, async |client| _ = client.get("k").await).await;
            }
            meter.check("a request is sent once", &["Get", "Write"]);
        });
        cluster.stage.clients_finish(CALM).await;
    }
    cluster.finish(CALM).await;
    impatient(&cluster).await;
}

/// A client whose time limit is shorter than that of a single message is served, too.
async fn impatient(cluster: &Cluster) {
    let retry = Retry { reply: Duration::from_secs(1), patience: Some(millis(100)), ..Retry::default() };
    cluster.client_with(ReadPath::Quorum, retry, |mut client| async move {
        client.get("k").await;
        for _ in 0..3 {
            let value = client.fresh();
            let put = client.put("k", &value).await;
            client.stage().claim(put.is_ok(), "a short time limit is enough while nothing fails", || {
                format!("{put:?}")
            });
        }
    });
    cluster.finish(CALM).await;
}

/// Checks the time of an operation.
async fn timed(client: &mut Client, name: &str, operation: impl AsyncFnOnce(&mut Client)) {
    let meter = stored_costs!(client.stage()).setup(name).start();
    operation(client).await;
    meter.check("a request is served at once", &["ms"]);
}

/// A client waits half a second for a reply, and then pauses for up to 100 ms.
async fn losses(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.agree(&cluster.all(), CALM).await;
    cluster.client(cluster.any_path(), |mut client| async move {
        let (stage, loss) = (client.stage().clone(), Loss { time: millis(620), messages: 100 });
        check_losses(&stage, "a request", loss, async || {
            let value = client.fresh();
            _ = client.append("k", &value).await;
            client.get("k").await;
        })
        .await;
    });
    cluster.finish(CALM).await;
}

/// Returns the number of requests for a session so far.
fn opened(cluster: &Cluster) -> u64 {
    cluster.world.counters().kinds.get("Open").map_or(0, |tally| tally.messages)
}

async fn outage(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 64);
    cluster.client(ReadPath::Quorum, |mut client| async move { client.mix(&["k"], 10, 200).await });
    let patience = millis(300);
    let retry = Retry { patience: Some(patience), ..Retry::default() };
    cluster.client_with(ReadPath::Quorum, retry, move |mut client| async move {
        for n in 0..20 {
            let start = client.world().now();
            // With too many writes of unknown outcome on one key, the checker cannot decide.
            _ = client.append(["a", "b", "c", "d"][n % 4], "x").await;
            let took = client.world().now() - start;
            client.stage().claim(took <= patience + millis(2), "a clerk keeps its time limit", || {
                format!("an operation with a limit of {patience:?} took {took:?}")
            });
            sleep(millis(1500)).await;
        }
    });
    sleep(millis(800)).await;
    cluster.all().into_iter().for_each(|at| cluster.crash(at));
    let meter = stored_costs!(&stage).start();
    sleep(Duration::from_secs(20)).await;
    // Each client asks three servers, which refuse, and then pauses; the longer it waits, the longer.
    meter.check("a client repeats its request, but not too often", &["messages"]);
    cluster.restart_all();
    cluster.finish(Duration::from_secs(40)).await;
}

/// There are two sessions. The first client is idle while two others use them.
async fn idle(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3), 2);
    cluster.agree(&cluster.all(), CALM).await;
    for (begins, pauses, pause) in [(0, 1, 80), (1, 7, 10), (2, 7, 10)] {
        cluster.client(ReadPath::Quorum, move |mut client| async move {
            sleep(Duration::from_secs(begins)).await;
            for _ in client.steps(0..=pauses) {
                let value = client.fresh();
                let put = client.put("k", &value).await;
                client
                    .stage()
                    .claim(put.is_ok(), "a write after a pause has a known outcome", || format!("{put:?}"));
                sleep(Duration::from_secs(pause)).await;
            }
        });
    }
    sleep(Duration::from_secs(15)).await;
    let before = opened(&cluster);
    cluster.finish(Duration::from_secs(160)).await;
    let more = opened(&cluster) - before;
    stage.claim(more <= 2, "only the idle client opens another session", || {
        format!("clients asked {more} times")
    });
    // The observer can check which sessions end only if it learns of each.
    let open = cluster.probe.ghost(Ghost::by_use).unwrap_or_default();
    stage.claim(open.len() <= 2, "each session that ends is reported", || format!("{open:?} seem open"));
}
