//! The process of the control store.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::select;
use stormglass_sim::time::{Instant, sleep};

use crate::message::{Heartbeat, Members};
use crate::protocol::control::Control;
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! { Heartbeat -> Members; }

/// The configuration of the control store.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The time without a heartbeat after which a worker has failed.
    pub patience: Duration,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, a second.
    fn default() -> Self {
        Config { address: ":7000".into(), patience: Duration::from_secs(1), probe: Probe::disabled() }
    }
}

/// Runs the control store until it fails. It never returns `Ok`. What it knows is in its memory: after a restart it learns all
/// from the workers.
///
/// # Errors
/// If its port fails. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let Config { address, patience, probe } = config;
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let (control, start) = (Rc::new(RefCell::new(Control::default())), Instant::now());
        let state = control.clone();
        server.on(move |_, heartbeat| {
            let members = state.borrow_mut().receive(start.elapsed(), heartbeat);
            async { members }
        });
        let check = async {
            loop {
                sleep(patience / 10).await;
                for worker in control.borrow_mut().check(start.elapsed(), patience) {
                    probe.observe(|| Observation::Failed(worker));
                }
            }
        };
        select! {
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            () = check => Ok(()),
        }
    })
}
