//! Mutual exclusion: its stories, `serve mutex` and `client mutex`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_mutex::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "mutex",
        "Five mutual exclusion algorithms, and a resource protected by fencing tokens",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Member>("member", "Run one member, which admits clients to the critical section")
    .role::<serve::Resource>("resource", "Run the resource, which must not lose its --data")
    .client::<client::Client>("Read and change values in the critical section")
    .cluster(cluster)
    .known_failure(
        "a paused client resumes and writes after another has entered the critical section",
        "accepts-old-entries",
    )
}

/// A ring of three members, and the resource.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let resource = cluster.address()?;
    let members = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = members.join(",");
    for (index, address) in members.iter().enumerate() {
        let line = format!("serve mutex member --index {index} --listen {address} --members {all}");
        cluster.server_without_data(&format!("member-{index}"), &line);
    }
    cluster.server("resource", &format!("serve mutex resource --listen {resource}"));
    cluster.load = format!("client mutex --members {all} --resource {resource} --timeout 30s load --keys 8");
    cluster.model = "kv";
    Ok(())
}
