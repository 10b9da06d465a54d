//! `stormglass client NAME` for the stores with get, put and append.

use clap::Args;
use stormglass_base::objects;
use stormglass_base::objects::spec::Op;
use stormglass_base::probe::{Ghost, Probe};
use stormglass_harness::internal::CommandResult;
use stormglass_sim::real;

use crate::Execute;
use crate::client::{NO, Replicas, UNKNOWN, print_result};
use crate::keys::PlainCommand;
use crate::load::{LoadCommand, PlainClerk};

/// An observer that records the operations of clients, and nothing else.
#[derive(Default)]
pub struct HistoryOnly;

impl Ghost for HistoryOnly {
    type Observation = ();
    type Op = Op;
    type Outcome = Option<String>;

    fn returned(_: &Op, _: &Option<String>) {}
}

/// The options with which the clients of a store are created, and the words in which they report.
pub trait Options {
    /// The observer that records the history.
    type Ghost: Ghost<Op = Op, Outcome = Option<String>>;
    /// The client of the store.
    type Clerk: PlainClerk;

    /// What is printed for a key that does not exist.
    const MISSING: &str = "no key";
    /// What a read without an answer means.
    const UNREAD: &str = "nothing was read";
    /// What a write without an answer means.
    const UNWRITTEN: &str;

    /// Creates a client.
    fn clerk(&self, probe: Probe<Self::Ghost>) -> Self::Clerk;

    /// Reports that no answer came in time; `consequence` says what that means.
    fn no_answer(&self, consequence: &str) -> CommandResult;

    /// Executes a command.
    async fn run(&self, command: &PlainCommand) -> CommandResult {
        match command {
            PlainCommand::Get { key } => self.get(key).await,
            PlainCommand::Put { key, value } => self.put(key, value).await,
            PlainCommand::Append { key, value } => {
                self.written(self.clerk(Probe::disabled()).add(key, value).await)
            }
            PlainCommand::Load(load) => self.load(load).await,
        }
    }

    /// Prints the value of a key.
    async fn get(&self, key: &str) -> CommandResult {
        match self.clerk(Probe::disabled()).value(key).await {
            Some(Some(value)) => print_result(&value, 0),
            Some(None) => print_result(Self::MISSING, NO),
            None => self.no_answer(Self::UNREAD),
        }
    }

    /// Sets the value of a key.
    async fn put(&self, key: &str, value: &str) -> CommandResult {
        self.written(self.clerk(Probe::disabled()).set(key, value).await)
    }

    /// Prints the outcome of a write.
    fn written(&self, is_answered: bool) -> CommandResult {
        if is_answered { print_result("done", 0) } else { self.no_answer(Self::UNWRITTEN) }
    }

    /// Runs a load, and writes its history.
    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let answered = command.run_plain(|probe| self.clerk(probe)).await?;
        if answered > 0 { Ok(0) } else { self.no_answer("nothing was measured") }
    }
}

/// Reads and changes replicated objects.
#[derive(Args)]
pub struct ObjectClient {
    #[command(flatten)]
    replicas: Replicas,
    #[command(subcommand)]
    command: PlainCommand,
}

impl Execute for ObjectClient {
    fn execute(self) -> CommandResult {
        real::block_on(self.run(&self.command))?
    }
}

impl Options for ObjectClient {
    type Ghost = HistoryOnly;
    type Clerk = objects::Client<HistoryOnly>;

    const UNREAD: &str = "unknown: nothing was read";
    const UNWRITTEN: &str = "unknown: perhaps done, or will be";

    fn clerk(&self, probe: Probe<HistoryOnly>) -> Self::Clerk {
        objects::Client::new(self.replicas.servers.clone(), self.replicas.timeout.retry(), probe)
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        self.replicas.no_answer(consequence, UNKNOWN)
    }
}
