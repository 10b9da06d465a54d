//! Functions whose containers are loaded on demand: their stories, `serve lambda` and `client lambda`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_lambda::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "lambda",
        "Serverless functions whose container images are loaded on demand",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Origin>("origin", "Run the origin, which has all images")
    .role::<serve::Cache>("cache", "Run a cache node")
    .role::<serve::Worker>("worker", "Run a worker, which runs functions")
    .client::<client::Client>("Upload images, and run functions")
    .cluster(cluster)
    .known_failure("a function reads corrupted data from a cache", "trusts-caches")
}

/// The origin, five cache nodes and two workers.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let origin = cluster.address()?;
    let mut addresses = |count| (0..count).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>();
    let (caches, workers) = (addresses(5)?, addresses(2)?);
    cluster
        .server("origin", &format!("serve lambda origin --listen {origin} --collect-every 2s --expires 1s"));
    for (index, address) in caches.iter().enumerate() {
        cluster.server_without_data(
            &format!("cache-{index}"),
            &format!("serve lambda cache --listen {address}"),
        );
    }
    for (index, address) in workers.iter().enumerate() {
        let caches = caches.join(",");
        let line = format!("serve lambda worker --listen {address} --origin {origin} --caches {caches}");
        cluster.server_without_data(&format!("worker-{index}"), &line);
    }
    let workers = workers.join(",");
    cluster.load = format!(
        "client lambda --origin {origin} --workers {workers} --timeout 30s --chunk 1024 load --keys 8 --pause 5ms"
    );
    cluster.model = "kv";
    Ok(())
}
