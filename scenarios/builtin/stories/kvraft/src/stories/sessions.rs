//! The session table: bounded, the same on all servers, and part of every snapshot.

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::{Plan, millis};

use super::cluster::Cluster;

const CALM: Duration = Duration::from_secs(60);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/sessions_end",
            "The least recently used session ends on all servers at the same entry, and none of its writes is repeated",
            end,
        )
        .sometimes("a session ended")
        .sometimes("a copy was not executed again"),
        Story::new(
            "kvraft/snapshots_carry_sessions",
            "A server that starts from a snapshot recognises writes that were executed before",
            carried,
        )
        .sometimes("a snapshot was restored")
        .sometimes("a copy was not executed again"),
        Story::new("kvraft/new_session", "A clerk whose session has ended opens another for its next write", renewed)
            .requires_fair_schedule(),
    ]
}

/// There are more clients than sessions, and they pause often. Their messages are lost, or their requests
/// duplicated. A server restarts and replays its log faster than the others applied it. Each leader has
/// another maximum number of sessions.
async fn end(stage: Stage) {
    let cluster = Cluster::with_rooms(&stage, Plan::of(&stage, 3), |server| 1 + server as usize);
    let versions = stage.world().stream("plan").below(3) == 0;
    for _ in 0..5 {
        cluster.client(cluster.any_path(), move |mut client| async move {
            // A write whose session has ended stays open in the history. With too many of them on one key,
            // the checker cannot decide.
            for _ in client.steps(0..4) {
                if versions {
                    client.compete(&["x", "y", "z"], 2, 40).await;
                } else {
                    client.mix(&["x", "y", "z"], 2, 40).await;
                }
                sleep(millis(below(500))).await;
            }
        });
    }
    if cluster.world.stream("plan").below(3) == 0 {
        let (client, server) = (cluster.clients.nodes(), cluster.nodes());
        let copied = LinkConfig { duplicate: Ratio::percent(30), ..Profile::LabUnreliable.requests() };
        let ways = client.iter().flat_map(|client| server.iter().map(move |server| (*client, *server)));
        ways.for_each(|(client, server)| cluster.world.link(client, server, copied.clone()));
    } else {
        cluster.lines(Profile::LabUnreliable);
    }
    for _ in stage.each("restarts", 0..2) {
        sleep(millis(400 + cluster.world.stream("restarts").below(800))).await;
        let any = cluster.any();
        cluster.crash(any);
        sleep(millis(50)).await;
        cluster.restart(any);
    }
    cluster.finish(CALM).await;
}

/// Snapshots are taken every few entries. Servers restart or are cut off while replies are lost.
async fn carried(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 3).snapshots(4), 64);
    for _ in 0..3 {
        cluster.client(cluster.any_path(), |mut client| async move { client.mix(&["x", "y"], 10, 60).await });
    }
    cluster.lines(Profile::LabUnreliable);
    let stream = cluster.world.stream("absences");
    for _ in stage.each("absences", 0..4) {
        let any = cluster.any();
        let is_crash = stream.below(2) == 0;
        if is_crash {
            cluster.crash(any)
        } else {
            cluster.isolate(any)
        }
        sleep(millis(100 + stream.below(300))).await;
        if is_crash {
            cluster.restart(any)
        } else {
            cluster.reconnect(any)
        }
        sleep(millis(50 + stream.below(200))).await;
    }
    cluster.finish(CALM).await;
}

/// While a client pauses, others take all sessions.
async fn renewed(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::of(&stage, 1), 2);
    cluster.agree(&cluster.all(), CALM).await;
    cluster.client(cluster.any_path(), |mut client| async move {
        _ = client.put("x", "first").await;
        sleep(millis(2000)).await;
        // This one may fail, since the clerk cannot know whether a copy was executed.
        _ = client.put("y", "second").await;
        let result = client.put("x", "third").await;
        client
            .stage()
            .claim(result.is_ok(), "the end of a session fails only one write", || format!("{result:?}"));
    });
    for key in ["a", "b"] {
        sleep(millis(400)).await;
        cluster.client(cluster.any_path(), move |mut client| async move { _ = client.put(key, "").await });
    }
    cluster.finish(CALM).await;
}
