//! Global admission control: a server that gives the routers their parts of the table's throughput.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::Instant;

use crate::bugs::Bugs;
use crate::message::Replenish;
use crate::protocol::{GlobalAdmission, Rate};
use crate::spec::{Observation, Probe};

requests! { Replenish -> u64; }

/// The configuration of the server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The provisioned throughput of the table.
    pub provisioned: Rate,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, 1000 consistent reads or writes per second.
    fn default() -> Self {
        let provisioned = Rate { tokens: 2000, burst: 1 };
        Config { address: ":7000".into(), provisioned, bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// Runs the server until its port is closed. It may be stopped and started at any time.
///
/// # Errors
/// If it cannot listen at its address.
pub fn run(config: Config) -> LocalBoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let mut server = Server::bind(&config.address).await?;
        let (state, started) = (Rc::new(RefCell::new(GlobalAdmission::default())), Instant::now());
        config.probe.observe(|| Observation::BucketStarted);
        server.on(move |_, Replenish { router, wanted }| {
            let (now, rate) = (started.elapsed(), config.provisioned);
            let tokens = state.borrow_mut().grant(now, router, wanted, rate, config.bugs);
            config.probe.observe(|| Observation::Granted { now, tokens, rate });
            std::future::ready(tokens)
        });
        server.serve().await
    })
}
