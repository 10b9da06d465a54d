//! Servers that a supervisor restarts.

use std::future::Future;
use std::io;
use std::time::Duration;

use stormglass_base::bugs::Known;
use stormglass_base::pieces::PIECE;
use stormglass_base::probe::{Ghost, Probe};
use stormglass_base::server_config::ServerConfig;
use stormglass_harness::Stage;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::observer::{observer, planted_bugs};

pub use stormglass_harness::internal::Servers;

/// Starts the only server of a system, at "server:7000", with the bug that the run plants. The properties of the
/// system's `spec` are checked after every step.
pub fn single_server<B, G, F>(stage: &Stage, run: fn(ServerConfig<B, G>) -> F) -> (NodeId, Probe<G>)
where
    B: Known,
    G: Ghost,
    F: Future<Output = io::Result<()>> + 'static,
{
    let (probe, bugs) = (observer(stage), planted_bugs(stage));
    let config = ServerConfig { bugs, probe: probe.clone(), ..ServerConfig::default() };
    (start_server(stage.world(), "server", config, run), probe)
}

/// Starts a node that runs a server under [`supervise`].
pub fn start_server<C, F, T, E>(world: World, name: &str, config: C, run: fn(C) -> F) -> NodeId
where
    C: Clone + 'static,
    F: Future<Output = Result<T, E>> + 'static,
    T: 'static,
    E: 'static,
{
    world.node(name, move || {
        let config = config.clone();
        async move { drop(supervise(config, run).await) }
    })
}

/// Runs a server until it ends without an error. After an error it starts again with the same configuration,
/// 50 ms later, as a new process that reads what is on the disk.
pub async fn supervise<C, F, T, E>(config: C, run: impl Fn(C) -> F) -> T
where
    C: Clone,
    F: Future<Output = Result<T, E>>,
{
    loop {
        match run(config.clone()).await {
            Ok(end) => return end,
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    }
}

/// Draws the length of the pieces in which servers send their states: often so short that most states need several.
pub fn some_piece(world: World) -> usize {
    [PIECE, 100, 1000][world.stream("pieces").below(3) as usize]
}

/// Delays a fifth of the servers' disk operations, so that power often fails between a message and the fsync that it must wait
/// for.
pub fn slow_disks(world: World, servers: &[NodeId], delay: Duration) {
    for server in servers {
        let slow = FaultRule::new(Fault::Stall(delay)).rate(Ratio::percent(20));
        world.disk(*server, |disk| disk.fault(slow));
    }
}
