//! Reliable connections over datagrams, and calls on them: their stories, `serve transport` and `client transport`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_transport::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("transport", "Reliable connections over datagrams, and exactly-once RPC", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run the server, which keeps counters")
        .client::<client::Client>("Add to counters and read them")
        .cluster(cluster)
        .known_failure("a call is executed twice after a restart of the server", "ignores-incarnation")
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let address = cluster.address()?;
    cluster.server("server", &format!("serve transport --listen {address}"));
    cluster.load = format!("client transport --server {address} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "counter";
    Ok(())
}
