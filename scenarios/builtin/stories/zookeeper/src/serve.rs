//! `stormglass serve zookeeper`.

use std::path::PathBuf;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::admission::Applicant;
use stormglass_kit::data_dir::Owner;
use stormglass_kit::serve::run_as_founder;
use stormglass_zookeeper::server::{self, Config};

#[derive(Args)]
pub(crate) struct Serve {
    /// Addresses of all servers, in the same order for each and at every start
    #[arg(long, value_name = "ADDR,…", default_value = "127.0.0.1:7000", value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Index of this server in --servers, from 0. It listens at that address
    #[arg(long, value_name = "N", default_value_t = 0)]
    id: u32,
    /// Directory for the log, and nothing else. A server that has lost it refuses to start
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let Serve { servers, id, data } = self;
        let count = servers.len();
        let Some(listen) = servers.get(id as usize).cloned() else {
            return Err(CommandError::usage(format!("--id {id}: --servers names {count}, counted from 0")));
        };
        let mark = format!("Server {id} of {count} of `stormglass serve zookeeper` keeps its data here.\n");
        let applicant = Applicant { id: id.into(), address: &listen, directory: &data };
        run_as_founder(
            applicant,
            &Owner { system: "zookeeper", mark: &mark },
            (0..).zip(servers.clone()),
            |_, directory| server::run(Config { servers, id, directory, ..Config::default() }),
        )
    }
}
