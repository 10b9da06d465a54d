//! The process of a worker, which runs functions.

use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::retry::Retry;
use stormglass_base::server_error::ServerError;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::sleep;

use crate::agent::Agent;
use crate::bugs::Bugs;
use crate::machine::Machine;
use crate::message::{Failure, Invoke, Invoked};
use crate::spec::{Observation, Probe};

requests! { Invoke -> Result<Invoked, Failure>; }

/// The configuration of a worker.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address of the origin.
    pub origin: String,
    /// The addresses of the cache nodes, the same for all workers. There may be none.
    pub caches: Vec<String>,
    /// The number of bytes that it keeps.
    pub capacity: usize,
    /// The number of chunks for which it asks the origin at the same time.
    pub requests: usize,
    /// The time for the reply of a cache node. After it the worker asks the origin.
    pub cache_patience: Duration,
    /// How it repeats requests to the origin.
    pub retry: Retry,
    /// The time that a function needs between its reads. Zero except in experiments.
    pub work: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, an origin at "origin:7000", no cache nodes, 64 MiB, 16 requests at the same time, 50 ms for
    /// a cache node, 5 s for the origin.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            origin: "origin:7000".into(),
            caches: Vec::new(),
            capacity: 64 << 20,
            requests: 16,
            cache_patience: Duration::from_millis(50),
            retry: Retry { patience: Some(Duration::from_secs(5)), ..Retry::default() },
            work: Duration::ZERO,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a worker until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let agent = Rc::new(Agent::new(config));
        server.on(move |_, request: Invoke| execute(agent.clone(), request));
        Err(ServerError::port(&address, server.serve().await))
    })
}

/// Runs a function in a new machine.
async fn execute(agent: Rc<Agent>, request: Invoke) -> Result<Invoked, Failure> {
    let Invoke { function, key, path, input } = request;
    let (work, probe) = (agent.config.work, agent.config.probe.clone());
    let mut machine = Machine::start(agent, function, key).await?;
    sleep(work).await;
    let Some(file) = machine.find(&path).await? else {
        return Ok(Invoked { found: None, tiers: machine.tiers });
    };
    sleep(work).await;
    let before = machine.read(file).await?;
    let written = input.slice(..input.len().min(before.len()));
    if written.is_empty() {
        return Ok(Invoked { found: Some((before.clone(), before)), tiers: machine.tiers });
    }
    machine.write(file.start, &written).await?;
    let after = machine.read(file).await?;
    probe.observe(|| Observation::Wrote { before: before.clone(), input, after: after.clone() });
    Ok(Invoked { found: Some((before, after)), tiers: machine.tiers })
}
