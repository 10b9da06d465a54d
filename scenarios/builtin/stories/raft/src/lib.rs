//! The replicated list: its stories, `serve raft` and `client raft`.

mod client;
pub mod generic;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_raft::bugs::Bug;

pub use serve::Member;
pub use stories::accidents::{Accident, Mistake};
pub use stories::background::{Work, millis};
pub use stories::cluster::{Plan, RaftCluster, Server, with_small_limits};
pub use stories::lab::LabObserver;
pub use stories::replacements::Replacements;
pub use stories::swarm::{cluster_test, draw_losses, draw_plan};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("raft", "Append-only list, replicated by Raft", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run one server of a cluster that replicates an append-only list")
        .client::<client::Client>("Append to the list and read it; administer any cluster replicated by Raft")
        .cluster(cluster)
        .cluster_tests(&["raft/swarm", "raft/generic", "raft/sessions_survive"])
        .known_failure(
            "an entry from an earlier term is committed by counting replicas, then overwritten (figure 8)",
            "commits-old-terms",
        )
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let servers = cluster.replicas("server", "serve raft", 3)?;
    cluster.load = format!("client raft --servers {servers} --timeout 30s load --pause 20ms");
    cluster.model = "append-list";
    Ok(())
}
