//! `stormglass serve raft`, and the options of every service that Raft replicates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::addresses::{address, addresses, peer};
use stormglass_kit::data_dir::{Owner, own};
use stormglass_kit::serve::{ensure_free, port_error, until_ctrl_c};
use stormglass_kit::{Execute, log_output};
use stormglass_raft::message::{Configuration, ServerId};
use stormglass_raft::server::{self, Error, ProposalQueue, SnapshotPolicy, StateMachine};
use stormglass_raft::storage::{self, StorageError};
use stormglass_raft::{admin, list, protocol};

#[derive(Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    member: Member,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        self.member.execute("raft", |snapshots, protocol, peers| server::Config {
            snapshots,
            ..list::server::config(protocol, peers)
        })
    }
}

/// The options of one server of a cluster.
#[derive(Args)]
pub struct Member {
    /// Number of this server
    #[arg(long, value_name = "ID")]
    id: ServerId,
    /// Numbers and addresses of all servers, this one included, and of those that may join later:
    /// 1=host:port,2=host:port,…
    #[arg(long, value_name = "ID=ADDR,…", required = true, value_delimiter = ',', value_parser = peer)]
    peers: Vec<(ServerId, String)>,
    /// Address to listen on; by default the one in --peers
    #[arg(long, value_name = "ADDR", value_parser = address)]
    listen: Option<String>,
    /// Directory for log and snapshots, and nothing else. A server that has lost any of it refuses to start, until
    /// it is removed from the members and started with --join
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Numbers of the servers that form a new cluster, the same for each of them; by default all of --peers. The
    /// cluster begins to work when all of them have started. If they are no majority of --peers, it waits for the others too
    #[arg(long, value_name = "ID,…", value_delimiter = ',', conflicts_with = "join")]
    voters: Vec<ServerId>,
    /// Wait to be added to an existing cluster, by `client raft members add`
    #[arg(long)]
    join: bool,
    /// Minimum election timeout; the maximum is twice as long, and heartbeats are sent every fifth of it. It
    /// must be the same for all servers, since the leader's lease depends on it
    #[arg(long, value_name = "TIME", default_value = "300ms", value_parser = stormglass_harness::internal::duration)]
    election: Duration,
    /// Number of bytes of commands after which a snapshot is made
    #[arg(long, value_name = "BYTES", default_value_t = 4 << 20, value_parser = clap::value_parser!(u64).range(1..))]
    snapshot: u64,
}

impl Member {
    /// Runs the server until it fails or Ctrl-C is pressed. `make` returns the service that is replicated.
    pub fn execute<S: StateMachine>(
        self,
        system: &str,
        make: impl FnOnce(SnapshotPolicy, protocol::Config, BTreeMap<ServerId, String>) -> server::Config<S>,
    ) -> CommandResult {
        self.run(system, make, server::run)
    }

