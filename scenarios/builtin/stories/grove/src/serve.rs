//! `stormglass serve grove`: a server of the store or of its configuration service, or a reconfigurer.

use clap::Args;
use stormglass_grove::{config_service, reconfigurer, server};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::{ListMember, PaxosMember, Place, check_index, until_ctrl_c};
use stormglass_paxos as paxos;

#[derive(Args)]
pub(crate) struct Server {
    #[command(flatten)]
    place: Place,
    #[command(flatten)]
    member: ListMember,
    /// Addresses of the configuration service
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    config: Vec<String>,
}

#[derive(Args)]
pub(crate) struct ConfigService {
    #[command(flatten)]
    member: PaxosMember,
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
        let Server { place, member: ListMember { index, servers }, config: config_service } = self;
        check_index(index, "--servers", &servers)?;
        let mark = format!("Server {index} of `stormglass serve grove` keeps its data here.\n");
        let config = server::Config { index, servers, config_service, ..Default::default() };
        place.run("grove", &mark, |address, directory| {
            server::run(server::Config { address, directory, ..config })
        })
    }
}

impl Execute for ConfigService {
    fn execute(self) -> CommandResult {
        let group = "the configuration service of `stormglass serve grove`";
        self.member.run("grove", group, |id, peers, address, directory| {
            let log = paxos::server::Config { address, directory, ..paxos::server::Config::new(id, peers) };
            config_service::run(config_service::Config::new(log))
        })
    }
}

impl Execute for Reconfigurer {
    fn execute(self) -> CommandResult {
        let Reconfigurer { servers, config } = self;
        anstream::eprintln!("stormglass: reconfiguring {}; Ctrl-C ends it", servers.join(","));
        let config = reconfigurer::Config { servers, config_service: config, ..Default::default() };
        until_ctrl_c(reconfigurer::run(config))?;
        Ok(0)
    }
}
