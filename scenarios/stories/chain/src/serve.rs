//! `stormglass serve chain`: a server of the chain, or the master.

use clap::Args;
use stormglass_chain::{master, server};
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::durable_server::Place;

#[derive(Args)]
pub(crate) struct Server {
    #[command(flatten)]
    place: Place,
    /// Index of this server in --servers, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all servers, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Address of the master
    #[arg(long, value_name = "ADDR", value_parser = address)]
    master: String,
    /// Answer queries at this server, wherever it is in the chain (CRAQ), and not only at the tail
    #[arg(long)]
    craq: bool,
}

#[derive(Args)]
pub(crate) struct Master {
    #[command(flatten)]
    place: Place,
    /// Number of servers
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    servers: u32,
}

impl Execute for Server {
    fn execute(self) -> CommandResult {
        let Server { place, index, servers, master, craq } = self;
        if index as usize >= servers.len() {
            let text =
                format!("--index {index}: --servers names {}, the first of which has index 0", servers.len());
            return Err(CommandError::usage(text));
        }
        let mark = format!("Server {index} of `stormglass serve chain` keeps its data here.\n");
        place.run("chain", &mark, |address, directory| {
            server::run(server::Config {
                address,
                directory,
                index,
                servers,
                master,
                is_apportioned: craq,
                ..Default::default()
            })
        })
    }
}

impl Execute for Master {
    fn execute(self) -> CommandResult {
        let Master { place, servers } = self;
        let mark =
            format!("The master of `stormglass serve chain` keeps the chain here.\nServers: {servers}\n");
        place.run("chain", &mark, |address, directory| {
            master::run(master::Config { address, directory, servers, ..Default::default() })
        })
    }
}
