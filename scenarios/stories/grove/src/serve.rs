//! `stormglass serve grove`: a server of the store or of its configuration service, or a reconfigurer.

use std::path::PathBuf;

use clap::Args;
use stormglass_grove::{config_service, reconfigurer, server};
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::addresses::{address, addresses, peer};
use stormglass_kit::data_dir::{Owner, own};
use stormglass_kit::{Execute, durable_server};
use stormglass_paxos as paxos;
use stormglass_paxos::message::ServerId;
use stormglass_sim::{real, select, signal};

#[derive(Args)]
pub(crate) struct Server {
    /// Address to listen on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    listen: String,
    /// Directory for the log, and nothing else. A server that has lost it must stay down until a reconfigurer has
    /// replaced it, about ten seconds
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Index of this server in --servers, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all servers, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Addresses of the configuration service
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    config: Vec<String>,
}

#[derive(Args)]
pub(crate) struct ConfigService {
    /// Number of this server
    #[arg(long, value_name = "ID")]
    id: ServerId,
    /// Numbers and addresses of the service's servers, this one included: 1=host:port,2=host:port,… The numbers are the
    /// same for each server and at every start
    #[arg(long, value_name = "ID=ADDR,…", required = true, value_delimiter = ',', value_parser = peer)]
    peers: Vec<(ServerId, String)>,
    /// Directory for the log, and nothing else. A server that has lost it must not be started again: it has forgotten
    /// its promises
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

#[derive(Args)]
pub(crate) struct Reconfigurer {
    /// Addresses of all servers, in the same order as for each of them
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Addresses of the configuration service
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    config: Vec<String>,
}

impl Execute for Server {
    fn execute(self) -> CommandResult {
        let Server { listen, data, index, servers, config } = self;
        if index as usize >= servers.len() {
            let text =
                format!("--index {index}: --servers names {}, the first of which has index 0", servers.len());
            return Err(CommandError::usage(text));
        }
        durable_server::ensure_free(&listen)?;
        let mark = format!("Server {index} of `stormglass serve grove` keeps its data here.\n");
        let _owned = own(&data, &Owner { system: "grove", mark: &mark })?;
        let place = format!("in {}", data.display());
        let server = server::run(server::Config {
            address: listen.clone(),
            directory: data,
            index,
            servers,
            config_service: config,
            ..Default::default()
        });
        durable_server::run("grove", &listen, &place, server)
    }
}

impl Execute for ConfigService {
    fn execute(self) -> CommandResult {
        let ConfigService { id, peers, data } = self;
        let peers = addresses(&peers)?;
        let Some(listen) = peers.get(&id).cloned() else {
            return Err(CommandError::usage(format!("--id {id}: --peers does not name it")));
        };
        durable_server::ensure_free(&listen)?;
        let all: Vec<String> = peers.keys().map(ServerId::to_string).collect();
        let mark = format!(
            "Server {id} of the configuration service of `stormglass serve grove` keeps its data here.\nServers: {}\n",
            all.join(",")
        );
        let _owned = own(&data, &Owner { system: "grove", mark: &mark })?;
        let place = format!("in {}", data.display());
        let log = paxos::server::Config {
            address: listen.clone(),
            directory: data,
            ..paxos::server::Config::new(id, peers)
        };
        let service = config_service::run(config_service::Config::new(log));
        durable_server::run("grove", &listen, &place, service)
    }
}

impl Execute for Reconfigurer {
    fn execute(self) -> CommandResult {
        let Reconfigurer { servers, config } = self;
        anstream::eprintln!("stormglass: reconfiguring {}; Ctrl-C ends it", servers.join(","));
        let config = reconfigurer::Config { servers, config_service: config, ..Default::default() };
        real::block_on(async {
            select! {
                never = reconfigurer::run(config) => match never {},
                _ = signal::ctrl_c() => {}
            }
        })?;
        Ok(0)
    }
}
