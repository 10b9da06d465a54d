//! A server that restarts while its volume is not mounted.

use std::mem;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use stormglass_base::server_error::ServerError;
use stormglass_harness::Stage;
use stormglass_sim::NodeId;
use stormglass_sim::fs::Disk;
use stormglass_sim::time::sleep;

/// The function that runs a durable server with the configuration `C`, with or without asking its peers first.
pub type RunServer<C> = fn(C) -> Pin<Box<dyn Future<Output = Result<(), ServerError>>>>;

/// Simulates volumes that are not mounted: restarts `servers` with empty disks, and runs the future `meanwhile`. Then
/// it fails the story if one of them has created a log in `directory`, and restarts them with their original disks.
pub async fn without_directory(stage: &Stage, servers: &[NodeId], directory: &str, meanwhile: impl Future) {
    let world = stage.world();
    let unmount = |server: &NodeId| {
        world.power_off(*server);
        let own = world.disk(*server, |disk| mem::replace(disk, Disk::new(disk.config().clone())));
        world.restart(*server);
        own
    };
    let unmounted: Vec<Disk> = servers.iter().map(unmount).collect();
    meanwhile.await;
    // Give a server that wrongly accepts its empty disk enough time to create a log.
    sleep(Duration::from_secs(3)).await;
    for (server, own) in servers.iter().zip(unmounted) {
        let has_log = world.disk(*server, |disk| disk.metadata(Path::new(directory).join("log")).is_ok());
        stage.claim(!has_log, "a server does not start without its directory", || {
            format!("{} has begun a new log", world.name(*server))
        });
        world.power_off(*server);
        world.disk(*server, |disk| *disk = own);
        world.restart(*server);
    }
}
