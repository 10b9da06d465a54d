//! `stormglass client farm`: runs transactions.

use clap::Args;
use stormglass_farm::client;
use stormglass_farm::spec::{Ghost, Probe};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::Timeout;
use stormglass_kit::transactions::{Command, Options};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the machines; a transaction goes to one of them
    #[arg(long, value_name = "ADDR,…", default_value = "127.0.0.1:7000", value_delimiter = ',', value_parser = address)]
    machines: Vec<String>,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(self.run(&self.command))?
    }
}

impl Options for Client {
    type Ghost = Ghost;
    type Client = client::Client;

    fn client(&self, _: u64, probe: Probe) -> client::Client {
        client::Client::new(self.machines.clone(), self.timeout.retry(), probe)
    }

    fn silence(&self, _: usize) -> String {
        format!("from {} in {} (--machines, --timeout)", self.machines.join(","), self.timeout)
    }
}
