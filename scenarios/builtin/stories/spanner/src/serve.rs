//! `stormglass serve spanner`: one server of a group.

use std::path::PathBuf;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::{address, by_group};
use stormglass_kit::admission::Applicant;
use stormglass_kit::data_dir::Owner;
use stormglass_kit::serve::run_as_founder;
use stormglass_paxos::message::ServerId;
use stormglass_spanner::server::{Config, run};

use crate::Universe;

#[derive(Args)]
pub(crate) struct Serve {
    /// Index of the group among the --servers, from 0
    #[arg(long, value_name = "N")]
    group: u32,
    /// Number of this server in its group, from 1
    #[arg(long, value_name = "ID")]
    id: ServerId,
    #[command(flatten)]
    universe: Universe,
    /// Address to listen on; by default the one in --servers
    #[arg(long, value_name = "ADDR", value_parser = address)]
    listen: Option<String>,
    /// Directory for the log, and nothing else. A server that has lost it refuses to start
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let Serve { group, id, universe, listen, data } = self;
        let groups = by_group(&universe.groups);
        let Some(servers) = groups.get(group as usize) else {
            return Err(CommandError::usage(format!(
                "--group {group}: there are {} --servers",
                groups.len()
            )));
        };
        let own = (id as usize).checked_sub(1).and_then(|index| servers.get(index));
        let Some(own) = own.cloned() else {
            let text = format!("--id {id}: group {group} has the servers 1 to {}", servers.len());
            return Err(CommandError::usage(text));
        };
        let mark = format!(
            "Server {id} of group {group} of `stormglass serve spanner` keeps its data here.\nGroups: {}\nServers: {}\n",
            groups.len(),
            servers.len()
        );
        let listen = listen.unwrap_or(own);
        let founders = (1..).zip(servers.clone());
        let mut config = Config::new(group, id, groups);
        config.uncertainty = universe.uncertainty;
        let applicant = Applicant { id, address: &listen, directory: &data };
        run_as_founder(
            applicant,
            &Owner { system: "spanner", mark: &mark },
            founders,
            |address, directory| {
                config.paxos.address = address;
                config.paxos.directory = directory;
                run(config)
            },
        )
    }
}
