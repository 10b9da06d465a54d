//! `stormglass client spanner`: runs transactions.

use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_base::retry::Retry;
use stormglass_harness::internal::{CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::addresses::by_group;
use stormglass_kit::client::{Timeout, print_result};
use stormglass_kit::transactions::{self, Options};
use stormglass_sim::real;
use stormglass_spanner::client;
use stormglass_spanner::spec::{Ghost, Probe};

use crate::Universe;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    universe: Universe,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Transactions(transactions::Command),
    /// Read lists as they were some time ago, all at the same moment
    Past {
        /// How far in the past to read
        #[arg(value_name = "TIME", value_parser = duration)]
        ago: Duration,
        /// The keys
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
    },
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                Command::Transactions(command) => self.run(command).await,
                Command::Past { ago, keys } => self.read_past(*ago, keys).await,
            }
        })?
    }
}

impl Client {
    async fn read_past(&self, ago: Duration, keys: &[String]) -> CommandResult {
        let Ok(found) = self.client(0, Probe::disabled()).read_past(keys, ago).await else {
            return self.no_answer(1, "nothing was read");
        };
        let lines: Vec<String> =
            keys.iter().zip(found).map(|(key, found)| format!("{key}\t{found:?}")).collect();
        print_result(&lines.join("\n"), 0)
    }
}

impl Options for Client {
    type Ghost = Ghost;
    type Client = client::Client;

    fn client(&self, _: u64, probe: Probe) -> client::Client {
        let config = client::Config::new(by_group(&self.universe.groups));
        let retry = Retry { patience: Some(self.timeout.patience), ..config.retry };
        client::Client::new(client::Config { retry, uncertainty: self.universe.uncertainty, probe, ..config })
    }

    fn silence(&self, _: usize) -> String {
        let patience = self.timeout;
        format!("in {patience} (--servers, --timeout, or a clock outside of --uncertainty)")
    }
}
