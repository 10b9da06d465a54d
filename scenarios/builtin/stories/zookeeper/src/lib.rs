//! ZooKeeper: its stories, `serve zookeeper` and `client zookeeper`.

mod client;
mod history;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_zookeeper::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("zookeeper", "Coordination service: a tree of znodes, replicated by Zab", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run a server of an ensemble")
        .client::<client::Client>("Read and write nodes")
        .cluster(cluster)
        .known_failure(
            "a server that lacks committed transactions is elected leader, and they are lost",
            "elects-by-id",
        )
}

/// Three servers.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let addresses = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?.join(",");
    for id in 0..3 {
        let line = format!("serve zookeeper --id {id} --servers {addresses}");
        cluster.server(&format!("server-{id}"), &line);
    }
    cluster.load = format!("client zookeeper --servers {addresses} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "versioned-kv";
    Ok(())
}
