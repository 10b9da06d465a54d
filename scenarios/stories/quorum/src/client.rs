//! `stormglass client quorum`: reads and writes registers, and replaces their replicas.

use clap::{Args, Subcommand};
use stormglass_base::retry::Retry;
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, OneServer, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, PlainClerk, PlainWorker};
use stormglass_quorum::bugs::Bugs;
use stormglass_quorum::client;
use stormglass_quorum::configurations::Configurations;
use stormglass_quorum::spec::{self, Probe};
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
                Command::Get { key } => match self.client(Probe::disabled()).get(key).await {
                    Ok(Some(value)) => print_result(&value, 0),
                    Ok(None) => print_result("no value", NO),
                    Err(_) => self.store.no_answer("nothing was read"),
                },
                Command::Put { key, value } => match self.client(Probe::disabled()).put(key, value).await {
                    Ok(()) => print_result("done", 0),
                    Err(_) => self.store.no_answer("perhaps written, or will be"),
                },
                Command::Replace { replicas } => {
                    let configurations = Configurations::new(&self.store.server);
                    if configurations.replace(replicas, self.store.patience).await {
                        return print_result("done", 0);
                    }
                    print_result("unknown: the replicas are perhaps replaced, or will be", UNKNOWN)
                }
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn client(&self, probe: Probe) -> client::Client {
        let retry = Retry { patience: Some(self.store.patience), ..Retry::default() };
        client::Client::new(Configurations::new(&self.store.server), retry, Bugs::NONE, probe)
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let (answered, probe) = command
            .run(|number, keys, probe| PlainWorker::new(Loaded(self.client(probe)), number, keys))
            .await?;
        command.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        if answered > 0 { Ok(0) } else { self.store.no_answer("nothing was measured") }
    }
}

/// A client under load.
struct Loaded(client::Client);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.0.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }

    /// Writes the value: registers cannot be appended to.
    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }
}