    /// Like [`execute`](Member::execute), for a server that has other tasks, too: `run` runs them all. `line`
    /// has the arguments of `serve` that must be the same at every start; the first is the system.
    pub fn run<S: StateMachine, F: Future<Output = Result<(), Error>>>(
        self,
        line: &str,
        make: impl FnOnce(SnapshotPolicy, protocol::Config, BTreeMap<ServerId, String>) -> server::Config<S>,
        run: impl FnOnce(server::Config<S>) -> F,
    ) -> CommandResult {
        let system = line.split(' ').next().unwrap_or(line);
        let peers = addresses(&self.peers)?;
        let initial = self.initial(&peers)?;
        let own_address = peers.get(&self.id).cloned();
        let Some(listen) = self.listen.clone().or(own_address) else {
            return Err(CommandError::usage(format!("--id {}: --peers does not name it", self.id)));
        };
        ensure_free(&listen)?;
        let voters: Vec<String> = initial.voters.iter().map(u64::to_string).collect();
        let founded = if self.join { "to join".into() } else { format!("founded by {}", voters.join(",")) };
        let mark =
            format!("Server {} of `stormglass serve {line}` keeps its data here, {founded}.\n", self.id);
        let owned = own(&self.data, &Owner { system, mark: &mark })?;
        anstream::eprintln!(
            "stormglass: serving {line} at {listen} as server {}, data in {}; Ctrl-C ends it",
            self.id,
            self.data.display()
        );
        let others: Vec<String> =
            peers.iter().filter(|(id, _)| **id != self.id).map(|(_, at)| at.clone()).collect();
        let config = self.config(listen.clone(), peers, initial, make);
        log_output::print_warnings();
        match until_ctrl_c(run(config))?.unwrap_or(Ok(())) {
            Ok(()) => Ok(0),
            Err(Error::Port { source, .. }) => Err(port_error(&listen, &source)),
            Err(Error::Storage(error @ StorageError::Damaged { .. })) => {
                let advice = advice(
                    "If this is the wrong directory, start it with the one that it had",
                    self.id,
                    &others,
                );
                Err(CommandError::usage(format!("--data {}: {error}{advice}", self.data.display())))
            }
            Err(error @ Error::LostState { .. }) => {
                owned.abandon();
                let first = "Start it with the directory that it had, and check that its volume is mounted";
                Err(CommandError::usage(format!("--data: {error}{}", advice(first, self.id, &others))))
            }
            Err(error @ Error::Broken(_)) => Err(CommandError::usage(format!("--peers or --data: {error}"))),
            Err(error) => Err(CommandError::Internal(error.to_string())),
        }
    }

    fn initial(&self, peers: &BTreeMap<ServerId, String>) -> Result<Configuration, CommandError> {
        let mut voters: BTreeSet<ServerId> = self.voters.iter().copied().collect();
        if let Some(unknown) = voters.iter().find(|id| !peers.contains_key(id)) {
            return Err(CommandError::usage(format!("--voters {unknown}: --peers does not name it")));
        }
        if voters.is_empty() && !self.join {
            voters = peers.keys().copied().collect();
        }
        if !self.join && !voters.contains(&self.id) {
            let text = format!(
                "--id {}: it is not one of the voters; start a server that is added later with --join",
                self.id
            );
            return Err(CommandError::usage(text));
        }
        Ok(Configuration { voters, ..Configuration::default() })
    }

    fn config<S: StateMachine>(
        &self,
        address: String,
        peers: BTreeMap<ServerId, String>,
        initial: Configuration,
        make: impl FnOnce(SnapshotPolicy, protocol::Config, BTreeMap<ServerId, String>) -> server::Config<S>,
    ) -> server::Config<S> {
        let protocol = protocol::Config {
            election: self.election..=self.election * 2,
            heartbeat: self.election / 5,
            ..protocol::Config::new(self.id)
        };
        let operators = admin::serve(peers.clone());
        let snapshots = SnapshotPolicy { entries: None, bytes: Some(self.snapshot) };
        let made = make(snapshots, protocol, peers);
        let clients = made.serve.clone();
        server::Config {
            address,
            initial,
            storage: storage::Config { directory: self.data.clone(), ..storage::Config::default() },
            serve: Rc::new(move |server, queue: &ProposalQueue| {
                clients(server, queue);
                operators(server, queue);
            }),
            ..made
        }
    }
}

/// Returns the steps for a server that has lost all or a part of its data. `others` are the addresses of its peers.
fn advice(first_step: &str, id: ServerId, others: &[String]) -> String {
    let advice = format!(
        "\n  {first_step}.\n  Do not restore a backup: it lacks writes that the server has acknowledged."
    );
    if others.is_empty() {
        return advice;
    }
    let servers = others.join(",");
    format!(
        "{advice}\n  If its data is gone, and a majority of the servers have theirs, start these and replace this one:\n    \
         stormglass client raft --servers {servers} members remove {id}\n    \
         start it with --join, without --voters, and with an empty --data\n    \
         stormglass client raft --servers {servers} members add {id}\n    \
         stormglass client raft --servers {servers} members promote {id}"
    )
}
