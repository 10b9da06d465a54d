//! Dynamo: its stories, `serve dynamo` and `client dynamo`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_dynamo::bugs::Bug;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("dynamo", "Highly available, eventually consistent key/value store", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Node>("node", "Run one node")
        .client::<client::Client>("Read and write keys and shopping carts, and change the ring")
        .cluster(cluster)
        .known_failure("an item added to a shopping cart is lost", "last-write-wins")
}

/// Five nodes, whose carts are read when the load has ended.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let nodes = (0..5).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    for (index, address) in nodes.iter().enumerate() {
        let line = format!("serve dynamo --listen {address} --seeds {},{}", nodes[0], nodes[1]);
        cluster.server(&format!("node-{index}"), &line);
    }
    let all = nodes.join(",");
    cluster.setup.push(format!("client dynamo --servers {all} --timeout 2s join {all}"));
    cluster.load = format!("client dynamo --servers {all} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "set";
    Ok(())
}
