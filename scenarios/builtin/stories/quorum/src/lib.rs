//! Quorum registers and objects that converge: their stories, `serve quorum` and `client quorum`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_quorum::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "quorum",
        "Leaderless replication: majority-quorum registers (ABD) and CRDTs",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Replica>("replica", "Run one replica")
    .client::<client::Client>("Read and write registers, and replace their replicas")
    .cluster(cluster)
    .known_failure("a read returns an older value than the read before it", "never-writes-back")
}

/// Three replicas, and the store of their configuration.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let store = cluster.address()?;
    let replicas = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = replicas.join(",");
    for (index, address) in replicas.iter().enumerate() {
        let line = format!("serve quorum --listen {address} --peers {all}");
        cluster.server(&format!("replica-{index}"), &line);
    }
    cluster.server("store", &format!("serve kv --listen {store}"));
    cluster.setup.push(format!("client quorum --server {store} --timeout 2s replace {all}"));
    cluster.load = format!("client quorum --server {store} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "kv";
    Ok(())
}
