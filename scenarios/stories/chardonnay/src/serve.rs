//! `stormglass serve chardonnay`: a server of the epoch service, of the transaction state store, or of a range.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_chardonnay::bugs::Bugs;
use stormglass_chardonnay::spec::Probe;
use stormglass_chardonnay::{epoch_service, range_server, state_store};
use stormglass_harness::internal::{CommandError, CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::addresses::{address, addresses, peer};
use stormglass_kit::data_dir::Owner;
use stormglass_kit::durable_server::run_in;
use stormglass_paxos as paxos;
use stormglass_paxos::message::ServerId;

use crate::Services;

#[derive(Args)]
pub(crate) struct Epochs {
    /// Index of this server in --servers, from 0
    #[arg(long, value_name = "N")]
    index: usize,
    /// Addresses of all servers of the epoch service, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Length of an epoch. The lease of a range lasts 100 epochs
    #[arg(long, value_name = "TIME", default_value = "10ms", value_parser = positive)]
    period: Duration,
    /// Directory for the log, and nothing else. A server that has lost it must not be started again: epochs would return
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

/// Parses a duration that is not zero.
fn positive(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("it must be longer than nothing".to_owned()),
        time => Ok(time),
    }
}

impl Execute for Epochs {
    fn execute(self) -> CommandResult {
        let Epochs { index, servers, period, data } = self;
        let Some(listen) = servers.get(index).cloned() else {
            let text =
                format!("--index {index}: --servers names {}, the first of which has index 0", servers.len());
            return Err(CommandError::usage(text));
        };
        let mark = format!(
            "Server {index} of the epoch service of `stormglass serve chardonnay` keeps its data here.\nServers: {}\n",
            servers.len()
        );
        let config = epoch_service::Config {
            address: listen.clone(),
            period,
            directory: data.clone(),
            ..epoch_service::Config::new(index, servers)
        };
        run_in(&data, &Owner { system: "chardonnay", mark: &mark }, &listen, epoch_service::run(config))
    }
}

/// One server of a replicated log.
#[derive(Args)]
#[group(skip)]
struct Replica {
    /// Number of this server
    #[arg(long, value_name = "ID")]
    id: ServerId,
    /// Numbers and addresses of all servers with the same log, this one included: 1=host:port,2=host:port,… The numbers are the
    /// same for each server and at every start
    #[arg(long, value_name = "ID=ADDR,…", required = true, value_delimiter = ',', value_parser = peer)]
    peers: Vec<(ServerId, String)>,
    /// Directory for the data, and nothing else. A server that has lost it must not be started again: it has forgotten its promises
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

impl Replica {
    /// Runs the server with these settings of its log. `role` says what it is.
    fn run<F>(self, role: &str, server: impl FnOnce(paxos::server::Config) -> F) -> CommandResult
    where
        F: Future<Output = Result<(), range_server::ServerError>>,
    {
        let Replica { id, peers, data } = self;
        let peers = addresses(&peers)?;
        let Some(listen) = peers.get(&id).cloned() else {
            return Err(CommandError::usage(format!("--id {id}: --peers does not name it")));
        };
        let all: Vec<String> = peers.keys().map(ServerId::to_string).collect();
        let mark = format!(
            "Server {id} of {role} of `stormglass serve chardonnay` keeps its data here.\nServers: {}\n",
            all.join(",")
        );
        let log = paxos::server::Config {
            address: listen.clone(),
            directory: data.clone(),
            ..paxos::server::Config::new(id, peers)
        };
        run_in(&data, &Owner { system: "chardonnay", mark: &mark }, &listen, server(log))
    }
}

#[derive(Args)]
pub(crate) struct Store {
    #[command(flatten)]
    replica: Replica,
}

impl Execute for Store {
    fn execute(self) -> CommandResult {
        self.replica.run("the state store", |log| state_store::run(log, Bugs::NONE, Probe::disabled()))
    }
}

#[derive(Args)]
pub(crate) struct Range {
    #[command(flatten)]
    replica: Replica,
    #[command(flatten)]
    services: Services,
    /// Time after which lists that are not used leave memory; they may stay twice as long
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive)]
    keep: Duration,
}

impl Execute for Range {
    fn execute(self) -> CommandResult {
        let Range { replica, services, keep } = self;
        replica.run("a range", |log| {
            let config = range_server::Config::new(log.protocol.id, log.peers.clone());
            let Services { epochs, store } = services;
            range_server::run(range_server::Config { paxos: log, epochs, store, keep, ..config })
        })
    }
}
