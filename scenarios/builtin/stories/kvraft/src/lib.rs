//! The replicated key/value store: its stories, `serve kvraft` and `client kvraft`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_kvraft::bugs::Bug;

pub use client::Client;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("kvraft", "Key/value store, replicated by Raft", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run one server of a cluster that replicates a key/value store")
        .client::<Client>("Read and write keys")
        .cluster(cluster)
        .cluster_tests(&["kvraft/swarm", "kvraft/generic"])
        .known_failure("a deposed leader serves stale reads", "reads-locally")
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let servers = cluster.replicas("server", "serve kvraft", 3)?;
    cluster.load = format!("client kvraft --servers {servers} --timeout 30s load --pause 10ms");
    cluster.model = "kv";
    Ok(())
}
