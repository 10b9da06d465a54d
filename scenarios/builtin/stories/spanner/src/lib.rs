//! Transactions over replicated groups by TrueTime: their stories, `serve spanner` and `client spanner`.

mod client;
mod serve;
mod stories;

use std::io;
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::duration;
use stormglass_kit::addresses::{Group, group};
use stormglass_kit::{Deployment, System};
use stormglass_spanner::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("spanner", "Externally consistent transactions over replicated groups", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Serve>("server", "Run one server of a group, which keeps some of the keys")
        .client::<client::Client>("Run transactions, and read earlier versions")
        .cluster(cluster)
        .known_failure(
            "a transaction misses the writes of one that finished before it started",
            "skips-commit-wait",
        )
}

/// What servers and clients must agree on.
#[derive(Args)]
#[group(skip)]
struct Universe {
    /// Addresses of the servers of one group; repeat it for each group. Servers and clients need the same lists in the same
    /// order: it decides which keys each group has
    #[arg(long = "servers", value_name = "ADDR,…", required = true, value_parser = group)]
    groups: Vec<Group>,
    /// Bound of the error of all clocks, the same for all servers and clients; something else must keep them within it
    #[arg(long, value_name = "TIME", default_value = "4ms", value_parser = duration)]
    uncertainty: Duration,
}

/// Two groups of three servers.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let mut groups = Vec::new();
    for _ in 0..2 {
        groups.push((0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?);
    }
    let all: String = groups.iter().map(|servers| format!(" --servers {}", servers.join(","))).collect();
    for (group, servers) in groups.iter().enumerate() {
        for id in 1..=servers.len() {
            let line = format!("serve spanner --group {group} --id {id}{all}");
            cluster.server(&format!("group-{group}-{id}"), &line);
        }
    }
    cluster.load = format!("client spanner{all} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "list-append --level strict-serializable";
    Ok(())
}
