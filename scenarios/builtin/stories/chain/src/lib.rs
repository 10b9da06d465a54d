//! Chain replication and CRAQ: their stories, `serve chain` and `client chain`.

mod serve;
mod stories;

use std::io;

use stormglass_chain::bugs::Bug;
use stormglass_kit::object_client::ObjectClient;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("chain", "Chain replication, with optional reads from any server (CRAQ)", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Server>("server", "Run one server of the chain")
        .role::<serve::Master>("master", "Run the master, which removes silent servers from the chain")
        .client::<ObjectClient>("Read and change objects")
        .cluster(cluster)
        .known_failure("the head acknowledges an update that is never committed", "answers-from-head")
}

/// A master and three servers, which all answer queries.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let master = cluster.address()?;
    let servers = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = servers.join(",");
    for (index, address) in servers.iter().enumerate().rev() {
        let line = format!(
            "serve chain server --craq --index {index} --listen {address} --servers {all} --master {master}"
        );
        cluster.server(&format!("server-{index}"), &line);
    }
    cluster.server("master", &format!("serve chain master --listen {master} --servers 3"));
    cluster.load = format!("client chain --servers {all} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "kv";
    Ok(())
}
