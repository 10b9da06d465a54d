//! `stormglass client pbft`: reads and changes objects.

use std::path::PathBuf;

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::client::{Replicas, UNKNOWN};
use stormglass_kit::keys::PlainCommand;
use stormglass_kit::load::PlainClerk;
use stormglass_kit::object_client::Options;
use stormglass_pbft::client;
use stormglass_pbft::message::Change;
use stormglass_pbft::protocol::Settings;
use stormglass_pbft::spec::{Ghost, Probe};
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
        let Client { replicas, keys, command } = self;
        let settings = read_settings(&keys, replicas.servers.len())?;
        real::block_on(Group { replicas, settings }.run(&command))?
    }
}

/// The replicas with their keys.
struct Group {
    replicas: Replicas,
    settings: Settings,
}

impl Options for Group {
    type Ghost = Ghost;
    type Clerk = Loaded;

    const UNREAD: &str = "unknown: nothing was read";
    const UNWRITTEN: &str = "unknown: perhaps done, or will be";

    /// Creates a client with a new key.
    fn clerk(&self, probe: Probe) -> Loaded {
        let (servers, retry) = (self.replicas.servers.clone(), self.replicas.timeout.retry());
        Loaded(client::Client::new(servers, self.settings.clone(), SecretKey::generate(), retry, probe))
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        self.replicas.no_answer(consequence, UNKNOWN)
    }
}

/// A client, as the shared commands and the load use it.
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
