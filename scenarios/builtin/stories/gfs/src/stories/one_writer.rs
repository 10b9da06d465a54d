//! A single client writes to any place of a file, and reads any part of it. Nothing fails.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/one_writer",
        "A single writer reads back what it wrote, across chunk boundaries and with zeros in the holes",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (stream, cluster) = (stage.world().stream("workload"), Cluster::new(&stage, 3));
    sleep(Duration::from_secs(1)).await;
    let mut client = cluster.client(None);
    _ = client.create("/a").await;
    let Ok(Some(file)) = client.open("/a").await else { return };
    let mut expected: Vec<u8> = Vec::new();
    for number in 1..=20_u8 {
        let offset = stream.below(expected.len() as u64 + 100);
        let data = vec![number; 1 + stream.below(500) as usize];
        let end = offset as usize + data.len();
        expected.resize(expected.len().max(end), 0);
        expected[offset as usize..end].copy_from_slice(&data);
        let written = client.write(&file, offset, &data.into()).await;
        stage.claim(written.is_ok(), "each part of a file can be written", || {
            format!("a write at {offset} has failed: {written:?}")
        });

        let from = stream.below(expected.len() as u64) as usize;
        let length = stream.below(2000) as usize;
        let found = client.read(&file, from as u64, length as u64).await.unwrap_or_default();
        let right = &expected[from..expected.len().min(from + length)];
        stage.claim(found == right, "a reader finds what was written", || {
            format!("{length} bytes at {from} of {} are {found:?} instead of {right:?}", expected.len())
        });
    }
    cluster.finish().await;
}
