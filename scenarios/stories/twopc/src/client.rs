//! `stormglass client twopc`: runs transactions.

use std::time::Duration;

use clap::Args;
use stormglass_base::retry::Retry;
use stormglass_harness::internal::{CommandResult, duration, span};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::transactions::{Command, Options};
use stormglass_sim::real;
use stormglass_twopc::client;
use stormglass_twopc::spec::{Ghost, Probe};

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the coordinators; a client uses one of them
    #[arg(long, value_name = "ADDR,…", default_value = "127.0.0.1:7000", value_delimiter = ',', value_parser = address)]
    coordinators: Vec<String>,
    /// Time after which an operation is given up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    patience: Duration,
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
        let retry = Retry { patience: Some(self.patience), ..Retry::default() };
        let coordinator = &self.coordinators[number as usize % self.coordinators.len()];
        client::Client::new(coordinator.as_str(), retry, probe)
    }

    fn silence(&self, clients: usize) -> String {
        let asked = &self.coordinators[..clients.min(self.coordinators.len())];
        format!("from {} in {} (--coordinators, --patience)", asked.join(","), span(self.patience))
    }
}
