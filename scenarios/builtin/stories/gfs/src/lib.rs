//! The Google File System: its stories, `serve gfs` and `client gfs`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_gfs::bugs::Bug;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "gfs",
        "Distributed file system with replicated chunks and concurrent record appends",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Master>("master", "Run the master, which must not lose its --data")
    .role::<serve::Chunkserver>("chunkserver", "Run a chunkserver, which keeps replicas of chunks")
    .client::<client::Client>("Create files, append records to them, and read them")
    .cluster(cluster)
    .known_failure("a chunk has two primaries at once", "grants-early")
}

/// A master and four chunkservers, whose chunks and leases are small, so that there are many.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let master = cluster.address()?;
    for index in 0..4 {
        let line = format!("serve gfs chunkserver --listen {} --master {master}", cluster.address()?);
        cluster.server(&format!("chunkserver-{index}"), &line);
    }
    let line = format!("serve gfs master --listen {master} --chunk-size 16384 --lease 2s");
    cluster.server("master", &line);
    cluster.load = format!("client gfs --server {master} --timeout 30s load --pause 5ms");
    cluster.model = "kv";
    Ok(())
}
