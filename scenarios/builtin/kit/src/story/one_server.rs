//! The random story of a service on one server in memory.

use std::future::Future;
use std::io;
use std::time::Duration;

use stormglass_base::bugs::Known;
use stormglass_base::sequential::{Client, Executions, Sequential};
use stormglass_base::server_config::ServerConfig;
use stormglass_harness::{Stage, Weather};
use stormglass_sim::chance::Stream;

use super::{Clients, single_server};

/// Runs up to five clients that send up to 30 requests each, which `draw` makes, while messages are lost and the server
/// is cut off or paused. It does not crash, because it would lose its data.
pub async fn one_server_swarm<S, B, F>(
    stage: Stage,
    run: fn(ServerConfig<B, Executions<S>>) -> F,
    draw: fn(Stream) -> S::Request,
) where
    S: Sequential,
    B: Known,
    F: Future<Output = io::Result<()>> + 'static,
{
    let (server, probe) = single_server(&stage, run);
    let clients = Clients::new(&stage);
    let stream = stage.world().stream("workload");
    let (count, requests) = (1 + stream.below(5), 1 + stream.below(30));
    for _ in 0..count {
        let probe = probe.clone();
        clients.start(move |handle| async move {
            let mut client = Client::<S>::new("server:7000", probe);
            for _ in handle.steps(0..requests) {
                let request = draw(stream);
                handle.perform(format!("{request:?}"), client.call(request)).await;
            }
        });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20));
    clients.storm(weather.links().partitions().pauses(), &[server], Duration::from_secs(60)).await;
}
