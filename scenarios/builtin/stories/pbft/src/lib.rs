//! PBFT: its stories, `serve pbft` and `client pbft`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_key_files::new_keys;
use stormglass_kit::{Deployment, System};
use stormglass_pbft::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("pbft", "Byzantine fault-tolerant state machine replication", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Replica>("replica", "Run one replica of a group")
        .role::<serve::NewKeys>("new-keys", "Create the keys of a group")
        .client::<client::Client>("Read and change objects")
        .cluster(cluster)
        .known_failure("replicas accept a request that a Byzantine primary forged", "trusts-primary")
}

/// Four replicas, of which one may fail in any way.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let servers = (0..4).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    cluster.files = new_keys(servers.len());
    let all = servers.join(",");
    for (index, _) in servers.iter().enumerate() {
        let line =
            format!("serve pbft replica --index {index} --servers {all} --keys keys --secret secret-{index}");
        cluster.server(&format!("replica-{index}"), &line);
    }
    cluster.load = format!("client pbft --servers {all} --keys keys --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "kv";
    Ok(())
}
