//! `stormglass client mutex`: reads and changes values in the critical section.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{Timeout, UNKNOWN, print_result};
use stormglass_kit::keys::PlainCommand;
use stormglass_kit::load::PlainClerk;
use stormglass_kit::object_client::Options;
use stormglass_mutex::client;
use stormglass_mutex::message::Change;
use stormglass_mutex::spec::{Ghost, Probe};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the members
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    members: Vec<String>,
    /// Address of the resource
    #[arg(long, value_name = "ADDR", value_parser = address)]
    resource: String,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: PlainCommand,
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(self.run(&self.command))?
    }
}

impl Options for Client {
    type Ghost = Ghost;
    type Clerk = Loaded;

    const UNWRITTEN: &str = "perhaps done";

    fn clerk(&self, probe: Probe) -> Loaded {
        Loaded(client::Client::new(self.members.clone(), self.resource.clone(), self.timeout.retry(), probe))
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let (members, resource, patience) = (self.members.join(","), &self.resource, self.timeout);
        let text = format!(
            "unknown: {members} (--members) or {resource} (--resource) did not answer in {patience} (--timeout), or \
             another client has entered; {consequence}"
        );
        print_result(&text, UNKNOWN)
    }
}

/// A client, as the shared commands and the load use it.
pub(crate) struct Loaded(client::Client);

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
