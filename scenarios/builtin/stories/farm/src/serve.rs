//! `stormglass serve farm`: a machine, or a server of the configuration service.

use std::time::Duration;

use clap::Args;
use stormglass_farm::{config_service, machine};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::{PaxosMember, Place, check_index};
use stormglass_paxos as paxos;

#[derive(Args)]
pub(crate) struct Machine {
    #[command(flatten)]
    place: Place,
    /// Index of this server in --machines, from 0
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
    #[command(flatten)]
    member: PaxosMember,
}

impl Execute for Machine {
    fn execute(self) -> CommandResult {
        let Machine { place, index, machines, config, no_battery } = self;
        check_index(index, "--machines", &machines)?;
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
        let group = "the configuration service of `stormglass serve farm`";
        self.member.run("farm", group, |id, peers, address, directory| {
            let log = paxos::server::Config { address, directory, ..paxos::server::Config::new(id, peers) };
            config_service::run(log)
        })
    }
}
