//! Scans, which must show all their keys at the same moment.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::{Plan, millis};

use super::cluster::{Client, Cluster};

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/scans",
            "A scan shows all keys of its range at one moment, on every read path",
            scans,
        )
        .sometimes("two keys of a scan's range changed meanwhile")
        .sometimes("a scan was cut off")
        .sometimes("leadership changed")
        .sometimes("a server restarted")
        .sometimes("a snapshot was restored"),
    ]
}

/// Clients write all keys, and one client per read path scans them, while servers crash and are partitioned.
async fn scans(stage: Stage) {
    let mut plan = Plan::of(&stage, 3).snapshots(16);
    plan.apply_pause = millis(stage.world().stream("plan").below(3));
    let cluster = Cluster::new(&stage, plan, 64);
    for _ in 0..5 {
        cluster.client(ReadPath::Quorum, |mut client| async move { client.mix(&KEYS, 30, 5).await });
    }
    for path in [ReadPath::Log, ReadPath::Quorum, ReadPath::Lease] {
        cluster.client(path, |mut client| async move { scan(&mut client, 20).await });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(2));
    stage.storm(weather.links().partitions().crashes(), &cluster.nodes(), &cluster.clients.nodes()).await;
    cluster.finish(Duration::from_secs(60)).await;
}

/// Scans random ranges with random limits. A scan that was cut off is continued in half of the cases.
async fn scan(client: &mut Client, count: usize) {
    for _ in client.steps(0..count) {
        let mut from = KEYS[below(2) as usize].to_owned();
        let to = KEYS.get(4 + below(3) as usize).copied();
        let limit = 2 + below(8) as usize;
        while let Some(next) = client.scan(&from, to, limit).await.and_then(|page| page.next)
            && below(2) == 0
        {
            from = next;
        }
        sleep(millis(below(20))).await;
    }
}
