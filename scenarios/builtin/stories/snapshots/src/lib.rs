//! Snapshots and logical time: their stories, `serve snapshots` and `client snapshots`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_snapshots::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "snapshots",
        "Chandy-Lamport snapshots of a bank, with logical clocks and causal broadcast",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Branch>("branch", "Run one branch, whose money is in memory")
    .client::<client::Client>("Send money, write on the notice board, and take snapshots")
    .cluster(cluster)
    .known_failure("money is counted twice, or not at all", "records-late")
}

/// Three branches. They may be slow, but not fail.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let branches = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = branches.join(",");
    for (index, address) in branches.iter().enumerate() {
        let line = format!("serve snapshots branch --index {index} --listen {address} --branches {all}");
        cluster.server_in_memory(&format!("branch-{index}"), &line);
    }
    cluster.load = format!("client snapshots --branches {all} --timeout 30s load");
    cluster.model = "kv";
    Ok(())
}
