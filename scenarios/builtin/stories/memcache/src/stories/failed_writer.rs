//! A web server of another region sets a remote marker, and fails before it writes.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_memcache::message::{Mark, WriteId};
use stormglass_memcache::protocol::cache::Limits;
use stormglass_memcache::web_server::{Config, WebServer};
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/failed_writer",
        "If a writer fails after it has set a remote marker, its region reads the row from the master only for a while",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, second) = (stage.world(), Duration::from_secs(1));
    let marker = second * (3 + world.stream("marker").below(5) as u32);
    let limits = Limits { marker, ..Limits::default() };
    let cluster = Cluster::new(&stage, Layout { regions: 2, limits, ..Layout::one_cluster(1) });
    _ = cluster.web_server(0, 0).put("key", "value").await;
    // The replica has it, too.
    sleep(second).await;
    let mark = Mark { key: "key".to_owned(), write: WriteId { session: 1, number: 1 } };
    _ = rpc::call("markers1:7000", &mark, second).await;
    let set = world.now();
    // So that it matters which database is asked.
    world.crash(cluster.databases[0]);
    let asked = || world.sent(cluster.databases[1], cluster.databases[0]).messages;
    let (crashed, before) = (world.now(), asked());
    let retry = Retry { patience: Some(second), ..cluster.config(1, 0).retry };
    let mut reader = WebServer::new(Config { retry, ..cluster.config(1, 0) });
    let found = reader.get("key").await;
    stage.claim(found.is_err(), "a marker sends readers to the master", || {
        format!("a reader found {found:?}")
    });
    sleep((set + marker).saturating_sub(world.now()) + Duration::from_millis(100)).await;
    let found = reader.get("key").await;
    stage.claim(found == Ok(Some("value".to_owned())), "a marker ends by itself", || {
        format!("after {marker:?} a reader found {found:?}")
    });
    let (off, asked) = (world.now() - crashed, asked() - before);
    stage.claim(
        asked <= 2 + off.as_millis() as u64 / 200,
        "a replica asks its master five times a second at most",
        || format!("it has asked {asked} times in {off:?}"),
    );
    world.restart(cluster.databases[0]);
    cluster.finish().await;
}
