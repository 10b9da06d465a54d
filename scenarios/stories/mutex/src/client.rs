//! `stormglass client mutex`: reads and changes values in the critical section.

use std::time::Duration;

use clap::Args;
use stormglass_base::retry::Retry;
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::{CommandResult, duration, span};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, UNKNOWN, print_result};
use stormglass_kit::keys::PlainCommand;
use stormglass_kit::load::{LoadCommand, PlainClerk, PlainWorker};
use stormglass_mutex::client;
use stormglass_mutex::message::Change;
use stormglass_mutex::spec::{self, Probe};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the members
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    members: Vec<String>,
    /// Address of the resource
    #[arg(long, value_name = "ADDR", value_parser = address)]
    resource: String,
    /// Time after which an operation is given up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    patience: Duration,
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
                    Err(_) => self.no_answer("nothing was read"),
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
        let retry = Retry { patience: Some(self.patience), ..Retry::default() };
        client::Client::new(self.members.clone(), self.resource.clone(), retry, probe)
    }

    async fn update(&self, key: &str, change: Change) -> CommandResult {
        match self.client(Probe::disabled()).update(key, change).await {
            Ok(()) => print_result("done", 0),
            Err(_) => self.no_answer("perhaps done"),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let (answered, probe) = command
            .run(|number, keys, probe| PlainWorker::new(Loaded(self.client(probe)), number, keys))
            .await?;
        command.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        if answered > 0 { Ok(0) } else { self.no_answer("nothing was measured") }
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let (members, resource, patience) = (self.members.join(","), &self.resource, span(self.patience));
        let text = format!(
            "unknown: {members} (--members) or {resource} (--resource) did not answer in {patience} (--patience), or \
             another client has entered; {consequence}"
        );
        print_result(&text, UNKNOWN)
    }
}

/// A client under load.
struct Loaded(client::Client);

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
