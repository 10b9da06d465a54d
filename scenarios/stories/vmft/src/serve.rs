//! `stormglass serve vmft`: a host of the virtual machine, or the shared disk.

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::durable_server::{self, Place};
use stormglass_vmft::{disk, host};

#[derive(Args)]
pub(crate) struct Host {
    /// Address to listen on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    listen: String,
    /// Index of this host in --hosts, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all hosts, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    hosts: Vec<String>,
    /// Address of the shared disk
    #[arg(long, value_name = "ADDR", value_parser = address)]
    disk: String,
}

#[derive(Args)]
pub(crate) struct Disk {
    #[command(flatten)]
    place: Place,
}

impl Execute for Host {
    fn execute(self) -> CommandResult {
        let Host { listen, index, hosts, disk } = self;
        if index as usize >= hosts.len() {
            let text =
                format!("--index {index}: --hosts names {}, the first of which has index 0", hosts.len());
            return Err(CommandError::usage(text));
        }
        durable_server::ensure_free(&listen)?;
        let config = host::Config { address: listen.clone(), index, hosts, disk, ..Default::default() };
        durable_server::run("vmft", &listen, "in memory", host::run(config))
    }
}

impl Execute for Disk {
    fn execute(self) -> CommandResult {
        let mark = "The shared disk of `stormglass serve vmft` keeps its data here.\n";
        self.place.run("vmft", mark, |address, directory| {
            disk::run(disk::Config { address, directory, ..Default::default() })
        })
    }
}
