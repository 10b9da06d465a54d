//! Files that clients copy, and shared memory: their stories, `serve dfs` and `client dfs`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_dfs::bugs::Bug;
use stormglass_dfs::protocol::promises::PROMISE;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "dfs",
        "File systems with client caches (AFS, NFS), and distributed shared memory (IVY)",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Server>("server", "Run the file server")
    .client::<client::Client>("Read and change files")
    .cluster(cluster)
    .known_failure("a client reads a stale cached copy of a file", "breaks-late")
}

/// One file server, whose clients use their copies without asking.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let server = cluster.address()?;
    cluster.server("server", &format!("serve dfs --listen {server}"));
    cluster.load = format!("client dfs --server {server} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "kv";
    // After its start the server changes no file until all earlier promises have ended.
    cluster.kill_every = Some(2 * PROMISE);
    Ok(())
}
