//! SUNDR: its stories, `serve sundr` and `client sundr`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_key_files::new_keys;
use stormglass_kit::{Deployment, System};
use stormglass_sundr::bugs::Bug;

/// The number of users of a cluster.
const USERS: usize = 16;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("sundr", "Fork-consistent file system on an untrusted server", stories::stories)
        .bugs::<Bug>()
        .role::<serve::Server>("server", "Run the server")
        .role::<serve::NewKeys>("new-keys", "Create the keys of the users")
        .client::<client::Client>("Read and change files as one of the users")
        .cluster(cluster)
        .known_failure("the server rolls back a user's write undetected", "forgets-own-version")
}

fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let address = cluster.address()?;
    cluster.files = new_keys(USERS);
    cluster.server("server", &format!("serve sundr server --listen {address} --keys keys"));
    let secrets: Vec<String> = (0..USERS).map(|user| format!("secret-{user}")).collect();
    let secrets = secrets.join(",");
    cluster.load = format!(
        "client sundr --server {address} --keys keys --secret {secrets} --data users --timeout 30s load --keys 8 --pause 5ms"
    );
    cluster.model = "kv";
    Ok(())
}
