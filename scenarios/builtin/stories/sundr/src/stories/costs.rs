//! What operations cost while nothing fails, what users send at rest, and what they send while the server is down.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Clients, stored_costs};
use stormglass_sim::time::sleep;
use stormglass_sundr::client::{Client, Config, Error};
use stormglass_sundr::message::{File, Principal};

use super::cluster::Cluster;

/// The mean time between two talks of a user: so long that they do not hide what else is sent.
const TALKS: Duration = Duration::from_secs(10);

pub(super) fn story() -> Story {
    Story::new(
        "sundr/costs",
        "An operation takes two round trips, a write one more for its blocks, and idle users only gossip",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster, clients) =
        (stage.world(), Cluster::with_rest(&stage, 3, TALKS, 64 << 20), Clients::new(&stage));
    let (work, server, config) = (stage.clone(), cluster.server, cluster.config(3));
    let reader = Config { directory: "reader".into(), ..cluster.config(4) };
    clients.start_named("measured", move |_| async move {
        let Ok(mut client) = Client::open(config).await else { return };
        let file = File { owner: Principal::User(3), name: "notes".to_owned() };
        _ = client.modify(&file, b"0").await;
        let costs = stored_costs!(&work).disks(&[server]);
        costs
            .operation("a change", 10, async |n| {
                _ = client.modify(&file, format!("change {n}").as_bytes()).await
            })
            .await;
        costs.operation("a fetch", 10, async |_| _ = client.fetch(&file).await).await;
        let others = File { owner: Principal::User(0), name: "notes".to_owned() };
        let denied = client.modify(&others, b"").await;
        work.claim(denied == Err(Error::Denied(others)), "users change only their own files", || {
            format!("{denied:?}")
        });
        // Check a large file in only one run out of four, because it takes most of the CPU time.
        if work.world().stream("large file").below(4) == 0 {
            check_large_file(&work, client, reader).await;
        }
    });
    stage.clients_finish(Duration::from_secs(20)).await;

    // About 126 talks of a question and an answer. Their number is random: 184 were seen in one of 5,000 runs.
    let claim = "users at rest only talk, once in 10 s each";
    stored_costs!(&stage).idle(claim, Duration::from_secs(1), Duration::from_secs(400)).await;

    cluster.add_work(20);
    sleep(Duration::from_millis(300)).await;
    stored_costs!(&stage).outage(&[cluster.server], Duration::from_secs(10)).await;
    cluster.finish().await;
    world.note("the users have finished");
}

/// A file of 184 blocks, of which 128 fit into a message.
async fn check_large_file(stage: &Stage, mut writer: Client, reader: Config) {
    let file = File { owner: Principal::User(3), name: "film".to_owned() };
    let content: Vec<u8> = (0..375_000_u32).flat_map(u32::to_le_bytes).collect();
    let Ok(mut reader) = Client::open(reader).await else { return };
    _ = reader.fetch(&file).await;
    let costs = stored_costs!(stage);
    let modify = async |_| _ = writer.modify(&file, &content).await;
    costs.operation("a large change", 1, modify).await;
    // The table, the i-node, and the blocks.
    let mut found = None;
    let fetch = async |_| found = reader.fetch(&file).await.ok().flatten();
    costs.operation("a large fetch", 1, fetch).await;
    stage.claim(found.as_ref() == Some(&content), "a large file is read as it was written", || {
        format!("{:?} bytes", found.map(|found| found.len()))
    });
}
