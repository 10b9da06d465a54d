//! The sharded key/value store: its stories, `serve shardkv` and `client shardkv`.

mod client;
mod diagnosis;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_shardkv::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    let controller = "Run one server of the controller, which assigns shards to groups";
    let group = "Run one server of a group, which serves the shards that the controller assigns to it";
    System::new("shardkv", "Key/value store whose shards move between replicated groups", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Controller>("controller", controller)
        .role::<serve::Group>("group", group)
        .client::<client::Client>("Read and write keys; add and remove groups, and move shards")
        .cluster(cluster)
        .cluster_tests(&["shardkv/swarm", "shardkv/swarm_controllers", "shardkv/generic"])
        .known_failure("a write is lost during a shard migration", "frozen-takes-writes")
}

/// A controller and two groups, of which the second leaves and comes back.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let controller = cluster.replicas("controller", "serve shardkv controller", 1)?;
    let mut group = |gid| {
        let line = format!("serve shardkv group --gid {gid} --controller {controller}");
        cluster.replicas(&format!("group-{gid}"), &line, 3)
    };
    let (first, second) = (group(1)?, group(2)?);
    let client = format!("client shardkv --controller {controller} --timeout 30s");
    cluster.setup = vec![format!("{client} join 1={first} 2={second}")];
    cluster.changes = vec![format!("{client} leave 2"), format!("{client} join 2={second}")];
    cluster.load = format!("{client} load --pause 10ms");
    cluster.model = "kv";
    Ok(())
}
