//! `stormglass client spanner`: runs transactions.

use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_sim::real;
use stormglass_systems::retry::{Retry, Unanswered};
use stormglass_systems::spanner::client;
use stormglass_systems::spanner::message::{Ending, Op};
use stormglass_systems::spanner::spec::{Ghost, Probe};

use super::Universe;
use crate::systems::Execute;
use crate::systems::client::print_result;
use crate::systems::transactions::{self, Options, Transact};
use stormglass_harness::internal::CommandResult;
use stormglass_harness::internal::{duration, span};

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    universe: Universe,
    /// Time after which an operation is given up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    patience: Duration,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Transactions(transactions::Command),
    /// Read lists as they were some time ago, all at the same moment
    Past {
        /// The time since then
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
        let config = client::Config::new(self.universe.groups());
        let retry = Retry { patience: Some(self.patience), ..config.retry };
        client::Client::new(client::Config { retry, uncertainty: self.universe.uncertainty, probe, ..config })
    }

    fn silence(&self, _: usize) -> String {
        let patience = span(self.patience);
        format!("in {patience} (--servers, --patience, or a clock outside of --uncertainty)")
    }
}

impl Transact for client::Client {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        client::Client::transact(self, ops).await
    }
}
