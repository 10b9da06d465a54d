//! Transactions by two-phase commit: their stories, `serve twopc` and `client twopc`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_twopc::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "twopc",
        "Distributed transactions with two-phase locking and two-phase commit",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Coordinator>("coordinator", "Run a coordinator, which executes clients' transactions")
    .role::<serve::Participant>("participant", "Run a participant, which keeps some of the keys")
    .client::<client::Client>("Run transactions")
    .cluster(cluster)
    .known_failure("a participant aborts a transaction that another one commits", "decides-alone")
}

/// Two coordinators and three participants.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let mut addresses = |count| (0..count).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>();
    let (coordinators, participants) = (addresses(2)?, addresses(3)?);
    // Servers are killed in this order. The participants come first, so that even a short run strikes the data.
    for (role, own, others, all) in [
        ("participant", &participants, "coordinators", coordinators.join(",")),
        ("coordinator", &coordinators, "participants", participants.join(",")),
    ] {
        for (index, address) in own.iter().enumerate() {
            let index = if role == "coordinator" { format!(" --index {index}") } else { String::new() };
            let name = address.replace([':', '.'], "-");
            let line = format!("serve twopc {role}{index} --listen {address} --{others} {all}");
            cluster.server(&format!("{role}-{name}"), &line);
        }
    }
    // The servers first get to know each other. Each participant has one of these keys.
    let read = |coordinator| format!("client twopc --coordinators {coordinator} run a b c g");
    cluster.setup = coordinators.iter().map(read).collect();
    cluster.load = format!(
        "client twopc --coordinators {} --timeout 30s load --keys 8 --pause 5ms",
        coordinators.join(",")
    );
    cluster.has_only_copies = true;
    cluster.model = "list-append --level strict-serializable";
    Ok(())
}
