//! `stormglass serve paxos`: one server of the replicated key/value store.

use std::path::PathBuf;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::addresses::{address, addresses, peer};
use stormglass_kit::data_dir::Owner;
use stormglass_kit::{Execute, durable_server};
use stormglass_kvpaxos::run;
use stormglass_kvraft::server as store;
use stormglass_paxos::message::ServerId;
use stormglass_paxos::server::Config;

#[derive(Args)]
pub(crate) struct Serve {
    /// Number of this server
    #[arg(long, value_name = "ID")]
    id: ServerId,
    /// Numbers and addresses of all servers, this one included: 1=host:port,2=host:port,… The numbers are the same for
    /// each server and at every start
    #[arg(long, value_name = "ID=ADDR,…", required = true, value_delimiter = ',', value_parser = peer)]
    peers: Vec<(ServerId, String)>,
    /// Address to listen on; by default the one in --peers
    #[arg(long, value_name = "ADDR", value_parser = address)]
    listen: Option<String>,
    /// Directory for the log, and nothing else. A server that has lost it must not be started again: it has forgotten
    /// its promises
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Maximum number of client sessions; the leader then drops the one that has been idle longest
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    sessions: u32,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let Serve { id, peers, listen, data, sessions } = self;
        let peers = addresses(&peers)?;
        let Some(own_address) = peers.get(&id) else {
            return Err(CommandError::usage(format!("--id {id}: --peers does not name it")));
        };
        let listen = listen.unwrap_or_else(|| own_address.clone());
        let servers: Vec<String> = peers.keys().map(ServerId::to_string).collect();
        let mark = format!(
            "Server {id} of `stormglass serve paxos` keeps its data here.\nServers: {}\n",
            servers.join(",")
        );
        let config = Config { address: listen.clone(), directory: data.clone(), ..Config::new(id, peers) };
        let store = store::Config { sessions: sessions as usize, ..store::Config::default() };
        let owner = Owner { system: "paxos", mark: &mark };
        durable_server::run_in(&data, &owner, &listen, run(config, store))
    }
}
