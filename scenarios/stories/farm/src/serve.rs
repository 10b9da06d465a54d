//! `stormglass serve farm`: a machine, or a server of the configuration service.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_farm::{config_service, machine};
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::{address, addresses, peer};
use stormglass_kit::data_dir::Owner;
use stormglass_kit::durable_server::{Place, run_in};
use stormglass_paxos as paxos;
use stormglass_paxos::message::ServerId;

#[derive(Args)]
pub(crate) struct Machine {
    #[command(flatten)]
    place: Place,
    /// Index of this machine in --machines, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all machines, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    machines: Vec<String>,
    /// Addresses of the configuration service
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    config: Vec<String>,
    /// Force each change to disk: the machine has no battery that would save its memory when the power fails
    #[arg(long)]
    no_battery: bool,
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

impl Execute for Machine {
    fn execute(self) -> CommandResult {
        let Machine { place, index, machines, config, no_battery } = self;
        if index as usize >= machines.len() {
            let count = machines.len();
            let text = format!("--index {index}: --machines names {count}, the first of which has index 0");
            return Err(CommandError::usage(text));
        }
        let mark = format!("Machine {index} of `stormglass serve farm` keeps its memory here.\n");
        place.run("farm", &mark, |address, directory| {
            machine::run(machine::Config {
                address,
                directory,
                index,
                machines,
                config_service: config,
                has_battery: !no_battery,
                // A lease must be longer than the disk may take.
                lease: Duration::from_millis(if no_battery { 1000 } else { 200 }),
                ..Default::default()
            })
        })
    }
}

impl Execute for ConfigService {
    fn execute(self) -> CommandResult {
        let ConfigService { id, peers, data } = self;
        let peers = addresses(&peers)?;
        let Some(listen) = peers.get(&id).cloned() else {
            return Err(CommandError::usage(format!("--id {id}: --peers does not name it")));
        };
        let all: Vec<String> = peers.keys().map(ServerId::to_string).collect();
        let mark = format!(
            "Server {id} of the configuration service of `stormglass serve farm` keeps its data here.\nServers: {}\n",
            all.join(",")
        );
        let log = paxos::server::Config {
            address: listen.clone(),
            directory: data.clone(),
            ..paxos::server::Config::new(id, peers)
        };
        run_in(&data, &Owner { system: "farm", mark: &mark }, &listen, config_service::run(log))
    }
}
