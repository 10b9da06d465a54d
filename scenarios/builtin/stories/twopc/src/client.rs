//! `stormglass client twopc`: runs transactions.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::Timeout;
use stormglass_kit::transactions::{Command, Options};
use stormglass_sim::real;
use stormglass_twopc::client;
use stormglass_twopc::spec::{Ghost, Probe};

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the coordinators; a client uses one of them
    #[arg(long, value_name = "ADDR,…", default_value = "127.0.0.1:7000", value_delimiter = ',', value_parser = address)]
    coordinators: Vec<String>,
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

    fn client(&self, number: u64, probe: Probe) -> client::Client {
        let retry = self.timeout.retry();
        let coordinator = &self.coordinators[number as usize % self.coordinators.len()];
        client::Client::new(coordinator.as_str(), retry, probe)
    }

    fn silence(&self, clients: usize) -> String {
        let asked = &self.coordinators[..clients.min(self.coordinators.len())];
        format!("from {} in {} (--coordinators, --timeout)", asked.join(","), self.timeout)
    }
}
