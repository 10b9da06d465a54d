//! `stormglass serve vmft`: a host of the virtual machine, or the shared disk.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::log_output::print_warnings;
use stormglass_kit::serve::{Listen, Place, check_index};
use stormglass_vmft::{admission, disk, host};

#[derive(Args)]
pub(crate) struct Host {
    #[command(flatten)]
    listen: Listen,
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
        check_index(index, "--hosts", &hosts)?;
        listen.run("vmft", |address| {
            host::run(host::Config { address, index, hosts, disk, ..Default::default() })
        })
    }
}

impl Execute for Disk {
    fn execute(self) -> CommandResult {
        let mark = "The shared disk of `stormglass serve vmft` keeps its data here.\n";
        print_warnings();
        self.place.run("vmft", mark, |address, directory| {
            admission::run_disk(disk::Config { address, directory, ..Default::default() })
        })
    }
}
