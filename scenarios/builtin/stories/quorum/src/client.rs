//! `stormglass client quorum`: reads and writes registers, and replaces their replicas.

use clap::{Args, Subcommand};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{OneServer, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, PlainClerk};
use stormglass_kit::object_client::Options;
use stormglass_quorum::bugs::Bugs;
use stormglass_quorum::client;
use stormglass_quorum::configurations::Configurations;
use stormglass_quorum::spec::{Ghost, Probe};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// The `stormglass serve kv` that keeps the configuration
    #[command(flatten)]
    store: OneServer,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the value of a register
    Get {
        /// Key of the register
        key: String,
    },
    /// Write a register
    Put {
        /// Key of the register
        key: String,
        /// New value
        value: String,
    },
    /// Replace the replicas of the registers
    Replace {
        /// Addresses of the new replicas
        #[arg(value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
        replicas: Vec<String>,
    },
    /// Run many clients at once, and write what they did
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                Command::Get { key } => self.get(key).await,
                Command::Put { key, value } => self.put(key, value).await,
                Command::Replace { replicas } => {
                    let configurations = Configurations::new(&self.store.server);
                    if configurations.replace(replicas, self.store.timeout.patience).await {
                        return print_result("done", 0);
                    }
                    print_result("unknown: the replicas are perhaps replaced, or will be", UNKNOWN)
                }
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Options for Client {
    type Ghost = Ghost;
    type Clerk = Loaded;

    const MISSING: &str = "no value";
    const UNWRITTEN: &str = "perhaps written, or will be";

    fn clerk(&self, probe: Probe) -> Loaded {
        let configurations = Configurations::new(&self.store.server);
        Loaded(client::Client::new(configurations, self.store.timeout.retry(), Bugs::NONE, probe))
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        self.store.no_answer(consequence)
    }
}

/// A client, as the shared commands and the load use it.
pub(crate) struct Loaded(client::Client);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.0.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }
}
