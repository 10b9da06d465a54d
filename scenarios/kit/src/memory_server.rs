//! `stormglass serve NAME` for a server that keeps its data in memory and needs only an address.

use std::future::Future;
use std::io;
use std::net::TcpListener;

use clap::Args;
use stormglass_base::bugs::Known;
use stormglass_base::probe::Ghost;
use stormglass_base::server_config::ServerConfig;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_sim::{real, select, signal};

use crate::addresses::address;

/// The arguments of the command.
#[derive(Args)]
pub struct Serve {
    /// Address to listen on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    listen: String,
}

impl Serve {
    /// Runs the server of `system` until Ctrl-C.
    pub fn run<B, G, F>(self, system: &str, run: fn(ServerConfig<B, G>) -> F) -> CommandResult
    where
        B: Known,
        G: Ghost,
        F: Future<Output = io::Result<()>>,
    {
        let taken = |error: io::Error| CommandError::usage(format!("--listen {}: {error}", self.listen));
        // Fails before the server says that it is serving.
        drop(TcpListener::bind(&self.listen).map_err(taken)?);
        anstream::eprintln!(
            "stormglass: serving {system} at {}, data in memory; Ctrl-C ends it",
            self.listen
        );
        let config = ServerConfig { address: self.listen.clone(), ..ServerConfig::default() };
        let served = real::block_on(async {
            select! {
                ended = run(config) => ended,
                _ = signal::ctrl_c() => Ok(()),
            }
        })?;
        served.map_err(taken)?;
        Ok(0)
    }
}
