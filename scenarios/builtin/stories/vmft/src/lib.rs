//! The replayed virtual machine: its stories, `serve vmft` and `client vmft`.

mod serve;
mod stories;

use std::io;

use stormglass_kit::object_client::ObjectClient;
use stormglass_kit::{Deployment, System};
use stormglass_vmft::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "vmft",
        "Fault-tolerant virtual machine: a backup replays the primary and takes over if it fails",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Host>(
        "host",
        "Run one host of the machine. Its memory is lost if all of them fail at once",
    )
    .role::<serve::Disk>(
        "disk",
        "Run the shared disk, which refuses to start without its --data while a host knows the machine",
    )
    .client::<ObjectClient>("Read and change objects in the machine")
    .cluster(cluster)
    .known_failure("the primary and the backup both go live (split brain)", "ignores-flag")
}

/// Three hosts, of which one is free, and the shared disk.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let disk = cluster.address()?;
    let hosts = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?;
    let all = hosts.join(",");
    cluster.server("disk", &format!("serve vmft disk --listen {disk}"));
    for (index, address) in hosts.iter().enumerate() {
        let line = format!("serve vmft host --index {index} --listen {address} --hosts {all} --disk {disk}");
        cluster.server_without_data(&format!("host-{index}"), &line);
    }
    // A new disk first asks all hosts.
    cluster.setup.push(format!("client vmft --servers {all} put started yes"));
    cluster.load = format!("client vmft --servers {all} --timeout 30s load --keys 8 --pause 5ms");
    cluster.has_only_copies = true;
    cluster.model = "kv";
    Ok(())
}
