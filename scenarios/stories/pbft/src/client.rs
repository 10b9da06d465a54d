//! `stormglass client pbft`: reads and changes objects.

use std::path::PathBuf;

use clap::Args;
use stormglass_base::retry::Retry;
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, Replicas, UNKNOWN, print_result};
use stormglass_kit::keys::PlainCommand;
use stormglass_kit::load::{PlainClerk, PlainWorker};
use stormglass_pbft::client;
use stormglass_pbft::message::Change;
use stormglass_pbft::protocol::Settings;
use stormglass_pbft::spec::{self, Probe};
use stormglass_signature::SecretKey;
use stormglass_sim::real;

use crate::serve::read_settings;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    replicas: Replicas,
    /// File with the public keys of the replicas, one a line, in the order of --servers
    #[arg(long = "keys", value_name = "FILE")]
    keys: PathBuf,
    #[command(subcommand)]
    command: PlainCommand,
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        let settings = read_settings(&self.keys, self.replicas.servers.len())?;
        let client = |probe| self.client(&settings, probe);
        real::block_on(async {
            let update = async |key: &str, change| match client(Probe::disabled()).update(key, change).await {
                Ok(()) => print_result("done", 0),
                Err(_) => self.replicas.no_answer("unknown: perhaps done, or will be", UNKNOWN),
            };
            match &self.command {
                PlainCommand::Get { key } => match client(Probe::disabled()).get(key).await {
                    Ok(Some(value)) => print_result(&value, 0),
                    Ok(None) => print_result("no key", NO),
                    Err(_) => self.replicas.no_answer("unknown: nothing was read", UNKNOWN),
                },
                PlainCommand::Put { key, value } => update(key, Change::Put(value.clone())).await,
                PlainCommand::Append { key, value } => update(key, Change::Append(value.clone())).await,
                PlainCommand::Load(load) => {
                    let worker =
                        |number, keys: &_, probe| PlainWorker::new(Loaded(client(probe)), number, keys);
                    let (answered, probe) = load.run(worker).await?;
                    load.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
                    if answered > 0 {
                        Ok(0)
                    } else {
                        self.replicas.no_answer("nothing was measured", UNKNOWN)
                    }
                }
            }
        })?
    }
}

impl Client {
    /// Creates a client with a new key.
    fn client(&self, settings: &Settings, probe: Probe) -> client::Client {
        let retry = Retry { patience: Some(self.replicas.patience), ..Retry::default() };
        let servers = self.replicas.servers.clone();
        client::Client::new(servers, settings.clone(), SecretKey::generate(), retry, probe)
    }
}

/// A client under load.
pub(crate) struct Loaded(pub(crate) client::Client);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.0.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.update(key, Change::Put(value.to_owned())).await.is_ok()
    }

    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.0.update(key, Change::Append(value.to_owned())).await.is_ok()
    }
}
