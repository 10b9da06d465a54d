//! `stormglass client zookeeper`: reads and writes nodes.

use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_checker::models::versioned_kv::VersionedKv;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, Replicas, Timeout, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, VersionedClerk, VersionedWorker};
use stormglass_sim::real;
use stormglass_sim::time::timeout;
use stormglass_zookeeper::client::{self, Lost};
use stormglass_zookeeper::message::{Change, Failure, Op, Outcome, Part};
use stormglass_zookeeper::spec::Probe;

use crate::history;

/// The timeout of the sessions.
const SESSION: Duration = Duration::from_secs(6);

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    replicas: Replicas,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the version and the data of a node
    Get {
        /// Its path, as /a/b
        path: String,
    },
    /// Print the names of a node's children
    List {
        /// Its path
        path: String,
    },
    /// Create a node
    Create {
        /// Its path; the parent must exist
        path: String,
        /// Its data
        #[arg(default_value = "")]
        data: String,
        /// Append a number to the path that no earlier child had
        #[arg(long)]
        sequential: bool,
    },
    /// Set the data of a node
    Set {
        /// Its path
        path: String,
        /// Its data
        data: String,
        /// The version that the node must have
        #[arg(long)]
        version: Option<u64>,
    },
    /// Delete a node without children
    Delete {
        /// Its path
        path: String,
        /// The version that the node must have
        #[arg(long)]
        version: Option<u64>,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            let op = match &self.command {
                Command::Load(load) => return self.load(load).await,
                Command::Get { path } => Op::Read(Part(path.clone(), false), false),
                Command::List { path } => Op::Read(Part(path.clone(), true), false),
                Command::Create { path, data, sequential } => {
                    Op::Write(vec![Change::Create(path.clone(), data.clone(), false, *sequential)])
                }
                Command::Set { path, data, version } => {
                    Op::Write(vec![Change::Set(path.clone(), data.clone(), *version)])
                }
                Command::Delete { path, version } => Op::Write(vec![Change::Delete(path.clone(), *version)]),
            };
            self.execute_one(op).await
        })?
    }
}

impl Client {
    fn clerk(&self, probe: Probe) -> Clerk {
        let Replicas { servers, timeout: Timeout { patience } } = &self.replicas;
        Clerk { client: client::Client::new(servers.clone(), SESSION, probe), patience: *patience }
    }

    /// Executes an operation after `sync`, and prints its outcome.
    async fn execute_one(&self, op: Op) -> CommandResult {
        let lists = matches!(op, Op::Read(Part(_, true), _));
        let mut clerk = self.clerk(Probe::disabled());
        let outcome = clerk.execute(op).await;
        // Otherwise the session would last until it expires.
        clerk.execute(Op::Write(vec![Change::Close])).await;
        match outcome {
            Some(Outcome::Done(created)) if created.is_empty() => print_result("done", 0),
            Some(Outcome::Done(created)) => print_result(&created.join("\n"), 0),
            Some(Outcome::Found(None, _)) => print_result("no such node", NO),
            Some(Outcome::Found(Some(_), names)) if lists => print_result(&names.join("\n"), 0),
            Some(Outcome::Found(Some(node), _)) => {
                print_result(&format!("{}\t{}", node.version, node.data), 0)
            }
            Some(Outcome::Failed(failure)) => print_result(describe(failure), NO),
            None => self.replicas.no_answer("unknown: perhaps done, now or later", UNKNOWN),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        // It may exist already.
        let parent = Change::Create("/data".to_owned(), String::new(), false, false);
        if self.clerk(Probe::disabled()).execute(Op::Write(vec![parent])).await.is_none() {
            return self.replicas.no_answer("nothing was measured", UNKNOWN);
        }
        let (answered, probe) =
            command.run(|client, keys, probe| VersionedWorker::new(self.clerk(probe), client, keys)).await?;
        let history: Vec<_> = history::checkable(&probe).into_iter().flatten().collect();
        command.load.write::<VersionedKv>("versioned-kv", &history)?;
        if answered > 0 { Ok(0) } else { self.replicas.no_answer("nothing was measured", UNKNOWN) }
    }
}

fn describe(failure: Failure) -> &'static str {
    match failure {
        Failure::NoNode => "the node or its parent does not exist",
        Failure::NodeExists => "the node exists already",
        Failure::BadVersion => "the node has another version",
        Failure::NotEmpty => "the node has children",
        Failure::EphemeralParent => "the parent is ephemeral, and so has no children",
        Failure::Expired => "the session has expired",
    }
}

/// A client with a time limit for each operation.
struct Clerk {
    client: client::Client,
    patience: Duration,
}

impl Clerk {
    /// Executes an operation after `sync`; `None` if the outcome is unknown.
    async fn execute(&mut self, op: Op) -> Option<Outcome> {
        let ops = [Op::Write(Vec::new()), op];
        let call = async {
            loop {
                match self.client.call(&ops).await {
                    Ok(mut outcomes) => return outcomes.pop(),
                    // A read can be repeated.
                    Err(Lost::Connection) if matches!(ops[1], Op::Read(..)) => {}
                    Err(Lost::Connection) => return None,
                    Err(Lost::Session) => {}
                }
            }
        };
        timeout(self.patience, call).await.ok().flatten()
    }
}

impl VersionedClerk for Clerk {
    async fn version(&mut self, key: &str) -> Option<u64> {
        match self.execute(Op::Read(Part(format!("/data/{key}"), false), false)).await? {
            Outcome::Found(node, _) => Some(node.map_or(0, |node| node.version + 1)),
            Outcome::Done(_) | Outcome::Failed(_) => None,
        }
    }

    async fn put(&mut self, key: &str, value: &str, version: u64) -> Option<bool> {
        let (path, data) = (format!("/data/{key}"), value.to_owned());
        let change = match version.checked_sub(1) {
            None => Change::Create(path, data, false, false),
            version => Change::Set(path, data, version),
        };
        Some(matches!(self.execute(Op::Write(vec![change])).await?, Outcome::Done(_)))
    }
}
