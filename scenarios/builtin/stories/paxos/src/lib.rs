//! The key/value store on Multi-Paxos: its stories, `serve paxos` and `client paxos`.

mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_paxos::bugs::Bug;
use stormglass_stories_kvraft::Client;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("paxos", "Key/value store, replicated by Multi-Paxos", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run one server of a group that replicates a key/value store")
        .client::<Client>("Read and write keys")
        .cluster(cluster)
        .known_failure("two leaders preempt each other indefinitely", "retries-at-once")
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let servers = cluster.replicas("server", "serve paxos", 3)?;
    cluster.load = format!("client paxos --servers {servers} --timeout 30s load --pause 10ms");
    cluster.model = "kv";
    Ok(())
}
