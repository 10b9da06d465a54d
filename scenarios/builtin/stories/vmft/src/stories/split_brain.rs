//! The failure for which the flag on the shared disk exists: primary and backup do not hear from each other, although both run
//! and clients reach both.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_sim::time::sleep;
use stormglass_vmft::message::Change;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "vmft/split_brain",
        "When the logging channel is cut, one host goes live, and the other answers nothing",
        run,
    )
    .requires_fair_schedule()
    .sometimes("the primary went on")
    .sometimes("the backup went on")
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, |_| Duration::ZERO));
    let stream = world.stream("moment");
    let is_over = Rc::new(Cell::new(false));
    for host in 0..cluster.hosts.len() {
        let over = is_over.clone();
        let (patience, name) = (Duration::from_secs(1), format!("neighbour{host}"));
        cluster.client_of(&[host], Some(patience), &name, move |mut client| async move {
            while !over.get() {
                client.get("a").await;
                client.update("a", Change::Append(format!("{host},"))).await;
                sleep(Duration::from_millis(10)).await;
            }
        });
    }
    for round in 0..3 {
        if stream.below(3) > 0 {
            cluster.becomes_redundant(Duration::from_secs(5)).await;
        }
        // Otherwise a new backup may just receive its copy.
        sleep(about(stream, Duration::from_millis(250))).await;
        let primary = cluster.primary();
        for (at, host) in cluster.hosts.iter().enumerate() {
            world.partition(&[*host], &cluster.hosts[at + 1..]);
        }
        let paused = cluster.hosts[primary];
        let kind = stream.below(6);
        match kind {
            // The primary or the backup does not reach the disk, or not its replies. A primary without a backup would wait.
            0 if cluster.is_redundant() => world.partition(&[paused], &[cluster.disk]),
            1 if cluster.is_redundant() => {
                world.partition(&[cluster.hosts[cluster.backup().unwrap_or_default()]], &[cluster.disk])
            }
            2 => world.partition_one_way(&[cluster.disk], &cluster.hosts),
            3 => world.pause(paused),
            // The primary receives nothing for a short time: what it asks may be answered, and it may not learn that.
            4 => {
                world.heal();
                let others: Vec<_> = cluster.nodes().into_iter().filter(|node| *node != paused).collect();
                world.partition_one_way(&others, &[paused]);
                sleep(Duration::from_millis(500 + stream.below(400))).await;
                world.heal();
            }
            _ => {}
        }
        sleep(about(stream, Duration::from_millis(1500))).await;
        if kind == 2 {
            cluster.hosts.iter().for_each(|host| world.heal_between(cluster.disk, *host));
        }
        world.resume(paused);
        cluster.answers(&format!("reader{round}"), Duration::from_secs(3)).await;
        let went_on = if cluster.primary() == primary { "the primary went on" } else { "the backup went on" };
        stage.sometimes(went_on);
        world.heal();
    }
    is_over.set(true);
    cluster.finish().await;
}
