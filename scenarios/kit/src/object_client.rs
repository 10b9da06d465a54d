//! `stormglass client NAME` for the systems with replicated objects.

use clap::Args;
use stormglass_base::objects::spec::{self, Op};
use stormglass_base::objects::{self, Change};
use stormglass_base::probe::{Ghost, Probe};
use stormglass_base::retry::Retry;
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::CommandResult;
use stormglass_sim::real;

use crate::Execute;
use crate::client::{NO, Replicas, UNKNOWN, print_result};
use crate::keys::PlainCommand;
use crate::load::{LoadCommand, PlainWorker};

/// An observer that records the operations of clients, and nothing else.
#[derive(Default)]
struct HistoryOnly;

impl Ghost for HistoryOnly {
    type Observation = ();
    type Op = Op;
    type Outcome = Option<String>;

    fn returned(_: &Op, _: &Option<String>) {}
}

/// Reads and changes objects.
#[derive(Args)]
pub struct ObjectClient {
    #[command(flatten)]
    replicas: Replicas,
    #[command(subcommand)]
    command: PlainCommand,
}

impl Execute for ObjectClient {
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

impl ObjectClient {
    fn client(&self, probe: Probe<HistoryOnly>) -> objects::Client<HistoryOnly> {
        let retry = Retry { patience: Some(self.replicas.patience), ..Retry::default() };
        objects::Client::new(self.replicas.servers.clone(), retry, probe)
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
