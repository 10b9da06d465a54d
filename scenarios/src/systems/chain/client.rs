//! `stormglass client chain`: reads and changes objects.

use clap::Args;
use stormglass_checker::models::kv::Kv;
use stormglass_sim::real;
use stormglass_systems::chain::client;
use stormglass_systems::chain::message::Change;
use stormglass_systems::chain::spec::{self, Op, Probe};
use stormglass_systems::probe::Ghost;
use stormglass_systems::retry::Retry;

use crate::systems::Execute;
use crate::systems::client::{NO, Replicas, UNKNOWN, print_result};
use crate::systems::keys::PlainCommand;
use crate::systems::load::{LoadCommand, PlainClerk, PlainWorker};
use stormglass_harness::internal::CommandResult;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    replicas: Replicas,
    #[command(subcommand)]
    command: PlainCommand,
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                PlainCommand::Get { key } => match self.client(Probe::disabled()).get(key).await {
                    Ok(Some(value)) => print_result(&value, 0),
                    Ok(None) => print_result("no key", NO),
                    Err(_) => self.replicas.no_answer("unknown: nothing was read", UNKNOWN),
                },
                PlainCommand::Put { key, value } => self.update(key, Change::Put(value.clone())).await,
                PlainCommand::Append { key, value } => self.update(key, Change::Append(value.clone())).await,
                PlainCommand::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn client(&self, probe: Probe) -> client::Client {
        let retry = Retry { patience: Some(self.replicas.patience), ..Retry::default() };
        client::Client::new(self.replicas.servers.clone(), retry, probe)
    }

    async fn update(&self, key: &str, change: Change) -> CommandResult {
        match self.client(Probe::disabled()).update(key, change).await {
            Ok(()) => print_result("done", 0),
            Err(_) => self.replicas.no_answer("unknown: perhaps done, or will be", UNKNOWN),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let (answered, probe) =
            command.run(|number, keys, probe| PlainWorker::new(self.client(probe), number, keys)).await?;
        command.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        if answered > 0 { Ok(0) } else { self.replicas.no_answer("nothing was measured", UNKNOWN) }
    }
}

impl<G: Ghost<Op = Op, Outcome = Option<String>>> PlainClerk for client::Client<G> {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.update(key, Change::Put(value.to_owned())).await.is_ok()
    }

    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.update(key, Change::Append(value.to_owned())).await.is_ok()
    }
}
