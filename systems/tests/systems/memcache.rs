//! Memcache outside of its assumptions.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::memcache::protocol::mcsqueal::Region;
use stormglass_systems::memcache::web_server::{Config, WebServer};
use stormglass_systems::memcache::{database, memcached};

/// Writes in the region of a replica that is cut off from the master. Returns what the writer reads then.
fn read_after_write(loses_marker: bool) -> Option<String> {
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        let (cluster, markers) = (vec!["cache:7000".to_owned()], vec!["markers:7000".to_owned()]);
        let caches = Region { clusters: vec![cluster.clone()], cold: Vec::new(), markers: markers.clone() };
        let config =
            database::Config { master: Some("master:7000".into()), region: 1, caches, ..Default::default() };
        let master = world.node("master", || database::run(database::Config::default()));
        let replica = world.node("replica", move || database::run(config.clone()));
        world.node("cache", || memcached::run(memcached::Config::default()));
        let pool = world.node("markers", || memcached::run(memcached::Config::default()));
        let (master_name, replica_name) = ("master:7000".into(), Some("replica:7000".into()));
        let config =
            Config { cluster, markers, master: master_name, replica: replica_name, ..Config::default() };
        let mut server = WebServer::new(config);
        server.put("key", "old").await.unwrap();
        sleep(Duration::from_secs(1)).await;
        world.partition(&[master], &[replica]);
        server.put("key", "new").await.unwrap();
        if loses_marker {
            world.crash(pool);
            world.restart(pool);
            sleep(Duration::from_millis(100)).await;
        }
        server.get("key").await.unwrap()
    });
    outcome.unwrap()
}

/// Remote markers are only in memory. The paper accepts this, since a marker is seldom needed when its server fails.
#[test]
fn a_lost_marker_shows_the_old_value() {
    assert_eq!([false, true].map(read_after_write), ["new", "old"].map(|value| Some(value.to_owned())));
}
