//! `stormglass client farm`: runs transactions.

use std::time::Duration;

use clap::Args;
use stormglass_sim::real;
use stormglass_systems::farm::client;
use stormglass_systems::farm::message::{Ending, Op};
use stormglass_systems::farm::spec::{Ghost, Probe};
use stormglass_systems::retry::{Retry, Unanswered};

use crate::systems::Execute;
use crate::systems::addresses::address;
use crate::systems::transactions::{Command, Options, Transact};
use stormglass_harness::internal::CommandResult;
use stormglass_harness::internal::{duration, span};

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the machines; a transaction goes to one of them
    #[arg(long, value_name = "ADDR,…", default_value = "127.0.0.1:7000", value_delimiter = ',', value_parser = address)]
    machines: Vec<String>,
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

    fn client(&self, _: u64, probe: Probe) -> client::Client {
        let retry = Retry { patience: Some(self.patience), ..Retry::default() };
        client::Client::new(self.machines.clone(), retry, probe)
    }

    fn silence(&self, _: usize) -> String {
        format!("from {} in {} (--machines, --patience)", self.machines.join(","), span(self.patience))
    }
}

impl Transact for client::Client {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        client::Client::transact(self, ops).await
    }
}
