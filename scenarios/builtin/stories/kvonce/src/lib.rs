//! The key/value server that executes writes exactly once: its stories, `serve kvonce` and `client kvonce`.

mod client;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_kvonce::server;

/// The model of a history, with the option of `stormglass check` for keys that were never written.
const MODEL: &str = "kv --missing-is-empty";

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("kvonce", "Key/value server that executes each write exactly once", stories::stories)
        .server("Run the key/value server, whose data is in memory", server::run)
        .client::<client::Client>("Read and write keys; `append` prints the value before")
        .cluster(cluster)
        .known_failure("an append whose reply was lost is executed twice", "appends-again")
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let address = cluster.address()?;
    cluster.server_in_memory("server", &format!("serve kvonce --listen {address}"));
    cluster.load = format!("client kvonce --server {address} --timeout 30s load --pause 5ms");
    cluster.model = MODEL;
    Ok(())
}
