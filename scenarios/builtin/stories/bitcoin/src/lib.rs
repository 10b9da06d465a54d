//! Bitcoin: its stories, `serve bitcoin` and `client bitcoin`.

mod client;
mod payments;
mod serve;
mod stories;

use std::io;

use stormglass_bitcoin::bugs::Bug;
use stormglass_kit::{Deployment, System};
use stormglass_signature::SecretKey;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("bitcoin", "Peer-to-peer ledger with proof-of-work consensus", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Node>("node", "Run one node, which can mine")
        .role::<serve::NewKey>("new-key", "Create the key of an owner, and print its public part")
        .client::<client::Client>("Make payments and show the balance")
        .cluster(cluster)
        .known_failure(
            "nodes follow the chain with the most blocks instead of the most work",
            "counts-blocks",
        )
}

/// The number of nodes in a cluster.
const NODES: usize = 4;

/// Four miners, and three owners who share the rewards and pay each other.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let nodes = (0..NODES).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let keys: Vec<SecretKey> = (0..3).map(|_| SecretKey::generate()).collect();
    let secrets: String = keys.iter().map(|key| format!("{}\n", key.secret_text())).collect();
    cluster.files = vec![("keys".to_owned(), secrets.into_bytes())];
    let (all, owners) =
        (nodes.join(","), keys.iter().map(|key| key.public().to_string()).collect::<Vec<_>>());
    let line = format!(
        "client bitcoin --servers {all} --timeout 30s --key keys --confirmations 2 payments --count 3"
    );
    cluster.job(&format!("{line} --output payments.jsonl"), |directory| {
        payments::check(&directory.join("payments.jsonl"), NODES)
    });
    // Mining is random, so the job may end at any time. A second run asks each node for its proofs again.
    cluster.is_job_repeatable = true;
    for (index, address) in nodes.iter().enumerate() {
        let line = format!("serve bitcoin node --listen {address} --peers {all} --hash-rate 250");
        cluster.server(&format!("node-{index}"), &format!("{line} --owners {}", owners.join(",")));
    }
    Ok(())
}
