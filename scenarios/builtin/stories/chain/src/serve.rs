//! `stormglass serve chain`: a server of the chain, or the master.

use clap::Args;
use stormglass_chain::{admission, master, server};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::log_output::print_warnings;
use stormglass_kit::serve::{ListMember, Place, check_index};

#[derive(Args)]
pub(crate) struct Server {
    #[command(flatten)]
    place: Place,
    #[command(flatten)]
    member: ListMember,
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
        let Server { place, member: ListMember { index, servers }, master, craq } = self;
        check_index(index, "--servers", &servers)?;
        let mark = format!("Server {index} of `stormglass serve chain` keeps its data here.\n");
        let config = server::Config { index, servers, master, is_apportioned: craq, ..Default::default() };
        print_warnings();
        place.run("chain", &mark, |address, directory| {
            admission::run_server(server::Config { address, directory, ..config })
        })
    }
}

impl Execute for Master {
    fn execute(self) -> CommandResult {
        let Master { place, servers } = self;
        let mark =
            format!("The master of `stormglass serve chain` keeps the chain here.\nServers: {servers}\n");
        print_warnings();
        place.run("chain", &mark, |address, directory| {
            admission::run_master(master::Config { address, directory, servers, ..Default::default() })
        })
    }
}
