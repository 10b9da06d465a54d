//! Memcache at Facebook: its stories, `serve memcache` and `client memcache`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_memcache::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("memcache", "Look-aside caching of a database across clusters and regions", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Memcached>(
            "memcached",
            "Run one memcached server, also of the gutter or with remote markers",
        )
        .role::<serve::Database>(
            "database",
            "Run the master or a replica, which deletes rows from the caches of its region",
        )
        .client::<client::Client>("Read and write rows as a web server")
        .cluster(cluster)
        .known_failure(
            "a reader caches a stale row after a write has invalidated it (stale set)",
            "sets-without-lease",
        )
}

/// A master database, a cluster of two memcached servers, and a gutter.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let (database, gutter) = (cluster.address()?, cluster.address()?);
    let servers = [cluster.address()?, cluster.address()?];
    let all = servers.join(",");
    for (index, address) in servers.iter().enumerate() {
        cluster.server_without_data(
            &format!("memcached-{index}"),
            &format!("serve memcache memcached --listen {address}"),
        );
    }
    cluster.server("database", &format!("serve memcache database --listen {database} --cluster {all}"));
    cluster.server_without_data("gutter", &format!("serve memcache memcached --listen {gutter}"));
    // A new master first listens for replicas.
    cluster.setup.push(format!("client memcache --master {database} put started yes"));
    // Rows of a former failure must have left the gutter.
    cluster.load = format!(
        "client memcache --master {database} --cluster {all} --gutter {gutter} --gutter-time 500ms --timeout 30s \
         load --keys 8 --pause 5ms"
    );
    cluster.has_only_copies = true;
    cluster.model = "kv --level read-your-writes";
    Ok(())
}
