//! Failure detection and membership: their stories, `serve swim` and `client swim`.

mod client;
mod serve;
mod stories;
mod views;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_swim::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("swim", "Gossip-based group membership and failure detection", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Member>("member", "Run one member")
        .client::<client::Client>("Ask members what they know, or to leave")
        .cluster(cluster)
        .known_failure("a live member is declared failed", "confirms-at-once")
}

/// Five members, and a client that records what they know of each other until each was killed and all agree.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let members = (0..5).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = members.join(",");
    cluster.job(&format!("client swim --servers {all} watch --output views.jsonl"), |directory| {
        views::check(&directory.join("views.jsonl"))
    });
    for (index, address) in members.iter().enumerate() {
        let line = format!("serve swim --listen {address} --join {},{}", members[0], members[1]);
        cluster.server(&format!("member-{index}"), &line);
    }
    Ok(())
}
