//! The table with transactions and admission control: its stories, `serve dynamodb` and `client dynamodb`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_dynamodb::bugs::Bug;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "dynamodb",
        "Table of items in replicated partitions, with transactions and admission control",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Storage>("storage", "Run one storage node, which keeps a partition")
    .role::<serve::Metadata>("metadata", "Run one server of the metadata service: partition map and ledger")
    .role::<serve::Router>("router", "Run a request router, to which clients send their requests")
    .role::<serve::Admission>(
        "admission",
        "Run global admission control, which limits the table's throughput",
    )
    .role::<serve::AutoAdmin>("auto-admin", "Run an auto-admin, which splits busy partitions")
    .client::<client::Client>("Read and write items")
    .cluster(cluster)
    .known_failure("an older transaction overwrites a newer one", "forgets-deletions")
}

/// Two routers, a metadata service of three servers, and two storage groups, of which the second gets a part of the items
/// when there are many requests.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let metadata = cluster.replicas("metadata", "serve dynamodb metadata --groups 2", 3)?;
    let mut storage = |group| {
        cluster.replicas(&format!("storage-{group}"), &format!("serve dynamodb storage --group {group}"), 3)
    };
    let groups = format!("--metadata {metadata} --storage {} --storage {}", storage(0)?, storage(1)?);
    let mut routers = Vec::new();
    for index in 1..=2 {
        let listen = cluster.address()?;
        let line = format!("serve dynamodb router --index {index} --listen {listen} {groups}");
        cluster.server_in_memory(&format!("router-{index}"), &line);
        routers.push(listen);
    }
    cluster.server_in_memory("auto-admin", &format!("serve dynamodb auto-admin --split-above 50 {groups}"));
    let routers = routers.join(",");
    cluster.load = format!("client dynamodb --routers {routers} --timeout 30s load --keys 8 --pause 10ms");
    cluster.model = "list-append --level serializable";
    Ok(())
}
