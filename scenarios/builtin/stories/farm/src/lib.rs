//! Transactions by one-sided reads and writes: their stories, `serve farm` and `client farm`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_farm::bugs::Bug;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("farm", "Optimistic in-memory transactions with one-sided reads and writes", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Machine>("machine", "Run one machine, which keeps objects and executes transactions")
        .role::<serve::ConfigService>("config", "Run one server of the configuration service")
        .client::<client::Client>("Run transactions")
        .cluster(cluster)
        .known_failure(
            "two transactions commit although each overwrites what the other read (write skew)",
            "skips-validation",
        )
}

/// Four machines, and a configuration service of three.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let machines = (0..4).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = machines.join(",");
    let config = cluster.replicas("config", "serve farm config", 3)?;
    for (index, address) in machines.iter().enumerate() {
        let line = format!("serve farm machine --index {index} --listen {address} --machines {all}");
        cluster.server(&format!("machine-{index}"), &format!("{line} --config {config}"));
    }
    cluster.load = format!("client farm --machines {all} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "list-append --level strict-serializable";
    Ok(())
}
