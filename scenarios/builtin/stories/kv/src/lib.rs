//! The versioned key/value server: its stories, `serve kv` and `client kv`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_kv::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("kv", "Versioned key/value server, and a lock built on it", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run the versioned key/value server")
        .client::<client::Client>("Read and write keys, take locks")
        .cluster(cluster)
        .known_failure("two clients hold the same lock", "maybe-takes-lock")
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let address = cluster.address()?;
    cluster.server("server", &format!("serve kv --listen {address}"));
    cluster.load = format!("client kv --server {address} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "versioned-kv";
    Ok(())
}
