//! The leased replicated store: its stories, `serve grove` and `client grove`.

mod serve;
mod stories;

use std::io;

use stormglass_grove::bugs::Bug;
use stormglass_kit::object_client::ObjectClient;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "grove",
        "Primary-backup replication with lease-based reads at every server",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Server>("server", "Run one server of the store")
    .role::<serve::ConfigService>("config", "Run one server of the configuration service")
    .role::<serve::Reconfigurer>("reconfigurer", "Run a reconfigurer, which replaces servers that fail")
    .client::<ObjectClient>("Read and change objects")
    .cluster(cluster)
    .known_failure("a replaced server serves stale reads", "ignores-leases")
}

/// Three servers, a configuration service of three, and a reconfigurer.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let servers = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = servers.join(",");
    let config: Vec<String> = (0..3).map(|_| cluster.address()).collect::<io::Result<_>>()?;
    let (peers, config_service): (Vec<String>, String) =
        (config.iter().zip(1..).map(|(address, id)| format!("{id}={address}")).collect(), config.join(","));
    for (index, address) in servers.iter().enumerate() {
        let line = format!("serve grove server --index {index} --listen {address} --servers {all}");
        cluster.server(&format!("server-{index}"), &format!("{line} --config {config_service}"));
    }
    for id in 1..=config.len() {
        let line = format!("serve grove config --id {id} --peers {}", peers.join(","));
        cluster.server(&format!("config-{id}"), &line);
    }
    let line = format!("serve grove reconfigurer --servers {all} --config {config_service}");
    cluster.server_in_memory("reconfigurer", &line);
    cluster.load = format!("client grove --servers {all} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "kv";
    Ok(())
}
